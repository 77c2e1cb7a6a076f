package quorate

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"io"
	"strconv"

	"github.com/quorate/quorate/clients/go/gatewayv1"
)

// Signer is a [crypto.Signer] for one version of a key, for packages such as crypto/x509 and crypto/tls. It is safe for
// concurrent use.
//
// Go gives a signer only the digest for ECDSA and RSA, so these keys need a grant with the operation sign-digest. After a
// rotation, Sign fails with [CodeOlderVersion], because the new version's signature would not match Public.
type Signer struct {
	client  *Client
	key     *gatewayv1.SigningKey
	public  crypto.PublicKey
	options SignerOptions
}

// SignerOptions are sent with each signature. They are for logs and grants, and are not part of what is signed.
type SignerOptions struct {
	Context map[string]string
	Claims  map[string]string
	// Approval needs a Reason and WaitSeconds, for a key whose uses people must approve.
	Approval *gatewayv1.ApprovalOptions
}

// Secp256k1PublicKey is an uncompressed SEC1 point of 65 bytes. Go's standard library does not know this curve.
type Secp256k1PublicKey []byte

// Equal reports whether the other key is the same.
func (k Secp256k1PublicKey) Equal(other crypto.PublicKey) bool {
	point, ok := other.(Secp256k1PublicKey)
	return ok && bytes.Equal(k, point)
}

// Signer returns a signer for the newest version of a key. The context limits only this lookup.
func (c *Client) Signer(ctx context.Context, key string, options SignerOptions) (*Signer, error) {
	found, err := c.GetSigningKey(ctx, &gatewayv1.GetSigningKeyRequest{Key: key})
	if err != nil {
		return nil, err
	}
	signer := &Signer{client: c, key: found.GetKey(), options: options}
	if signer.key.GetAlgorithm() == "ecdsa-secp256k1" {
		signer.public = Secp256k1PublicKey(signer.key.PublicKey)
	} else if signer.public, err = x509.ParsePKIXPublicKey(signer.key.GetSpki()); err != nil {
		return nil, &Error{Code: CodeIncompatible, Message: "Go cannot read the public key: " + err.Error(), cause: err}
	}
	return signer, nil
}

// Public returns an [ed25519.PublicKey], an [*ecdsa.PublicKey], an [*rsa.PublicKey] or a [Secp256k1PublicKey].
func (s *Signer) Public() crypto.PublicKey {
	return s.public
}

// Version returns the version of the key that signs.
func (s *Signer) Version() uint32 {
	return s.key.Version
}

// Sign is [Signer.SignContext] within the client's timeout. The nodes draw their own randomness.
func (s *Signer) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return s.SignContext(context.Background(), digest, opts)
}

// SignContext signs as the standard library's private key of the same type would.
//
// Ed25519 takes the whole message of at most 64 KiB, with crypto.Hash(0). ECDSA and RSA take a digest of SHA-256, SHA-384
// or SHA-512. ECDSA returns DER. RSA uses PSS if opts is an [*rsa.PSSOptions], and otherwise PKCS#1 v1.5.
func (s *Signer) SignContext(ctx context.Context, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	if _, ok := s.public.(ed25519.PublicKey); ok {
		return s.signMessage(ctx, digest, opts)
	}
	request, err := digestRequest(s.public, digest, opts)
	if err != nil {
		return nil, err
	}
	request.Key, request.Version = s.key.Name, s.key.Version
	request.Context, request.Claims, request.Approval = s.options.Context, s.options.Claims, s.options.Approval
	signed, err := s.client.SignDigest(ctx, request)
	return signed.GetSignature(), err
}

func (s *Signer) signMessage(ctx context.Context, message []byte, opts crypto.SignerOpts) ([]byte, error) {
	// Other options can ask for Ed25519ph or Ed25519ctx, under which a plain signature does not verify.
	if opts != nil && opts != crypto.Hash(0) {
		return nil, newError(CodeInvalidInput, "an Ed25519 key signs whole messages: pass crypto.Hash(0)")
	}
	signed, err := s.client.SignMessage(ctx, &gatewayv1.SignMessageRequest{
		Key:      s.key.Name,
		Version:  s.key.Version,
		Message:  orEmpty(message), // as for the standard library's keys
		Context:  s.options.Context,
		Claims:   s.options.Claims,
		Approval: s.options.Approval,
	})
	return signed.GetSignature(), err
}

// digestRequest translates Go's options into the gateway's.
func digestRequest(public crypto.PublicKey, digest []byte, opts crypto.SignerOpts) (*gatewayv1.SignDigestRequest, error) {
	if opts == nil || hashNames[opts.HashFunc()] == "" || len(digest) != opts.HashFunc().Size() {
		return nil, newError(CodeInvalidInput, "the key signs a digest of SHA-256, SHA-384 or SHA-512, which the options must name")
	}
	switch public.(type) {
	case *ecdsa.PublicKey, Secp256k1PublicKey:
		// ECDSA uses only as many bits of a digest as the curve has (FIPS 186-5, 6.4.1).
		return &gatewayv1.SignDigestRequest{Digest: digest[:32], Format: "der"}, nil
	}
	request := &gatewayv1.SignDigestRequest{Digest: digest, Hash: hashNames[opts.HashFunc()]}
	if pss, ok := opts.(*rsa.PSSOptions); ok {
		request.Padding = "pss"
		switch pss.SaltLength {
		case rsa.PSSSaltLengthAuto:
			request.SaltLength = "auto"
		case rsa.PSSSaltLengthEqualsHash:
			request.SaltLength = "hash"
		default:
			request.SaltLength = strconv.Itoa(pss.SaltLength)
		}
	}
	return request, nil
}

var hashNames = map[crypto.Hash]string{crypto.SHA256: "sha256", crypto.SHA384: "sha384", crypto.SHA512: "sha512"}
