// Package rig helps set up a multi-process cluster on one machine for fault drills and benchmarks.
// It provides free ports, certificates, config files and etcd arguments.
package rig

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"

	"parley/internal/pki"
)

// Loopback is the host that all processes listen on.
const Loopback = "127.0.0.1"

// Ports allocates free ports. It keeps them bound until Release is called, so that no port is
// returned twice. Err holds the first error.
type Ports struct {
	Err  error
	ctx  context.Context //nolint:containedctx // scoped to one round of port allocation
	held []io.Closer
}

// NewPorts returns a port allocator that stops searching when ctx is done.
func NewPorts(ctx context.Context) *Ports { return &Ports{ctx: ctx} }

// The range lies below the ephemeral ports, so that an outgoing connection cannot take a port while
// a drill has stopped the process that uses it.
const (
	minPort     = 20_000
	maxPort     = 32_767
	maxAttempts = 1000
)

// TCP reserves a free TCP port and returns its address.
func (p *Ports) TCP() string {
	return p.find(func(addr string) (io.Closer, error) { return new(net.ListenConfig).Listen(p.ctx, "tcp", addr) })
}

// UDP reserves a free UDP port and returns its address.
func (p *Ports) UDP() string {
	return p.find(func(addr string) (io.Closer, error) { return new(net.ListenConfig).ListenPacket(p.ctx, "udp", addr) })
}

func (p *Ports) find(listen func(addr string) (io.Closer, error)) string {
	var last error
	for range maxAttempts {
		addr := net.JoinHostPort(Loopback, strconv.Itoa(minPort+rand.IntN(maxPort-minPort+1)))
		l, err := listen(addr)
		if err == nil {
			p.held = append(p.held, l)
			return addr
		}
		if last = err; p.ctx.Err() != nil {
			break
		}
	}
	if p.Err == nil {
		p.Err = last
	}
	return ""
}

// Release releases the reserved ports, so that the cluster's processes can bind them.
func (p *Ports) Release() {
	for _, h := range p.held {
		_ = h.Close() // the socket only reserved the port
	}
}

// Place is a cluster's working directory and its CA.
type Place struct {
	Dir string
	ca  *pki.Authority
}

// Open uses an existing directory as a cluster's working directory and opens the CA in it.
func Open(dir string) (Place, error) {
	ca, err := pki.OpenAuthority(filepath.Join(dir, "ca"))
	return Place{dir, ca}, err
}

// CAFile returns the path of the CA certificate.
func (p Place) CAFile() string { return filepath.Join(p.Dir, "ca", "ca.pem") }

// Certs issues a role's certificate and returns the directory that it is in.
func (p Place) Certs(id pki.Identity) (string, error) {
	dir := filepath.Join(p.Dir, "certs", id.Name)
	b, err := p.ca.Issue(id, []string{"localhost", Loopback})
	if err != nil {
		return "", err
	}
	return dir, b.Write(dir)
}

// Write writes a role's config file and returns its path.
func (p Place) Write(name string, config any) (string, error) {
	b, err := yaml.Marshal(config)
	if err != nil {
		return "", err
	}
	file := p.ConfigFile(name)
	return file, os.WriteFile(file, b, 0o600)
}

// ConfigFile returns the path of a role's config file.
func (p Place) ConfigFile(name string) string { return filepath.Join(p.Dir, name+".yaml") }

// Secret writes value to a file that only its owner can read, and returns the path.
func (p Place) Secret(name, value string) (string, error) {
	file := filepath.Join(p.Dir, name)
	return file, os.WriteFile(file, []byte(value), 0o600)
}

// Member is one of a region's etcd members; its addresses are host:port.
type Member struct{ Name, Client, Peer string }

// EtcdArgs returns the etcd command-line arguments for member m, using the same settings as the
// embedded etcd.
func (p Place) EtcdArgs(m Member, all []Member, id pki.Identity) ([]string, error) {
	certs, err := p.Certs(id)
	var peers []string
	for _, m := range all {
		peers = append(peers, m.Name+"=https://"+m.Peer)
	}
	cert, key, ca := filepath.Join(certs, "cert.pem"), filepath.Join(certs, "key.pem"), filepath.Join(certs, "ca.pem")
	return []string{
		"--name", m.Name, "--data-dir", filepath.Join(p.Dir, m.Name),
		"--listen-client-urls", "https://" + m.Client, "--advertise-client-urls", "https://" + m.Client,
		"--listen-peer-urls", "https://" + m.Peer, "--initial-advertise-peer-urls", "https://" + m.Peer,
		"--initial-cluster", strings.Join(peers, ","), "--initial-cluster-state", "new",
		"--cert-file", cert, "--key-file", key, "--trusted-ca-file", ca, "--client-cert-auth",
		"--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", ca, "--peer-client-cert-auth",
		"--heartbeat-interval", "50", "--election-timeout", "500", "--auto-compaction-mode", "periodic", "--auto-compaction-retention", "10m",
		"--log-level", "warn", "--grpc-keepalive-min-time", "1s",
	}, err
}
