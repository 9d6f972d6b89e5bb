package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"parley/controlplane/controltest"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// house starts a fake edge that serves one channel and two users.
func house(t *testing.T) (url string, deleted func() int) {
	t.Helper()
	const id = "C01ARZ3NDEKTSV4RRFFQ69G5FAV"
	n := 0
	ch := chat.Channel{ID: id, Name: "plans", Private: true, MemberCount: 2, Topic: "what next"}
	tell := func(v any) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(v) }
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /api/v1/channels", tell(chat.ChannelPage{Channels: []chat.Channel{ch}}))
	mux.HandleFunc("GET /api/v1/channels/"+id, tell(ch))
	mux.HandleFunc("GET /api/v1/users", func(w http.ResponseWriter, r *http.Request) { // one user per page
		if r.URL.Query().Get("after") == "" {
			tell(chat.UserPage{Users: []chat.User{{ID: "U1", Name: "ida"}}, Next: "U1"})(w, r)
			return
		}
		tell(chat.UserPage{Users: []chat.User{{ID: "U2", Name: "Jon Doe"}}})(w, r)
	})
	mux.HandleFunc("GET /api/v1/admin/channels", func(w http.ResponseWriter, r *http.Request) {
		if name := r.URL.Query().Get("name"); name != ch.Name {
			problem.Write(w, problem.New(problem.NotFound, "there is no channel %q", name))
			return
		}
		tell(chat.AdminChannel{Channel: ch, Rev: 9, Seq: 7})(w, r)
	})
	mux.HandleFunc("DELETE /api/v1/admin/channels/"+id, func(w http.ResponseWriter, r *http.Request) {
		if at := r.URL.Query().Get("at_rev"); at != "" && at != "9" {
			problem.Write(w, problem.New(problem.Conflict, "the channel is at rev 9"))
			return
		}
		n++
		w.WriteHeader(http.StatusNoContent)
	})
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL, func() int { return n }
}

// TestChannelCommands also checks that commands take the connection settings from the environment.
func TestChannelCommands(t *testing.T) {
	c := controltest.StartStable(t)
	etcd := c.Etcd("eu")
	etcd.Cell("eu-1")
	url, deleted := house(t)
	t.Setenv("PARLEY_EDGE", url)
	t.Setenv("PARLEY_CONTROL", c.Nodes[0].URL()+","+c.Nodes[1].URL())
	t.Setenv("PARLEY_TOKEN", controltest.Secret)
	t.Setenv("PARLEY_CA", filepath.Join(c.CADir, "ca.pem"))
	for _, s := range []step{
		{"region create eu --etcd " + etcd.Addr(), 0, ``, ``},
		{"cell create eu-1 --region eu", 0, ``, ``},
		{"workspace create --slug acme --region eu", 0, ``, ``},
		{"workspace delete acme --dry-run", 0, `^$`, `^workspace acme \(acme\) in cell eu-1, active; users: 2, channels: 1\n`},
		{"workspace token acme --user ida", 0, `^[\w-]+\.[\w-]+\.[\w-]+\n$`, `^$`},
		{"workspace token acme --user nobody", 3, `^$`, `^error: user "nobody" not found in workspace acme\n$`},
		{"channel list --workspace acme", 0, `^ID +NAME +KIND +MEMBERS +CREATED +TOPIC\nC01\w+ +plans +private +2 +- +what next\n$`, `^$`},
		{"channel list --workspace acme -o json", 0, `"channels": \[`, `^$`},
		{"channel list --workspace nobody", 3, `^$`, `workspace "nobody" not found`},
		{"channel delete plans --workspace acme", 2, `^$`, `--yes`},
		{"channel delete plans --workspace acme --dry-run", 0, `^$`, `^channel plans \(C01\w+\) of workspace acme; members: 2, messages: 7\ndry run: channel plans deleted\n$`},
		{"channel delete other --workspace acme --yes", 3, `^$`, `no channel "other"`},
		{"channel delete plans --workspace acme --yes --if-rev 8", 4, `^$`, `at rev 9`},
	} {
		s.run(t)
	}
	if deleted() != 0 {
		t.Error("channel was deleted without confirmation")
	}
	step{"channel delete #plans --workspace acme --yes --if-rev 9", 0, `^$`, `^channel plans deleted\n$`}.run(t)
	step{"channel delete C01ARZ3NDEKTSV4RRFFQ69G5FAV --workspace acme --yes -o json", 0, `"deleted": true`, `deleted\n$`}.run(t)
	if deleted() != 2 {
		t.Errorf("deleted %d times", deleted())
	}
}
