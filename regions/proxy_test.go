package regions_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testutil"
	"parley/regions"
)

// The test runs itself in a child process, because net/http reads the proxy variables only once.
func TestEtcdClientsIgnoreProxyVariables(t *testing.T) {
	t.Parallel()
	const endpointVariable = "PARLEY_TEST_ETCD_ENDPOINT"
	if endpoint := os.Getenv(endpointVariable); endpoint != "" {
		p, err := regions.NewPublisher(regions.PublisherConfig{Region: "eu", Endpoints: []string{endpoint}})
		testutil.Must(t, err)
		testutil.CloseAtEnd(t, p)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, err = p.Sync(ctx, snapshot(1, routes(1)))
		testutil.Must(t, err)
		return
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy received %s %s", r.Method, r.Host)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	// 0.0.0.0 also reaches this host, but is not exempt from the proxy as a loopback address is.
	endpoint := strings.Replace(startEtcd(t).endpoints()[0], "127.0.0.1", "0.0.0.0", 1)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = []string{endpointVariable + "=" + endpoint, "HTTPS_PROXY=" + proxy.URL, "HTTP_PROXY=" + proxy.URL}
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
