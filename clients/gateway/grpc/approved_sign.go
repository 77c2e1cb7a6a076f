// Signs for a user with a key whose uses people must approve. round_trip.go says how to make the stubs.
//
//	go run approved_sign.go 127.0.0.1:8300 release v1.2.3 ada
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"example/gatewayv1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

func main() {
	target, key, text, user := os.Args[1], os.Args[2], os.Args[3], os.Args[4]

	connection, err := grpc.Dial(target, grpc.WithInsecure())
	if err != nil {
		log.Fatal(err)
	}
	defer connection.Close()
	gateway := gatewayv1.NewGatewayClient(connection)

	ctx := context.Background()
	request := &gatewayv1.SignRequest{
		Key:      key,
		Message:  []byte(text),
		Claims:   map[string]string{"user": user},
		Approval: &gatewayv1.ApprovalOptions{Reason: user + " releases " + text},
	}
	var trailer metadata.MD
	signed, err := gateway.Sign(ctx, request, grpc.Trailer(&trailer))
	if state := trailer.Get("quorate-approval-state"); len(state) == 1 && state[0] == "pending" {
		id := trailer.Get("quorate-approval-id")[0]
		fmt.Println("waiting for: quorate order approve", id)
		request.Approval = &gatewayv1.ApprovalOptions{Id: id, WaitSeconds: 900}
		signed, err = gateway.Sign(ctx, request)
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%x\n", signed.Signature)
}
