package edge_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"parley/internal/testutil"
)

func TestProxy_CompressesOnlyLargeJSONWithoutCredentials(t *testing.T) {
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	for name, c := range map[string]struct {
		method, path, accept string
		status, size         int
		header               http.Header
		compressed, varies   bool
	}{
		"a list":               {compressed: true, varies: true},
		"a list of 900 KiB":    {size: 900 << 10, compressed: true, varies: true},
		"several encodings":    {accept: "br, GZIP;q=0.5", compressed: true, varies: true},
		"gzip is not listed":   {accept: "identity", varies: true},
		"gzip is refused":      {accept: "gzip;q=0", varies: true},
		"a small response":     {size: 1 << 10},
		"a streamed response":  {size: 2 << 20},
		"a range":              {status: http.StatusPartialContent},
		"another content type": {header: http.Header{"Content-Type": {"application/x-ndjson"}}},
		"an attachment":        {header: http.Header{"Content-Disposition": {"attachment"}}},
		"a write":              {method: http.MethodPost, path: "links"},
		"the account":          {path: "account"},
		"push devices":         {path: "devices"},
		"an admin list":        {path: "admin/webhooks"},
	} {
		t.Run(name, func(t *testing.T) {
			want := `"` + strings.Repeat("a", cmp.Or(c.size, 26<<10)) + `"`
			g.answer(func(rw http.ResponseWriter, _ *http.Request) {
				rw.Header().Set("Content-Type", "application/json")
				maps.Copy(rw.Header(), c.header)
				rw.WriteHeader(cmp.Or(c.status, http.StatusOK))
				_, _ = io.WriteString(rw, want)
			})
			res := w.request(t, e, cmp.Or(c.method, http.MethodGet), "/api/v1/"+cmp.Or(c.path, "unread"), "",
				"Authorization", "Bearer "+w.token(t, "U1"), "Accept-Encoding", cmp.Or(c.accept, "gzip"), "Origin", "http://"+e.Addr())
			vary := res.header.Values("Vary")
			if (res.header.Get("Content-Encoding") == "gzip") != c.compressed || slices.Contains(vary, "Accept-Encoding") != c.varies || !slices.Contains(vary, "Origin") {
				t.Fatalf("got header %v; want compressed = %v and varies = %v", res.header, c.compressed, c.varies)
			}
			got := res.body
			if c.compressed {
				z, err := gzip.NewReader(bytes.NewReader(got))
				testutil.Must(t, err)
				got, err = io.ReadAll(z)
				testutil.Must(t, err)
			}
			if string(got) != want {
				t.Errorf("the body of %d bytes differs from the cell's %d bytes", len(got), len(want))
			}
		})
	}
}
