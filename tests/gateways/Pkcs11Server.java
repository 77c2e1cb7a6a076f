import java.io.IOException;
import java.net.InetAddress;
import java.security.KeyStore;
import java.security.Security;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;

/** A TLS server whose key is on a PKCS#11 token. Arguments: SunPKCS11's configuration, and a port. */
public class Pkcs11Server {
    public static void main(String[] arguments) throws Exception {
        var provider = Security.getProvider("SunPKCS11").configure(arguments[0]);
        Security.addProvider(provider);
        var store = KeyStore.getInstance("PKCS11", provider);
        store.load(null, null);
        var keys = KeyManagerFactory.getInstance("PKIX");
        keys.init(store, null);
        var tls = SSLContext.getInstance("TLS");
        tls.init(keys.getKeyManagers(), null, null);
        var port = Integer.parseInt(arguments[1]);
        var server = tls.getServerSocketFactory().createServerSocket(port, 0, InetAddress.getByName("127.0.0.1"));
        while (true) {
            try (var connection = server.accept()) {
                connection.getInputStream().read(new byte[1024]);
                connection.getOutputStream().write("HTTP/1.0 200 OK\r\n\r\n".getBytes());
            } catch (IOException error) {
                error.printStackTrace();
            }
        }
    }
}
