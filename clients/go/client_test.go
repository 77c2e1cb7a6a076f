package quorate

// These tests script a server's failures. Those with a real gateway are in tests/gateways.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/clients/go/gatewayv1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

var background = context.Background()

// script answers the attempt with this number, which begins at 1. A nil error sends an empty response.
type script func(attempt int32, stream grpc.ServerStream) error

func serve(t *testing.T, network, address string, answer script) (*grpc.Server, string, *atomic.Int32) {
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	attempts := new(atomic.Int32)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := answer(attempts.Add(1), stream); err != nil {
			return err
		}
		return stream.SendMsg(&gatewayv1.ListKeysResponse{})
	}))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return server, listener.Addr().String(), attempts
}

func connect(t *testing.T, address string, options ...Option) *Client {
	client, err := New(address, options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func scripted(t *testing.T, answer script, options ...Option) (*Client, *atomic.Int32) {
	t.Parallel()
	_, address, attempts := serve(t, "tcp", "127.0.0.1:0", answer)
	return connect(t, "http://"+address, options...), attempts
}

func refuse(code Code, isRetryable bool, pairs ...string) script {
	return func(_ int32, stream grpc.ServerStream) error {
		stream.SetTrailer(metadata.Pairs("quorate-error-code", string(code), "quorate-retryable", fmt.Sprint(isRetryable)))
		stream.SetTrailer(metadata.Pairs(pairs...))
		return status.Error(codes.Unavailable, "refused")
	}
}

func succeed(int32, grpc.ServerStream) error { return nil }

func hang(_ int32, stream grpc.ServerStream) error {
	<-stream.Context().Done()
	return status.Error(codes.DeadlineExceeded, "too late")
}

func list(ctx context.Context, client *Client) error {
	return second(client.ListKeys(ctx, &gatewayv1.ListKeysRequest{}))
}

func second[T any](_ T, err error) error { return err }

func expect(t *testing.T, err error, target error, attempts *atomic.Int32, count int32) {
	t.Helper()
	if got := attempts.Swap(0); !errors.Is(err, target) || got != count {
		t.Errorf("expected %v after %d attempts, got %v after %d", target, count, err, got)
	}
}

func TestCleartextStaysOnThisMachine(t *testing.T) {
	for address, isLocal := range map[string]bool{
		"http://127.0.0.1:1": true, "http://localhost:1/": true, "http://[::1]:1": true, "http://127.9.9.9": true,
		"http://gateway.invalid:1": false, "http://127.0.0.1.invalid": false, "http://0.0.0.0:1": false,
	} {
		if _, _, err := route(address, &settings{}); (err == nil) != isLocal {
			t.Errorf("%s: %v", address, err)
		}
		if _, _, err := route(address, &settings{allowsCleartext: true}); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestUnclearAddressesAreRefused(t *testing.T) {
	for _, address := range []string{"", "localhost:1", "unix:", "ftp://localhost", "https://", "https://a:secret@localhost", "https://localhost/secret", "https://localhost?secret"} {
		if _, _, err := route(address, &settings{}); !errors.Is(err, CodeSetup) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", address, err)
		}
	}
	if _, _, err := route("http://localhost:1", &settings{tls: &tls.Config{}}); !errors.Is(err, CodeSetup) {
		t.Errorf("TLS settings were ignored: %v", err)
	}
}

func TestOnlyRepeatableCallsAreRetried(t *testing.T) {
	client, attempts := scripted(t, refuse(CodeNoQuorum, true), WithRetries(1))
	sign := func(approval *gatewayv1.ApprovalOptions) error {
		return second(client.Sign(background, &gatewayv1.SignRequest{Message: []byte{}, Approval: approval}))
	}
	expect(t, sign(nil), CodeNoQuorum, attempts, 2)
	expect(t, sign(&gatewayv1.ApprovalOptions{}), CodeNoQuorum, attempts, 2)
	expect(t, sign(&gatewayv1.ApprovalOptions{Id: "a"}), CodeNoQuorum, attempts, 1)
	expect(t, second(client.CreateKey(background, &gatewayv1.CreateKeyRequest{})), CodeNoQuorum, attempts, 1)
	expect(t, second(client.RotateKey(background, &gatewayv1.RotateKeyRequest{})), CodeNoQuorum, attempts, 1)
	expect(t, second(client.RotateKey(background, &gatewayv1.RotateKeyRequest{FromVersion: 1})), CodeNoQuorum, attempts, 2)
	expect(t, client.EncryptTo(background, io.Discard, strings.NewReader("a"), &gatewayv1.StreamRequest{}), CodeNoQuorum, attempts, 1)
}

func TestTheFlagDecidesAndNotTheStatus(t *testing.T) {
	client, attempts := scripted(t, refuse(CodeClock, false))
	expect(t, list(background, client), CodeClock, attempts, 1)
}

func TestPauseBeyondTheDeadlineEndsTheCall(t *testing.T) {
	client, attempts := scripted(t, refuse(CodeRateLimited, true, "quorate-retry-after", "3600"))
	err := list(background, client)
	expect(t, err, CodeRateLimited, attempts, 1)
	if failure := err.(*Error); !failure.Retryable || failure.RetryAfter != time.Hour {
		t.Errorf("%#v", failure)
	}
}

func TestPausesGrowAndFollowTheGateway(t *testing.T) {
	for retry, most := range map[int]time.Duration{0: firstPause, 1: 2 * firstPause, 1000: longestPause} {
		if pause := pauseBefore(retry, time.Minute) - time.Minute; pause < most/2 || pause > most {
			t.Errorf("retry %d: %v", retry, pause)
		}
	}
}

func TestLostConnectionIsReplaced(t *testing.T) {
	t.Parallel()
	arrived := make(chan struct{})
	server, address, _ := serve(t, "unix", filepath.Join(t.TempDir(), "s"), func(attempt int32, stream grpc.ServerStream) error {
		close(arrived)
		return hang(attempt, stream)
	})
	result := make(chan error)
	client := connect(t, "unix:"+address, WithRetries(100))
	go func() { result <- list(background, client) }()
	<-arrived
	server.Stop()
	_, _, attempts := serve(t, "unix", address, succeed)
	expect(t, <-result, nil, attempts, 1)
}

func TestSilenceEndsInATimeout(t *testing.T) {
	client, _ := scripted(t, hang, WithTimeout(50*time.Millisecond))
	if err := list(background, client); !errors.Is(err, CodeTimeout) || !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestDeadlineCoversTheWaitForApprovers(t *testing.T) {
	left := make(chan time.Duration, 1)
	client, _ := scripted(t, func(_ int32, stream grpc.ServerStream) error {
		deadline, _ := stream.Context().Deadline()
		left <- time.Until(deadline)
		return nil
	})
	_, err := client.Sign(background, &gatewayv1.SignRequest{Message: []byte{}, Approval: &gatewayv1.ApprovalOptions{WaitSeconds: 3600}})
	if err != nil || <-left < 30*time.Minute {
		t.Error(err)
	}
}

func TestCancelledCallIsNotRetried(t *testing.T) {
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	client, attempts := scripted(t, func(attempt int32, stream grpc.ServerStream) error {
		cancel()
		return hang(attempt, stream)
	})
	expect(t, list(ctx, client), context.Canceled, attempts, 1)
}

func TestEachAttemptHasAFreshToken(t *testing.T) {
	issued := 0
	source := func(context.Context) (string, error) {
		issued++
		return fmt.Sprintf("token-%d\n", issued), nil
	}
	client, attempts := scripted(t, func(attempt int32, stream grpc.ServerStream) error {
		headers, _ := metadata.FromIncomingContext(stream.Context())
		if strings.Join(headers.Get("authorization"), ",") != "Bearer token-2" {
			return refuse(CodeOverloaded, true)(attempt, stream)
		}
		return nil
	}, WithTokenSource(source))
	forwarded := metadata.AppendToOutgoingContext(background, "authorization", "Bearer of-another-service")
	expect(t, list(forwarded, client), nil, attempts, 2)
}

func TestBadTokenIsNeitherSentNorShown(t *testing.T) {
	client, attempts := scripted(t, succeed, WithToken("secret\nsecret"))
	err := list(background, client)
	expect(t, err, CodeUnauthenticated, attempts, 0)
	if printed := fmt.Sprintf("%v %#v %#v", err, client, client.GatewayClient); strings.Contains(printed, "secret") {
		t.Error(printed)
	}
}

func TestTextThatIsNoUnicodeIsInvalid(t *testing.T) {
	client, _ := scripted(t, hang)
	context := map[string]string{"row": "\xff"}
	_, unary := client.Encrypt(background, &gatewayv1.EncryptRequest{Plaintext: []byte{}, Context: context})
	stream := client.EncryptTo(background, io.Discard, strings.NewReader("a"), &gatewayv1.StreamRequest{Context: context})
	if !errors.Is(unary, CodeInvalidInput) || !errors.Is(stream, CodeInvalidInput) {
		t.Error(unary, stream)
	}
}

func TestPageWithoutItsResultsFails(t *testing.T) {
	client, attempts := scripted(t, succeed)
	expect(t, second(client.DecryptEach(background, []*gatewayv1.DecryptRequest{{}})), CodeIncompatible, attempts, 1)
}

func TestNilIsNotTakenForEmpty(t *testing.T) {
	client, attempts := scripted(t, succeed)
	for _, err := range []error{
		second(client.Encrypt(background, &gatewayv1.EncryptRequest{})),
		second(client.Wrap(background, &gatewayv1.WrapRequest{})),
		second(client.Sign(background, &gatewayv1.SignRequest{})),
		second(client.EncryptBatch(background, &gatewayv1.EncryptBatchRequest{Plaintexts: [][]byte{{}, nil}})),
		second(client.SignBatch(background, &gatewayv1.SignBatchRequest{Messages: [][]byte{nil}})),
		second(client.DeriveBatch(background, &gatewayv1.DeriveBatchRequest{Inputs: [][]byte{nil}})),
		second(client.EncryptEach(background, []*gatewayv1.EncryptRequest{{}})),
	} {
		expect(t, err, CodeInvalidInput, attempts, 0)
	}
	expect(t, second(client.Encrypt(background, &gatewayv1.EncryptRequest{Plaintext: []byte{}})), nil, attempts, 1)
}
