// Encrypts and decrypts through `quorate-gateway api`. Needs Java 11 and no library: the streaming calls take raw bytes.
//
//   java RoundTrip.java http://127.0.0.1:8300 demo hello

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;

public class RoundTrip {
    // A proxy would read the plaintexts.
    private static final HttpClient HTTP =
            HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).build();

    public static void main(String[] args) throws IOException, InterruptedException {
        String url = args[0];
        String key = args[1];
        byte[] ciphertext = call(url + "/v1/encrypt-stream", key, args[2].getBytes(UTF_8));
        byte[] plaintext = call(url + "/v1/decrypt-stream", key, ciphertext);
        System.out.println(new String(plaintext, UTF_8));
    }

    // This client sends the whole request before it reads, so keep the data below 4 MiB.
    private static byte[] call(String url, String key, byte[] data) throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(url))
                .header("Quorate-Key", key)
                .header("Quorate-Context", "{\"app\": \"example\"}")
                .POST(HttpRequest.BodyPublishers.ofByteArray(data))
                .build();
        var response = HTTP.send(request, HttpResponse.BodyHandlers.ofByteArray());
        if (response.statusCode() != 200) {
            throw new IOException(new String(response.body(), UTF_8));
        }
        return response.body();
    }
}
