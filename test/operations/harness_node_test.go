//go:build e2e

package operations_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"

	"parley/internal/process"
	"parley/test/workload"
)

const (
	etcdClientPort = 2379
	etcdPeerPort   = 2380
	edgePort       = 8080
	raftPort       = 8402
	apiPort        = 8403
	linkPort       = 8500
	gatewayPort    = 8501
	adminPort      = 9400
)

// node is one process on a host of its own. Changes to its fields apply at the next start.
type node struct {
	c                *cluster
	name, role, host string
	binary           string
	config           map[string]any // the contents of its YAML file
	env              []string
	process          *process.Process
}

// addNode takes a new address and issues a certificate for it. A name can be used again, as for a
// replacement.
func (c *cluster) addNode(name, role string, issue ...string) *node {
	c.t.Helper()
	c.hosts++
	n := &node{c: c, name: name, role: role, host: fmt.Sprintf("%s.%d", c.subnet, c.hosts), binary: c.binary("parley")}
	// Connections between loopback addresses come from 127.0.0.1, and etcd checks a peer's
	// certificate against its source address.
	r := c.run(append([]string{"pki", "issue", "--ca", "ca", "--name", name, "--host", n.host + ",127.0.0.1", "--out", n.path("certs")}, issue...)...)
	if r.code != 0 {
		c.t.Fatal(r.output())
	}
	n.config = map[string]any{"id": name, "dir": n.dataDir(), "cert_dir": n.path("certs"), "admin": n.addr(adminPort), "drain_max": "5s"}
	c.nodes = append(c.nodes, n)
	return n
}

// addControl configures a control node whose peers are all control nodes so far, including itself.
func (c *cluster) addControl(name string) *node {
	c.t.Helper()
	n := c.addNode(name, "control", "--role", "control")
	n.config["raft_addr"], n.config["api_addr"] = n.addr(raftPort), n.addr(apiPort)
	n.config["peers"], n.config["bootstrap_token_file"] = peers(c.role("control")...), c.path("operator-token")
	return n
}

// peers returns the value of the config key "peers".
func peers(nodes ...*node) (out []map[string]string) {
	for _, n := range nodes {
		out = append(out, map[string]string{"id": n.name, "raft_addr": n.addr(raftPort), "api_url": n.url()})
	}
	return out
}

// addEtcd configures an etcd member whose initial cluster is all members so far, including itself.
func (c *cluster) addEtcd(name string) *node {
	c.t.Helper()
	n := c.addNode(name, "etcd", "--role", "etcd", "--region", region)
	tls := map[string]any{
		"cert-file": n.path("certs", "cert.pem"), "key-file": n.path("certs", "key.pem"),
		"trusted-ca-file": n.path("certs", "ca.pem"), "client-cert-auth": true,
	}
	n.binary, n.config = c.binary("etcd"), map[string]any{
		"name": name, "data-dir": n.dataDir(), "initial-cluster": etcdCluster(c.role("etcd")...), "initial-cluster-state": "new",
		"listen-client-urls": n.url(), "advertise-client-urls": n.url(),
		"listen-peer-urls": "https://" + n.addr(etcdPeerPort), "initial-advertise-peer-urls": "https://" + n.addr(etcdPeerPort),
		"client-transport-security": tls, "peer-transport-security": tls, "grpc-keepalive-min-time": 1_000_000_000, "log-level": "warn",
	}
	return n
}

// etcdCluster returns the value of etcd's initial-cluster setting.
func etcdCluster(members ...*node) string {
	var out []string
	for _, n := range members {
		out = append(out, n.name+"=https://"+n.addr(etcdPeerPort))
	}
	return strings.Join(out, ",")
}

// addCell configures a cell on embedded stores. It does not register the cell.
func (c *cluster) addCell(name string) *node {
	c.t.Helper()
	n := c.addNode(name, "cell", "--role", "gateway", "--region", region, "--cell", name)
	n.config["region"], n.config["etcd"], n.config["servers"] = region, c.etcdEndpoints(), []string{name + "-cs-1"}
	n.config["gateways"] = []map[string]string{{"id": name + "-gw-1", "link_addr": n.addr(linkPort), "api_addr": n.addr(gatewayPort)}}
	return n
}

// addEdge configures an edge that serves plain HTTP.
func (c *cluster) addEdge(name string) *node {
	c.t.Helper()
	n := c.addNode(name, "edge", "--role", "edge", "--region", region)
	n.config["region"], n.config["etcd"], n.config["drain_spread"] = region, c.etcdEndpoints(), "1s"
	n.config["listen"], n.config["url"], n.config["plain_http"] = n.addr(edgePort), n.url(), true
	return n
}

func (n *node) addr(port int) string { return net.JoinHostPort(n.host, strconv.Itoa(port)) }

// url returns the address that the clients of a control node, etcd member or edge use.
func (n *node) url() string {
	switch n.role {
	case "control":
		return "https://" + n.addr(apiPort)
	case "etcd":
		return "https://" + n.addr(etcdClientPort)
	default:
		return "http://" + n.addr(edgePort)
	}
}

// path returns a path on the node's host.
func (n *node) path(elem ...string) string {
	return filepath.Join(append([]string{n.c.dir, n.name + "@" + n.host}, elem...)...)
}

func (n *node) dataDir() string { return n.path("data") }

// configFile writes the node's config and returns its path.
func (n *node) configFile() string {
	n.c.t.Helper()
	b, err := yaml.Marshal(n.config)
	n.c.must(err)
	n.c.must(os.WriteFile(n.path("config.yaml"), b, 0o600))
	return n.path("config.yaml")
}

// launch starts the process without waiting for it to become ready.
func (n *node) launch() {
	n.c.t.Helper()
	if n.running() {
		return
	}
	args := []string{n.role, "--config", n.configFile()}
	if n.role == "etcd" {
		args = []string{"--config-file", n.configFile()}
	}
	n.process = process.New(process.Config{
		Name: n.name, Binary: n.binary, Args: args, Env: n.env, LogFile: n.path("log"), Grace: workload.Timeout,
		Ready: func(context.Context) error { return nil },
	})
	n.c.must(n.process.Start(n.c.t.Context()))
}

// start launches nodes together and waits until all of them are ready.
func start(nodes ...*node) {
	for _, n := range nodes {
		n.c.t.Helper()
		n.launch()
	}
	for _, n := range nodes {
		n.c.until(n.name+" is ready", func() bool {
			n.c.t.Helper()
			n.c.must(n.process.Alive())
			return n.ready()
		})
	}
}

// ready reports whether the node passes its readiness check. For etcd, it reports whether the
// client port is open.
func (n *node) ready() bool {
	if n.role == "etcd" {
		return process.Port(n.addr(etcdClientPort))(n.c.t.Context()) == nil
	}
	status, _ := n.admin("/readyz")
	return status == http.StatusOK
}

// admin sends a GET request to the admin port. The status is 0 if the request fails.
func (n *node) admin(path string) (status int, body string) {
	web := http.Client{Timeout: workload.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := web.Get("http://" + n.addr(adminPort) + path)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = res.Body.Close() }()
	b, _ := io.ReadAll(res.Body) // a truncated body fails the caller's check
	return res.StatusCode, string(b)
}

func (n *node) running() bool { return n.process != nil && n.process.Alive() == nil }

// stop sends SIGTERM and waits for the process to exit.
func (n *node) stop() {
	n.c.t.Helper()
	n.c.must(n.process.Stop())
}

// kill sends SIGKILL and waits for the process to exit.
func (n *node) kill() {
	if n.process != nil {
		_ = n.process.Kill() // it may have exited already
	}
}

// wipe kills the node and deletes its data directory.
func (n *node) wipe() {
	n.c.t.Helper()
	n.kill()
	n.c.must(os.RemoveAll(n.dataDir()))
}

// log returns the output of all runs of the node.
func (n *node) log() string {
	b, _ := os.ReadFile(n.path("log")) // absent if the node never started
	return string(b)
}
