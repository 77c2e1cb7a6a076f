// Uses clients/go as an application would. test_client_packages.py starts the gateways, and names them and the keys in variables.
package users

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"os/exec"
	"testing"
	"testing/iotest"
	"time"

	quorate "github.com/quorate/quorate/clients/go"
	"github.com/quorate/quorate/clients/go/gatewayv1"
)

var (
	ctx   = context.Background()
	env   = os.Getenv
	hello = []byte("hello")
	row   = map[string]string{"row": "Zürich 🔑"}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func second[T any](_ T, err error) error { return err }

func expect(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("expected %v, got %v", target, err)
	}
}

func connect(t *testing.T, address string, options ...quorate.Option) *quorate.Client {
	// A loaded machine can exceed the default timeout.
	client := must(quorate.New(env(address), append(options, quorate.WithTimeout(90*time.Second))...))
	t.Cleanup(func() { client.Close() })
	return client
}

func TestCallsOutlastTheirConnections(t *testing.T) {
	client := connect(t, "AGING", quorate.WithRetries(0))
	failures := make(chan error)
	for _, size := range []int{0, 1 << 20} {
		request := &gatewayv1.EncryptRequest{Key: env("DECRYPT"), Plaintext: make([]byte, size)}
		go func() {
			var err error
			for end := time.Now().Add(3500 * time.Millisecond); err == nil && time.Now().Before(end); {
				_, err = client.Encrypt(ctx, request)
				time.Sleep(10 * time.Millisecond)
			}
			failures <- err
		}()
	}
	expect(t, <-failures, nil)
	expect(t, <-failures, nil)
}

func TestTLSAndTokenAreBothRequired(t *testing.T) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(env("CA"))))
	own := []tls.Certificate{must(tls.LoadX509KeyPair(env("CERT"), env("CERT")))}
	list := func(config *tls.Config, token string) error {
		client := connect(t, "HTTPS", quorate.WithTLS(config), quorate.WithToken(token), quorate.WithRetries(0))
		return second(client.ListKeys(ctx, &gatewayv1.ListKeysRequest{}))
	}
	expect(t, list(&tls.Config{RootCAs: roots, Certificates: own}, env("TOKEN")), nil)
	expect(t, list(&tls.Config{RootCAs: roots, Certificates: own}, "wrong"), quorate.CodeUnauthenticated)
	expect(t, list(&tls.Config{RootCAs: roots}, env("TOKEN")), quorate.CodeUnavailable)
	expect(t, list(&tls.Config{Certificates: own}, env("TOKEN")), quorate.CodeUnavailable)
}

func TestItemsOfAPageFailAlone(t *testing.T) {
	client := connect(t, "SOCKET")
	page := must(client.EncryptEach(ctx, []*gatewayv1.EncryptRequest{
		{Key: env("WRAP"), Plaintext: hello, Context: row},
		{Key: env("DECRYPT"), Plaintext: hello},
		{Key: "missing", Plaintext: hello},
	}))
	expect(t, page[2].Err, quorate.CodeUnknownKey)
	opened := must(client.DecryptEach(ctx, []*gatewayv1.DecryptRequest{
		{Key: env("WRAP"), Ciphertext: page[0].Response.Ciphertext, Context: row},
		{Key: env("WRAP"), Ciphertext: page[1].Response.Ciphertext},
		{Ciphertext: page[0].Response.Ciphertext},
	}))
	if opened[0].Err != nil || !bytes.Equal(opened[0].Response.Plaintext, hello) {
		t.Error(opened[0])
	}
	expect(t, opened[1].Err, quorate.CodeInvalidCiphertext)
	expect(t, opened[2].Err, quorate.CodeInvalidCiphertext)
	moved := must(client.ReencryptEach(ctx, []*gatewayv1.ReencryptRequest{{Ciphertext: page[1].Response.Ciphertext}}))
	made := must(client.GenerateDataKeyEach(ctx, []*gatewayv1.GenerateDataKeyRequest{{Key: env("WRAP")}}))
	derived := must(client.DeriveEach(ctx, []*gatewayv1.DeriveRequest{{Key: env("DERIVE"), Input: hello, Version: 1}}))
	if moved[0].Response.Version != 1 || len(made[0].Response.Plaintext) != 32 || len(derived[0].Response.Secret) != 64 {
		t.Error(moved, made, derived)
	}
}

func TestFailedItemCannotBeEncryptedAsEmpty(t *testing.T) {
	client, key := connect(t, "SOCKET"), env("DECRYPT")
	encrypt := func(plaintext []byte) (*gatewayv1.EncryptResponse, error) {
		return client.Encrypt(ctx, &gatewayv1.EncryptRequest{Key: key, Plaintext: plaintext})
	}
	empty := must(encrypt([]byte{})).Ciphertext
	batch := must(client.DecryptBatch(ctx, &gatewayv1.DecryptBatchRequest{Ciphertexts: [][]byte{empty, hello}})).Results
	expect(t, second(encrypt(batch[1].Plaintext)), quorate.CodeInvalidInput)
	must(encrypt(batch[0].Plaintext))
	must(encrypt(must(client.Decrypt(ctx, &gatewayv1.DecryptRequest{Ciphertext: empty})).Plaintext))
	must(encrypt(must(client.DecryptEach(ctx, []*gatewayv1.DecryptRequest{{Ciphertext: empty}}))[0].Response.Plaintext))
}

func TestOversizedRequestIsInvalid(t *testing.T) {
	request := &gatewayv1.DecryptRequest{Ciphertext: make([]byte, 5<<20)}
	expect(t, second(connect(t, "HTTP").Decrypt(ctx, request)), quorate.CodeInvalidInput)
}

func TestStreamIsCompleteOrFails(t *testing.T) {
	client := connect(t, "HTTP")
	request := &gatewayv1.StreamRequest{Key: env("WRAP"), Context: row}
	data := bytes.Repeat(hello, 2<<20)
	var sealed, opened bytes.Buffer
	expect(t, client.EncryptTo(ctx, &sealed, bytes.NewReader(data), request), nil)
	expect(t, client.DecryptTo(ctx, &opened, bytes.NewReader(sealed.Bytes()), request), nil)
	if !bytes.Equal(opened.Bytes(), data) {
		t.Error("the data has changed")
	}
	cut := bytes.NewReader(sealed.Bytes()[:1<<20])
	expect(t, client.DecryptTo(ctx, io.Discard, cut, request), quorate.CodeInvalidCiphertext)
	expect(t, client.DecryptTo(ctx, io.Discard, &sealed, &gatewayv1.StreamRequest{}), quorate.CodeInvalidCiphertext)
	failing := io.MultiReader(bytes.NewReader(data[:1<<20]), iotest.ErrReader(os.ErrPermission))
	expect(t, client.EncryptTo(ctx, io.Discard, failing, request), os.ErrPermission)
}

func TestApprovalIsAskedForAndSpent(t *testing.T) {
	client := connect(t, "HTTP")
	request := &gatewayv1.SignRequest{Key: env("GUARDED"), Message: hello, Approval: &gatewayv1.ApprovalOptions{Reason: "go"}}
	var failure *quorate.Error
	if err := second(client.Sign(ctx, request)); !errors.As(err, &failure) || failure.ApprovalState != "pending" {
		t.Fatal(err)
	}
	must(exec.Command("quorate", "--home", env("OPERATOR"), "order", "approve", failure.ApprovalID, "--yes").Output())
	request.Approval = &gatewayv1.ApprovalOptions{Id: failure.ApprovalID, WaitSeconds: 90}
	expect(t, second(client.Sign(ctx, request)), nil)
}

func TestUsedUpLimitNamesItsPause(t *testing.T) {
	client := connect(t, "HTTP", quorate.WithRetries(0))
	var failure *quorate.Error
	for call := 0; call < 10 && failure == nil; call++ {
		errors.As(second(client.Derive(ctx, &gatewayv1.DeriveRequest{Key: env("LIMITED"), Input: hello, Version: 1})), &failure)
	}
	if failure == nil || failure.Code != quorate.CodeRateLimited || !failure.Retryable || failure.RetryAfter == 0 {
		t.Errorf("%#v", failure)
	}
}

func TestSignerServesX509AndTLS(t *testing.T) {
	client := connect(t, "HTTP")
	for _, key := range []string{"SIGN", "P256", "RSA"} {
		t.Run(key, func(t *testing.T) {
			signer := must(client.Signer(ctx, env(key), quorate.SignerOptions{}))
			certificate := selfSigned(t, signer, x509.UnknownSignatureAlgorithm)
			handshake(t, signer, certificate, tls.VersionTLS12)
			handshake(t, signer, certificate, tls.VersionTLS13)
		})
	}
	selfSigned(t, must(client.Signer(ctx, env("P256"), quorate.SignerOptions{})), x509.ECDSAWithSHA384)
	selfSigned(t, must(client.Signer(ctx, env("RSA"), quorate.SignerOptions{})), x509.SHA512WithRSA)
}

func selfSigned(t *testing.T, signer crypto.Signer, algorithm x509.SignatureAlgorithm) *x509.Certificate {
	template := &x509.Certificate{
		SerialNumber:       big.NewInt(1),
		DNSNames:           []string{"service.invalid"},
		NotAfter:           time.Now().Add(time.Hour),
		SignatureAlgorithm: algorithm,
	}
	made := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer))))
	expect(t, made.CheckSignature(made.SignatureAlgorithm, made.RawTBSCertificate, made.Signature), nil)
	return made
}

func handshake(t *testing.T, signer crypto.Signer, certificate *x509.Certificate, version uint16) {
	near, far := net.Pipe()
	defer near.Close()
	go func() {
		defer far.Close()
		own := tls.Certificate{Certificate: [][]byte{certificate.Raw}, PrivateKey: signer}
		tls.Server(far, &tls.Config{Certificates: []tls.Certificate{own}, SessionTicketsDisabled: true}).Handshake()
	}()
	roots := x509.NewCertPool()
	roots.AddCert(certificate)
	expect(t, tls.Client(near, &tls.Config{RootCAs: roots, ServerName: "service.invalid", MaxVersion: version}).Handshake(), nil)
}

func TestSignerFollowsOrRefusesOptions(t *testing.T) {
	client := connect(t, "HTTP")
	signer := must(client.Signer(ctx, env("RSA"), quorate.SignerOptions{}))
	digest := sha512.Sum384(hello)
	// Automatic means the longest salt: the modulus, less the digest and two bytes.
	for asked, made := range map[int]int{rsa.PSSSaltLengthAuto: 256 - 48 - 2, 20: 20} {
		signature := must(signer.Sign(nil, digest[:], &rsa.PSSOptions{Hash: crypto.SHA384, SaltLength: asked}))
		expect(t, rsa.VerifyPSS(signer.Public().(*rsa.PublicKey), crypto.SHA384, digest[:], signature, &rsa.PSSOptions{SaltLength: made}), nil)
	}
	for _, opts := range []crypto.SignerOpts{nil, crypto.Hash(0), crypto.SHA256, crypto.SHA3_384} {
		expect(t, second(signer.Sign(nil, digest[:], opts)), quorate.CodeInvalidInput)
	}
	ed25519 := must(client.Signer(ctx, env("SIGN"), quorate.SignerOptions{}))
	expect(t, second(ed25519.Sign(nil, digest[:], crypto.SHA384)), quorate.CodeInvalidInput)
}

// Go does not know this curve, so test_client_packages.py verifies the file.
func TestSignerSignsWithSecp256k1(t *testing.T) {
	signer := must(connect(t, "HTTP").Signer(ctx, env("SECP256K1"), quorate.SignerOptions{}))
	digest := sha256.Sum256(hello)
	signed := append([]byte(signer.Public().(quorate.Secp256k1PublicKey)), must(signer.Sign(nil, digest[:], crypto.SHA256))...)
	expect(t, os.WriteFile("secp256k1.bin", signed, 0o600), nil)
}

func TestSignerStopsAfterARotation(t *testing.T) {
	client, key := connect(t, "HTTP"), env("PREFIX")+"go"
	must(client.CreateKey(ctx, &gatewayv1.CreateKeyRequest{Key: key, Purpose: "sign"}))
	signer := must(client.Signer(ctx, key, quorate.SignerOptions{}))
	must(client.RotateKey(ctx, &gatewayv1.RotateKeyRequest{Key: key, FromVersion: signer.Version()}))
	expect(t, second(signer.Sign(nil, hello, crypto.Hash(0))), quorate.CodeOlderVersion)
}
