// Encrypts and decrypts through `quorate-gateway api` with stock gRPC stubs.
//
// In a module named example, beside a copy of gateway.proto:
//
//	mkdir gatewayv1 && out=paths=source_relative:gatewayv1
//	protoc --go_out=$out --go-grpc_out=$out gateway.proto
//	go mod tidy && go run round_trip.go 127.0.0.1:8300 demo hello
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"example/gatewayv1"
	"google.golang.org/grpc"
)

func main() {
	target, key, text := os.Args[1], os.Args[2], os.Args[3]
	labels := map[string]string{"app": "example"}

	connection, err := grpc.Dial(target, grpc.WithInsecure())
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	gateway := gatewayv1.NewGatewayClient(connection)

	ctx := context.Background()
	encrypted, err := gateway.Encrypt(ctx, &gatewayv1.EncryptRequest{Key: key, Plaintext: []byte(text), Context: labels})
	if err != nil {
		log.Fatal(err)
	}
	decrypted, err := gateway.Decrypt(ctx, &gatewayv1.DecryptRequest{Ciphertext: encrypted.Ciphertext, Context: labels})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(decrypted.Plaintext))
}
