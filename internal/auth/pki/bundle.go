package pki

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
)

// Bundle holds a process's certificate and key and the CA certificate. Its TLS configs use the
// current contents at each handshake, so Renew applies to new connections. It closes an open one
// only if that is watched and its peer's CA is no longer trusted.
type Bundle struct {
	dir     string // source directory; empty if issued in this process
	current atomic.Pointer[keyMaterial]
	revoked atomic.Pointer[revokedSet]
	renewMu sync.Mutex

	watchMu sync.Mutex
	watched map[*watchedConn]struct{}
}

// keyMaterial is an immutable version of a Bundle's contents.
type keyMaterial struct {
	identity      Identity
	ca, cert, key []byte // PEM
	pool          *x509.CertPool
	keyPair       tls.Certificate
	issuerChanged chan struct{} // shared by the versions from one CA
}

func newBundle(ca, cert, key []byte) (*Bundle, error) {
	p, err := newKeyMaterial(roleLayouts()[0], ca, cert, key)
	if err != nil {
		return nil, err
	}
	b := &Bundle{}
	b.current.Store(p)
	return b, nil
}

func newKeyMaterial(names layout, ca, cert, key []byte) (*keyMaterial, error) {
	p := &keyMaterial{ca: ca, cert: cert, key: key, pool: x509.NewCertPool(), issuerChanged: make(chan struct{})}
	if !p.pool.AppendCertsFromPEM(ca) {
		return nil, problem.New(problem.Invalid, "%s contains no certificate", names.ca)
	}
	var err error
	if p.keyPair, err = tls.X509KeyPair(cert, key); err != nil {
		return nil, names.mismatchError(err)
	}
	if p.identity, err = identityOf(p.keyPair.Leaf); err != nil {
		return nil, err
	}
	return p, nil
}

// LoadBundle loads a bundle from the files that Write creates, or from a Kubernetes TLS Secret.
func LoadBundle(dir string) (*Bundle, error) {
	p, err := loadKeyMaterial(dir)
	if err != nil {
		return nil, err
	}
	b := &Bundle{dir: dir}
	b.current.Store(p)
	return b, nil
}

func loadKeyMaterial(dir string) (*keyMaterial, error) {
	names, err := findLayout(dir, roleLayouts())
	if err != nil {
		return nil, err
	}
	files, err := readFiles(dir, names.ca, names.cert, names.key)
	if err != nil {
		return nil, err
	}
	return newKeyMaterial(names, files[0], files[1], files[2])
}

// Renew reloads the files and reports whether they changed. If they are invalid, partially written
// or for another identity, it returns an error and keeps the current certificate.
func (b *Bundle) Renew() (renewed bool, err error) {
	if b.dir == "" {
		return false, nil
	}
	b.renewMu.Lock()
	defer b.renewMu.Unlock()
	p, err := loadKeyMaterial(b.dir)
	if err != nil {
		return false, err
	}
	was := b.current.Load()
	if bytes.Equal(p.ca, was.ca) && bytes.Equal(p.cert, was.cert) && bytes.Equal(p.key, was.key) {
		return false, nil
	}
	if p.identity != was.identity {
		return false, problem.New(problem.Conflict, "the certificate in %s has identity %s, expected %s", b.dir, p.identity.URI(), was.identity.URI())
	}
	if bytes.Equal(p.keyPair.Leaf.AuthorityKeyId, was.keyPair.Leaf.AuthorityKeyId) {
		p.issuerChanged = was.issuerChanged
	} else {
		defer close(was.issuerChanged)
	}
	b.current.Store(p)
	if !bytes.Equal(p.ca, was.ca) {
		b.closeRefused()
	}
	return true, nil
}

// Write stores the bundle as ca.pem, cert.pem and key.pem (mode 0600).
func (b *Bundle) Write(dir string) error {
	p := b.current.Load()
	return writeFiles(dir, file{caFile, p.ca, 0o644}, file{certFile, p.cert, 0o644}, file{keyFile, p.key, 0o600})
}

// Identity returns the identity in the certificate.
func (b *Bundle) Identity() Identity { return b.current.Load().identity }

// Ends returns the expiry times of the certificate and of its issuer chain. issuer is zero if the
// certificate was not issued by the trusted CA.
func (b *Bundle) Ends() (own, issuer time.Time) {
	p := b.current.Load()
	leaf, intermediates := p.keyPair.Leaf, x509.NewCertPool()
	for _, der := range p.keyPair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(c)
		}
	}
	chains, err := leaf.Verify(x509.VerifyOptions{
		Roots: p.pool, Intermediates: intermediates, CurrentTime: leaf.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	if err != nil {
		return leaf.NotAfter, issuer
	}
	for _, chain := range chains {
		first := chain[len(chain)-1].NotAfter
		for _, c := range chain[1:] {
			if c.NotAfter.Before(first) {
				first = c.NotAfter
			}
		}
		if first.After(issuer) {
			issuer = first
		}
	}
	return leaf.NotAfter, issuer
}

// CAPool returns a pool that contains the CA certificate.
func (b *Bundle) CAPool() *x509.CertPool { return b.current.Load().pool }

// CAPEM returns the PEM-encoded CA certificate.
func (b *Bundle) CAPEM() []byte { return slices.Clone(b.current.Load().ca) }

// getCertificate returns the current certificate for a TLS handshake.
func (b *Bundle) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	return &b.current.Load().keyPair, nil
}

// Server returns a mutual TLS 1.3 server config that accepts only the given roles.
func (b *Bundle) Server(accept ...Role) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, GetCertificate: b.getCertificate,
		ClientAuth: tls.RequireAnyClientCert, // VerifyConnection verifies it against the current CA
		VerifyConnection: func(cs tls.ConnectionState) error {
			return b.verifyPeer(cs, x509.ExtKeyUsageClientAuth, accept)
		},
	}
}

// Public returns a server config for end-user clients, which have no client certificate.
func (b *Bundle) Public() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: b.getCertificate}
}

// Open is like Public but accepts an optional client certificate, which must be issued by the
// trusted CA. The certificate request names that CA, because a browser that receives a request
// without names asks its user to choose from all installed certificates.
//
// It accepts a revoked certificate, even from a CA that was replaced, so that its machine can learn of its removal. It does not verify
// an agent's certificate at all. For each request, the server must call CheckNotRevoked, and compare an agent's key with its record.
func (b *Bundle) Open() *tls.Config {
	c := b.Public()
	c.NextProtos = []string{"h2", "http/1.1"} // net/http adds these only to its own copy of c
	c.ClientAuth = tls.RequestClientCert
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if len(cs.PeerCertificates) == 0 || isAgent(cs) {
			return nil
		}
		err := b.CheckTrusted(cs)
		if err != nil && b.CheckNotRevoked(cs) != nil && b.fromEarlierCA(cs) {
			return nil
		}
		return err
	}
	c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		current := c.Clone()
		current.ClientCAs = b.CAPool() // changes when the CA is rotated
		return current, nil
	}
	return c
}

// Client returns a mutual TLS 1.3 client config for servers with the given roles. It verifies the
// server's identity instead of its host name, so the server can be reached at any address.
func (b *Bundle) Client(want ...Role) *tls.Config {
	return &tls.Config{
		MinVersion:           tls.VersionTLS13,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return b.getCertificate(nil) },
		InsecureSkipVerify:   true, //nolint:gosec // VerifyConnection verifies the chain and identity; only the host name check is skipped
		VerifyConnection: func(cs tls.ConnectionState) error {
			return b.verifyPeer(cs, x509.ExtKeyUsageServerAuth, want)
		},
	}
}

// AgentClient is like Client for agents. It accepts any certificate, even an expired one, for which isMember confirms the key.
func (b *Bundle) AgentClient(isMember func(name string, key []byte) bool) *tls.Config {
	c := b.Client()
	c.VerifyConnection = func(cs tls.ConnectionState) error {
		if id, _ := PeerIdentity(cs); id.Role != RoleAgent || !isMember(id.Name, PeerKey(cs)) {
			return problem.New(problem.Unauthentic, "the peer does not have the key of a member of the cluster")
		}
		return nil
	}
	return c
}

// PeerKey returns the public key in a peer's certificate, in the format of Key.Public. The handshake has proved that the peer has it.
func PeerKey(cs tls.ConnectionState) []byte { return cs.PeerCertificates[0].RawSubjectPublicKeyInfo }

func isAgent(cs tls.ConnectionState) bool {
	id, _ := PeerIdentity(cs) // zero without a valid identity
	return id.Role == RoleAgent
}

// CheckTrusted returns an error unless a client's certificate is valid and from a trusted CA.
func (b *Bundle) CheckTrusted(cs tls.ConnectionState) error {
	return b.verifyChain(cs, x509.ExtKeyUsageClientAuth, time.Now())
}

func (b *Bundle) verifyPeer(cs tls.ConnectionState, usage x509.ExtKeyUsage, want []Role) error {
	return cmp.Or(b.verifyChain(cs, usage, time.Now()), requireRole(cs, want), b.CheckNotRevoked(cs))
}

func (b *Bundle) verifyChain(cs tls.ConnectionState, usage x509.ExtKeyUsage, at time.Time) error {
	if len(cs.PeerCertificates) == 0 {
		return problem.New(problem.Unauthentic, "the peer presented no certificate")
	}
	_, err := cs.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: b.CAPool(), Intermediates: poolOf(cs.PeerCertificates[1:]), KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: at,
	})
	if err != nil {
		return problem.Wrap(err, problem.Unauthentic, "the peer's certificate cannot be verified against the trusted CA")
	}
	return nil
}

func requireRole(cs tls.ConnectionState, want []Role) error {
	id, err := PeerIdentity(cs)
	if err != nil {
		return err
	}
	if !slices.Contains(want, id.Role) {
		return problem.New(problem.Denied, "the peer has role %s; expected one of %v", id.Role, want)
	}
	return nil
}
