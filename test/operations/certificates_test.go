//go:build e2e

package operations_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"parley/internal/pki"
)

// trustCA returns a TLS config that verifies a server's certificate for host against the cluster's
// CA.
func (c *cluster) trustCA(host string) *tls.Config {
	c.t.Helper()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(c.readPEM(c.path("ca", "ca.pem")))
	return &tls.Config{RootCAs: pool, ServerName: host}
}

func (c *cluster) readPEM(path string) []byte {
	c.t.Helper()
	b, err := os.ReadFile(path)
	c.must(err)
	return b
}

// mountAsSecret copies a node's certificate into a directory that has the file names of
// cert-manager, and updates it as the kubelet does, by replacing a symlink.
func (n *node) mountAsSecret() (dir string) {
	n.c.t.Helper()
	dir, version := n.path("secret"), n.c.t.TempDir()
	n.c.must(os.MkdirAll(dir, 0o700))
	for from, to := range map[string]string{"ca.pem": "ca.crt", "cert.pem": "tls.crt", "key.pem": "tls.key"} {
		n.c.must(os.WriteFile(filepath.Join(version, to), n.c.readPEM(n.path("certs", from)), 0o600))
		_ = os.Symlink(filepath.Join("..data", to), filepath.Join(dir, to)) // exists after the first call
	}
	n.c.must(os.Symlink(version, filepath.Join(dir, "..data_tmp")))
	n.c.must(os.Rename(filepath.Join(dir, "..data_tmp"), filepath.Join(dir, "..data")))
	return dir
}

// TestRotateCA follows "Rotate the CA" and "Renew a certificate" in certificates.md. Parley's roles
// read their certificates from simulated Kubernetes Secrets.
func TestRotateCA(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.addNodes(shape{controls: 3, edges: 2})
	etcd := c.role("etcd")[0]
	roles := slices.Concat(c.role("control"), c.role("cell"), c.role("edge"))
	for _, n := range roles {
		n.config["cert_dir"] = n.mountAsSecret()
	}
	c.startNodes()
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")

	for _, n := range c.nodes {
		id, _, err := pki.ReadCertificate(c.readPEM(n.path("certs", "cert.pem")))
		c.must(err)
		c.parley("pki", "issue", "--ca", "new-ca", "--role", string(id.Role), "--name", id.Name, "--region", string(id.Region), "--cell", string(id.Cell),
			"--host", n.host+",127.0.0.1", "--out", n.path("new"))
	}
	reload := func() {
		for _, n := range roles {
			before := strings.Count(n.log(), "reloaded certificate")
			n.mountAsSecret()
			c.must(n.process.Signal(syscall.SIGHUP))
			c.until(n.name+" reloads its certificate", func() bool {
				c.must(n.process.Alive())
				return strings.Count(n.log(), "reloaded certificate") > before
			})
		}
	}
	trust := func(cas []byte) {
		c.must(os.WriteFile(c.path("ca", "ca.pem"), cas, 0o600)) // for the CLI
		for _, n := range c.nodes {
			c.must(os.WriteFile(n.path("certs", "ca.pem"), cas, 0o600))
		}
		reload()
		etcd.kill()
		start(etcd)
	}
	oldCA, newCA := c.readPEM(c.path("ca", "ca.pem")), c.readPEM(c.path("new-ca", "ca.pem"))
	trust(slices.Concat(oldCA, newCA))
	for _, n := range c.nodes {
		for _, file := range []string{"cert.pem", "key.pem"} {
			c.must(os.Rename(n.path("new", file), n.path("certs", file)))
		}
	}
	reload()
	trust(newCA)

	// Connections that open after the rotation work, including requests that followers forward.
	for _, url := range c.urls("control") {
		c.eventually("cell", "list", "--control", url)
	}
	restarted := c.node("eu-edge-1")
	restarted.stop()
	start(restarted)
	c.createWorkspace("initech", "eu-1")
	for _, workspace := range []string{"acme", "initech"} {
		c.eventually("user", "list", "--workspace", workspace, "--edge", restarted.url())
	}
	users.Verify()
}
