// Encrypts and decrypts through `quorate-gateway api` with stock gRPC stubs.
//
// Beside a copy of gateway.proto, with this folder and grpc-java in CLASSPATH:
//
//   protoc --plugin=protoc-gen-grpc=$(which grpc_java_plugin) --java_out=. --grpc_out=. gateway.proto
//   javac RoundTrip.java && java RoundTrip 127.0.0.1:8300 demo hello

import com.google.protobuf.ByteString;
import io.grpc.ManagedChannelBuilder;
import java.util.Map;
import quorate.gateway.v1.DecryptRequest;
import quorate.gateway.v1.EncryptRequest;
import quorate.gateway.v1.GatewayGrpc;

public class RoundTrip {
    public static void main(String[] args) {
        var context = Map.of("app", "example");
        // A proxy would read the plaintexts.
        var channel = ManagedChannelBuilder.forTarget(args[0]).usePlaintext().proxyDetector(address -> null).build();
        try {
            var gateway = GatewayGrpc.newBlockingStub(channel);
            var encrypted = gateway.encrypt(EncryptRequest.newBuilder()
                .setKey(args[1]).setPlaintext(ByteString.copyFromUtf8(args[2])).putAllContext(context).build());
            var decrypted = gateway.decrypt(DecryptRequest.newBuilder()
                .setCiphertext(encrypted.getCiphertext()).putAllContext(context).build());
            System.out.println(decrypted.getPlaintext().toStringUtf8());
        } finally {
            channel.shutdownNow();
        }
    }
}
