package pki

import (
	"bytes"
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"sync"

	"parley/internal/problem"
)

// Sign signs a statement with the bundle's key. Its certificate, with those between it and the
// authority, tells others who did.
func (b *Bundle) Sign(statement []byte) (signer, signature []byte, err error) {
	pair := b.current.Load().keyPair
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok {
		return nil, nil, problem.New(problem.Internal, "the certificate's key can't sign")
	}
	if _, isEd25519 := key.Public().(ed25519.PublicKey); isEd25519 {
		signature, err = key.Sign(nil, statement, crypto.Hash(0))
	} else {
		sum := sha256.Sum256(statement)
		signature, err = key.Sign(rand.Reader, sum[:], crypto.SHA256)
	}
	return slices.Concat(pair.Certificate...), signature, err
}

// Signed says why a signature is not that of one of some roles of our authority, or nil. A certificate that
// has run out since is still good for what was signed by it.
func (b *Bundle) Signed(statement, signer, signature []byte, by ...Role) error {
	return b.SignedBy(by...)(statement, signer, signature)
}

// SignedBy is Signed for some roles. It remembers the last signer: to look at a certificate costs ten
// times as much as to look at a signature.
func (b *Bundle) SignedBy(by ...Role) func(statement, signer, signature []byte) error {
	var mu sync.Mutex
	var last []byte
	var cert *x509.Certificate
	return func(statement, signer, signature []byte) error {
		mu.Lock()
		defer mu.Unlock()
		if cert == nil || !bytes.Equal(last, signer) {
			found, err := b.verifySigner(signer, by)
			if err != nil {
				return err
			}
			last, cert = signer, found
		}
		if err := cert.CheckSignature(algorithm(cert), statement, signature); err != nil {
			return problem.Wrap(err, problem.Unauthentic, "the signature is broken")
		}
		return nil
	}
}

// verifySigner is the certificate of who signed, if it is one of some roles of our authority.
func (b *Bundle) verifySigner(chain []byte, allowed []Role) (*x509.Certificate, error) {
	cs, err := x509.ParseCertificates(chain)
	if err != nil || len(cs) == 0 {
		return nil, problem.Wrap(err, problem.Unauthentic, "the signature names no certificate")
	}
	intermediates := x509.NewCertPool()
	for _, c := range cs[1:] {
		intermediates.AddCert(c)
	}
	cert := cs[0]
	if _, err := cert.Verify(x509.VerifyOptions{Roots: b.CAPool(), Intermediates: intermediates, CurrentTime: cert.NotAfter, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err != nil {
		return nil, problem.Wrap(err, problem.Unauthentic, "the signature's certificate is not from our authority")
	}
	id, err := identityOf(cert)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(allowed, id.Role) {
		return nil, problem.New(problem.Denied, "the signature is a %s's; expected %v", id.Role, allowed)
	}
	return cert, nil
}

// algorithm is how a certificate's key signs in Sign.
func algorithm(c *x509.Certificate) x509.SignatureAlgorithm {
	switch c.PublicKeyAlgorithm {
	case x509.RSA:
		return x509.SHA256WithRSA
	case x509.Ed25519:
		return x509.PureEd25519
	default:
		return x509.ECDSAWithSHA256
	}
}
