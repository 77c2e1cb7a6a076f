// Prints an SSH certificate, signed through the module with which step-ca uses an ssh-agent.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"

	"github.com/smallstep/certificates/kms/apiv1"
	"github.com/smallstep/certificates/kms/sshagentkms"
	"golang.org/x/crypto/ssh"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	manager := must(sshagentkms.New(context.Background(), apiv1.Options{}))
	signer := must(manager.CreateSigner(&apiv1.CreateSignerRequest{SigningKey: "sshagentkms:" + os.Args[1]}))
	authority := signer.(*sshagentkms.WrappedSSHSigner).Sshsigner
	certificate := ssh.Certificate{Key: authority.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"alice"}}
	if err := certificate.SignCert(rand.Reader, authority); err != nil {
		log.Fatal(err)
	}
	must(os.Stdout.Write(ssh.MarshalAuthorizedKey(&certificate)))
}
