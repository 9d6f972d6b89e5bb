//go:build e2e

package operations_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"parley/internal/process"
	"parley/test/workload"
)

// TestCrashAndRestart follows "Crashes" and "Troubleshoot startup" in processes.md, restarting
// roles as a supervisor would. deploy/check.sh does the same under systemd.
func TestCrashAndRestart(t *testing.T) {
	t.Parallel()
	c := startCluster(t, shape{edges: 2})
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	for _, name := range []string{"control-1", "eu-edge-1", "eu-1"} {
		n := c.node(name)
		c.must(n.process.Signal(syscall.SIGQUIT))
		c.until(name+" has crashed", func() bool { return !n.running() })
		if status, _, _ := strings.Cut(n.process.Alive().Error(), ";"); !strings.HasSuffix(status, "signal: aborted") {
			t.Errorf("%s, want SIGABRT without a core dump", status)
		}
		start(n)
		users.AwaitPosts()
	}

	spare := c.addCell("eu-2")
	c.remove(spare) // only the commands below start it
	valid := spare.config
	for _, s := range []struct {
		key   string
		value any
		code  int
		error string
	}{
		{"no_such_key", 1, 2, "unknown field"},
		{"cert_dir", c.path("absent"), 2, "no such file"},
		{"dir", c.node("eu-1").dataDir(), 4, "locked by another process"},
		{"admin", c.node("eu-1").addr(adminPort), 4, "is in use"},
		{"admin", "192.0.2.1:9400", 5, "is not an address of this machine"},
		{"etcd", []string{resettingServer(t)}, 4, "etcd at"},
	} {
		spare.config = maps.Clone(valid)
		spare.config[s.key] = s.value
		if r := c.fails(s.error, "cell", "--config", spare.configFile()); r.code != s.code {
			t.Errorf("%s: exit code %d, want %d", s.key, r.code, s.code)
		}
	}

	// A cell that waits for an engine is alive but not ready, and stops cleanly.
	spare.config = maps.Clone(valid)
	spare.config["stores"] = map[string]any{"elasticsearch": map[string]any{"addresses": []string{"http://" + resettingServer(t)}}}
	spare.launch()
	t.Cleanup(spare.kill)
	c.until("the starting cell passes its liveness check", func() bool {
		c.must(spare.process.Alive())
		status, _ := spare.admin("/healthz")
		return status == http.StatusOK
	})
	if status, body := spare.admin("/readyz"); status != http.StatusServiceUnavailable || !strings.Contains(body, "starting") {
		t.Errorf("readiness of the starting cell: %d %s", status, body)
	}
	spare.stop()
	if err := spare.process.Alive(); !strings.Contains(err.Error(), "exit status 0") {
		t.Errorf("SIGTERM during startup: %v", err)
	}
	users.Verify()
}

// resettingServer returns the address of a server that resets connections, as one that is
// restarting does.
func resettingServer(t *testing.T) string {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for c, err := l.AcceptTCP(); err == nil; c, err = l.AcceptTCP() {
			_, _ = c.Read(make([]byte, 1))
			_ = c.SetLinger(0)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

// manualPage returns the text of a page in docs/operations.
func manualPage(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "docs", "operations", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestLoadBalancer follows "Run edges behind a load balancer" in processes.md, with the page's own
// HAProxy configuration. The second edge gets version 1 of the protocol, and a third one uses TLS.
func TestLoadBalancer(t *testing.T) {
	t.Parallel()
	haproxy, err := exec.LookPath("haproxy")
	if err != nil {
		t.Skip("haproxy is not installed")
	}
	c := newCluster(t)
	c.addNodes(shape{edges: 3})
	balancer, client := c.subnet+".200", c.subnet+".201"
	edges, plainURL := c.role("edge"), "http://"+balancer+":8080"
	for _, n := range edges {
		n.config["proxy_protocol_from"], n.config["metrics_listen"], n.config["url"] = []string{balancer}, n.addr(9421), plainURL
	}
	edges[2].config["plain_http"] = false
	c.startNodes()

	example := regexp.MustCompile("(?s)```haproxy\n(.*?)```").FindStringSubmatch(manualPage(t, "processes.md"))[1]
	config := strings.NewReplacer(
		"mode tcp", "mode tcp\nsource "+balancer, "bind :443", "bind "+balancer+":8080",
		"10.0.3.1:443", edges[0].addr(edgePort), "10.0.3.2:443 send-proxy-v2", edges[1].addr(edgePort)+" send-proxy",
	).Replace(example) + fmt.Sprintf("listen tls\nbind %s:8443\noption httpchk GET /readyz\nserver tls %s send-proxy-v2 check check-ssl verify none check-send-proxy\n", balancer, edges[2].addr(edgePort))
	c.must(os.WriteFile(c.path("haproxy.cfg"), []byte(config), 0o600))
	proxy := process.New(process.Config{
		Name: "haproxy", Binary: haproxy, Args: []string{"-db", "-n", "500", "-f", c.path("haproxy.cfg")}, LogFile: c.path("haproxy.log"), Grace: workload.Timeout,
		Ready: process.Port(balancer + ":8080"),
	})
	c.must(proxy.Start(t.Context()))
	t.Cleanup(func() { _ = proxy.Kill() })

	c.createWorkspace("acme", "eu-1")
	seeded := c.eventually(append(workload.SeedArgs("acme"), "-o", "json")...)
	users := workload.Start(t, []byte(seeded.stdout), plainURL)

	// Every edge logs the client's own address when the client signs in.
	web := http.Client{Timeout: workload.Timeout, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: c.trustCA(edges[2].host),
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}}).DialContext(ctx, network, addr)
		},
	}}
	c.parley("user", "create", "ann", "--workspace", "acme")
	signIn := func(url string, at *node) {
		c.until(at.name+" logs the client's address", func() bool {
			link := strings.TrimSpace(c.eventually("user", "link", "ann", "--workspace", "acme", "--edge", plainURL).stdout)
			if res, err := web.Post(url+"/api/v1/sessions", "application/json", strings.NewReader(fmt.Sprintf(`{"link":%q}`, link))); err == nil {
				_ = res.Body.Close()
			}
			return strings.Contains(at.log(), `"client":"`+client+`"`)
		})
	}
	signIn("https://"+balancer+":8443", edges[2])
	edges[0].stop()
	signIn(plainURL, edges[1])
	start(edges[0])
	c.until("HAProxy uses the first edge again", func() bool {
		log, _ := os.ReadFile(c.path("haproxy.log"))
		return strings.Count(string(log), "eu-edge-1 is DOWN") == strings.Count(string(log), "eu-edge-1 is UP")
	})
	edges[1].stop()
	signIn(plainURL, edges[0])
	users.Verify()
	for _, n := range edges {
		if strings.Contains(n.log(), "PROXY protocol header") {
			t.Errorf("%s rejected a connection from HAProxy", n.name)
		}
	}
}
