//go:build e2e

package operations_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// TestEngineOutageAtStartup checks the exit code, because systemd does not restart after code 2.
func TestEngineOutageAtStartup(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no healthy upstream", http.StatusServiceUnavailable)
	}))
	defer proxy.Close()
	c := newCluster(t)
	c.addEtcd("etcd-eu-1")
	cell := c.addCell("eu-1")
	cell.config["stores"] = map[string]any{"start_timeout": "3s", "elasticsearch": map[string]any{"addresses": []string{proxy.URL}}}
	r := c.fails("stores.start_timeout", "cell", "--config", cell.configFile())
	if r.code != 5 || !strings.Contains(r.stderr, "503 Service Unavailable") {
		t.Errorf("exit code %d; want 5 and the proxy's status", r.code)
	}

	cell.config["stores"].(map[string]any)["start_timeout"] = "1h"
	cell.launch()
	c.until("the cell logs a retry", func() bool { return strings.Contains(cell.log(), "database is not ready; retrying") })
	cell.stop()

	// Chat does not need S3, so the cell starts without it.
	delete(cell.config, "stores")
	cell.config["files"] = map[string]any{"s3": map[string]any{
		"endpoint": proxy.URL, "bucket": "parley", "access_key": "parley", "secret_key_file": c.path("operator-token"),
	}}
	start(c.node("etcd-eu-1"))
	cell.launch()
	c.until("the cell reports the S3 outage", func() bool {
		c.must(cell.process.Alive())
		return strings.Contains(cell.log(), "uploads and downloads will fail")
	})
}
