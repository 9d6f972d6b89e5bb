package edge_test

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/edge"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// signInCell returns a cell API that accepts only the secret "good".
func signInCell() http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if r.Method == http.MethodPost && !strings.Contains(string(body), `"good"`) {
			problem.Write(w, problem.New(problem.Unauthentic, "unknown secret"))
			return
		}
		in := cellapi.SignIn{Secret: "good", Until: chat.Timestamp(time.Now().Add(time.Hour).UnixMicro())}
		in.Session.ID, in.Session.Workspace.ID, in.Session.User.ID, in.Session.ExpiresTS = "S9", "W1", "U1", in.Until
		_ = json.NewEncoder(w).Encode(in)
	}
}

// proxiedClient sends requests from the address in a PROXY protocol header.
type proxiedClient struct {
	t *testing.T
	e *edge.Edge
	c *http.Client
}

func newProxiedClient(t *testing.T, e *edge.Edge, header string) proxiedClient {
	t.Helper()
	c := &http.Client{Transport: &http.Transport{DialContext: dialWithHeader(header), MaxIdleConnsPerHost: 32}, Timeout: 10 * patience}
	t.Cleanup(c.CloseIdleConnections)
	return proxiedClient{t, e, c}
}

func (p proxiedClient) status(method, path, bearer, body string) int {
	q, _ := http.NewRequest(method, "http://"+p.e.Addr()+"/api/v1/"+path, strings.NewReader(body))
	q.Header.Set("Content-Type", "application/json")
	q.Header.Set("Authorization", "Bearer "+bearer)
	res, err := p.c.Do(q)
	if err != nil {
		p.t.Error(err)
		return 0
	}
	defer func() { _ = res.Body.Close() }()
	_, _ = io.Copy(io.Discard, res.Body)
	return res.StatusCode
}

// exhaust sends bad tokens until the edge limits the client's address.
func (p proxiedClient) exhaust() {
	p.t.Helper()
	for range 100_000 {
		if p.status(http.MethodGet, "channels", "bad", "") == http.StatusTooManyRequests {
			return
		}
	}
	p.t.Fatal("bad tokens were never limited")
}

func sessionKey(id, secret string) string {
	return cellapi.Credential{Workspace: "W1", Session: id, Secret: secret}.Key()
}

func TestAuthLimit_SparesOtherClients(t *testing.T) {
	w := newWorld(t)
	log := w.recordLog()
	w.gateway(t, "gw-1", "eu-1").answer(signInCell())
	e := w.edge(t, proxyProtocolFrom("127.0.0.1/32"))
	office, elsewhere := newProxiedClient(t, e, v1IPv4), newProxiedClient(t, e, v2IPv4)
	office.exhaust()
	if got := log.Take(); !strings.Contains(got, "proxy_protocol_from\" edge=eu-edge-1 client=192.0.2.7") {
		t.Errorf("no warning names the limited address:\n%s", got[max(0, len(got)-500):])
	}
	for range 50 { // more than the limit refills meanwhile
		if got := elsewhere.status(http.MethodGet, "channels", "bad", ""); got != http.StatusUnauthorized {
			t.Fatalf("a bad token from another address got %d", got)
		}
	}

	// One client in the office keeps sending bad tokens and session keys, while others use valid
	// credentials that the edge has not seen.
	var flood sync.WaitGroup
	var done atomic.Bool
	for _, bad := range []string{"bad", sessionKey("S1", "bad"), sessionKey("S2", "bad"), sessionKey("S3", "bad")} {
		flood.Go(func() {
			for !done.Load() {
				office.status(http.MethodGet, "channels", bad, "")
			}
		})
	}
	for id := range strings.FieldsSeq("a b c d e f g h i j") {
		for name, got := range map[string]int{
			"token":        office.status(http.MethodGet, "channels", w.token(t, "U1"), ""),
			"session":      office.status(http.MethodGet, "channels", sessionKey(id, "good"), ""),
			"link preview": office.status(http.MethodPost, "links/look", "", `{"link":"W1.good"}`),
			"sign-in":      office.status(http.MethodPost, "sessions", "", `{"link":"W1.good"}`),
		} {
			if got != http.StatusOK && got != http.StatusCreated {
				t.Errorf("a valid %s got %d", name, got)
			}
		}
	}
	done.Store(true)
	flood.Wait()
}
