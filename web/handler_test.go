package web_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/fstest"

	"parley/web"
)

func built() fstest.MapFS {
	return fstest.MapFS{
		"index.html":         {Data: []byte("<!doctype html><title>chat</title>")},
		"assets/app-1a2b.js": {Data: []byte(strings.Repeat("console.log('hello')\n", 200))},
		"icon.svg":           {Data: []byte("<svg/>")},
	}
}

// answer is a recorded response, whose body does not need to be closed.
type answer struct{ *http.Response }

func get(t *testing.T, h http.Handler, path string, header ...string) answer {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	for i := 0; i+1 < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return answer{w.Result()}
}

func read(t *testing.T, r io.Reader) string {
	t.Helper()
	b, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestHandler_ShareWithoutServiceWorker(t *testing.T) {
	w := httptest.NewRecorder()
	web.Handler(built()).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/share", nil))
	if to := w.Header().Get("Location"); w.Code != http.StatusSeeOther || to != "/?share" {
		t.Errorf("got status %d and location %q, want a redirect to /?share", w.Code, to)
	}
}

func TestHandler_Paths(t *testing.T) {
	h := web.Handler(built())
	for name, c := range map[string]struct {
		path, accept string
		status       int
		kind, cache  string
	}{
		"the page":                {"/", "", 200, "text/html; charset=utf-8", "no-cache"},
		"a page within":           {"/somewhere/else", "text/html,*/*;q=0.8", 200, "text/html; charset=utf-8", "no-cache"},
		"a path no browser opens": {"/somewhere/else", "*/*", 404, "application/problem+json", ""},
		"an asset":                {"/assets/app-1a2b.js", "*/*", 200, "text/javascript; charset=utf-8", "public, max-age=31536000, immutable"},
		"an asset of another day": {"/assets/app-0000.js", "text/html", 404, "application/problem+json", ""},
		"a file without a hash":   {"/icon.svg", "*/*", 200, "image/svg+xml", "no-cache"},
		"a file that isn't there": {"/favicon.ico", "text/html", 404, "application/problem+json", ""},
	} {
		t.Run(name, func(t *testing.T) {
			res := get(t, h, c.path, "Accept", c.accept)
			if got := res.Header.Get("Content-Type"); res.StatusCode != c.status || got != c.kind || res.Header.Get("Cache-Control") != c.cache {
				t.Errorf("%d %s, %q", res.StatusCode, got, res.Header.Get("Cache-Control"))
			}
		})
	}
}

func TestHandler_SetsAStrictContentSecurityPolicy(t *testing.T) {
	h := web.Handler(built(), web.Reaching(func() []string { return []string{"https://us.example", "wss://us.example"} }))
	p := get(t, h, "/").Header.Get("Content-Security-Policy")
	for _, want := range []string{"default-src 'none'", "script-src 'self';", "style-src 'self';", "connect-src 'self' https://us.example wss://us.example;", "frame-ancestors 'none'"} {
		if !strings.Contains(p, want) {
			t.Errorf("the policy lacks %q: %s", want, p)
		}
	}
	if strings.Contains(p, "unsafe") {
		t.Errorf("the policy allows an unsafe source: %s", p)
	}
}

func TestHandler_CompressesAndRevalidates(t *testing.T) {
	h := web.Handler(built())
	res := get(t, h, "/assets/app-1a2b.js", "Accept-Encoding", "br;q=1, gzip;q=0.8")
	z, err := gzip.NewReader(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	if plain := string(built()["assets/app-1a2b.js"].Data); read(t, z) != plain || res.ContentLength >= int64(len(plain)) {
		t.Errorf("compressed body (%d bytes) is not smaller than the original (%d bytes) or does not match it", res.ContentLength, len(plain))
	}
	if res := get(t, h, "/assets/app-1a2b.js", "Accept-Encoding", "gzip;q=0"); res.Header.Get("Content-Encoding") != "" {
		t.Error("response was compressed for a client that does not accept gzip")
	}
	page := get(t, h, "/")
	if again := get(t, h, "/", "If-None-Match", page.Header.Get("ETag")); again.StatusCode != http.StatusNotModified {
		t.Errorf("unchanged page returned %d, want 304", again.StatusCode)
	}
}

func TestHandler_ServesAPlaceholderWithoutABuild(t *testing.T) {
	if page := read(t, get(t, web.Handler(fstest.MapFS{}), "/").Body); !strings.Contains(page, "The web client was not built") {
		t.Errorf("unexpected placeholder page %q", page)
	}
}
