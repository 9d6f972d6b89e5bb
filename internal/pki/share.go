package pki

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"parley/internal/problem"
)

// Certificate returns the CA's certificate.
func (a *Authority) Certificate() *x509.Certificate { return a.cert }

// ExportKey returns the CA's private key in PEM format, for another machine that issues certificates.
func (a *Authority) ExportKey() ([]byte, error) { return encodeKey(a.key) }

// ImportAuthority stores a CA's certificate and exported key in dir, replacing any other CA.
func ImportAuthority(dir string, cert *x509.Certificate, keyPEM []byte) error {
	return writeFiles(dir, file{caKeyFile, keyPEM, 0o600}, file{caFile, encodeCert(cert.Raw), 0o644})
}

// SplitCertificates returns each block of a PEM file, in a canonical encoding.
func SplitCertificates(text []byte) (out [][]byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		out = append(out, encodeCert(block.Bytes))
	}
	return out
}

// CheckAuthority returns an error unless the first of the certificates is a CA with the given key.
func CheckAuthority(certificates, keyPEM []byte) error {
	pair, err := tls.X509KeyPair(certificates, keyPEM)
	if err != nil || !pair.Leaf.IsCA {
		return problem.Wrap(err, problem.Invalid, "the first certificate is not a CA with the given key")
	}
	return nil
}

// ReplaceAuthority is like ImportAuthority for a CA that also trusts the certificates after its own.
func ReplaceAuthority(dir string, certificates, keyPEM []byte) error {
	return writeFiles(dir, file{caKeyFile, keyPEM, 0o600}, file{caFile, certificates, 0o644})
}

// PEM returns the CA's certificate, followed by the others that it trusts.
func (a *Authority) PEM() []byte { return slices.Clone(a.pem) }

// ReadAuthorityCertificate returns the certificate of the CA in dir. Unlike OpenAuthority, it creates none.
func ReadAuthorityCertificate(dir string) (*x509.Certificate, error) {
	text, err := os.ReadFile(filepath.Join(dir, caFile))
	if err != nil {
		return nil, readError(filepath.Join(dir, caFile), err)
	}
	cert, err := parseCert(text)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "%s in %s is not a valid certificate", caFile, dir)
	}
	return cert, nil
}

// IsForeign reports whether a connection failed because the peer's certificate is from another CA.
func IsForeign(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown
}

// JoinClient returns a client config for a machine that has no certificate yet. It accepts control nodes
// of the given CA. It ignores this machine's clock, so that the cluster can report a wrong one.
func JoinClient(ca *x509.Certificate) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(ca)
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies the chain and identity
		VerifyConnection: func(cs tls.ConnectionState) error {
			if err := requireRole(cs, []Role{RoleControl}); err != nil {
				return err
			}
			leaf := cs.PeerCertificates[0]
			_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: slices.MaxFunc([]time.Time{leaf.NotBefore, ca.NotBefore}, time.Time.Compare)})
			return err
		},
	}
}
