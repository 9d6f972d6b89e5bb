//go:build engines

package elastic_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"parley/cell/driver/elastic"
	"parley/internal/testkit/testutil"
)

// The test changes the cluster's settings, so it must not run in parallel.
func TestOpen_FollowsTheZonesOfOpenSearch(t *testing.T) {
	set := func(balance, attribute, zones string) int {
		status, _ := admin(t, http.MethodPut, "/_cluster/settings", fmt.Sprintf(
			`{"persistent":{"%[1]s.balance":%[2]s,"%[1]s.attributes":%[3]s,"%[1]s.force.zone.values":%[4]s}}`,
			"cluster.routing.allocation.awareness", balance, attribute, zones))
		return status
	}
	c := config(t)
	c.Replicas = nil
	expectReplicas := func(n int) {
		t.Helper()
		testutil.Must(t, elastic.Check(t.Context(), c))
		open(t, c)
		if _, got := admin(t, http.MethodGet, "/_index_template/"+c.Prefix, ""); !strings.Contains(got, fmt.Sprintf(`"number_of_replicas":"%d"`, n)) {
			t.Errorf("want %d replicas in the template %s", n, got)
		}
	}
	expectReplicas(1)
	if set("true", `"zone"`, `["a","b","c"]`) != http.StatusOK {
		t.Skip("only OpenSearch balances zones")
	}
	t.Cleanup(func() { set("null", "null", "null") })
	expectReplicas(2)

	c.Replicas = new(1)
	_, openErr := elastic.Open(t.Context(), c, nil)
	for _, err := range []error{elastic.Check(t.Context(), c), openErr} {
		if err == nil || !strings.Contains(err.Error(), "set it to 2") {
			t.Errorf("with one replica in three zones: %v", err)
		}
	}
	c.Replicas = new(5)
	expectReplicas(5)

	target, err := url.Parse(engine(t))
	testutil.Must(t, err)
	transport, mux := &http.Transport{}, http.NewServeMux()
	t.Cleanup(transport.CloseIdleConnections)
	mux.Handle("/", &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	mux.HandleFunc("/_cluster/settings", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	hidesSettings := httptest.NewServer(mux)
	t.Cleanup(hidesSettings.Close)
	c.Addresses, c.Replicas = []string{hidesSettings.URL}, nil
	expectReplicas(2)
}
