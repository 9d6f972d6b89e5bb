package edge_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

func TestUnsubscribe(t *testing.T) {
	w := newWorld(t)
	var unsubscribed atomic.Int32
	w.gateway(t, "gw-1", "eu-1").answer(func(res http.ResponseWriter, r *http.Request) {
		var link cellapi.Unsubscribe
		switch err := json.NewDecoder(r.Body).Decode(&link); {
		case err != nil || r.URL.Path != cellapi.PathUnsubscribe || r.Header.Get(cellapi.HeaderWorkspace) != "W1":
			t.Errorf("unexpected request to %s: %v", r.URL.Path, err)
		case link.Signature == "full":
			problem.Write(res, problem.New(problem.Full, "the disk is full"))
		case link.Signature != "good":
			problem.Write(res, problem.New(problem.Unauthentic, "wrong signature"))
		default:
			unsubscribed.Add(1)
			_, _ = res.Write([]byte("{}"))
		}
	})
	e := w.edge(t)
	for _, c := range []struct {
		method, token string
		status        int
		text          string
		total         int32
	}{
		{"GET", "W1.U1.good", 200, `<form method="post">`, 0},
		{"GET", "W1.%3Cscript%3E", 404, "not valid", 0},
		{"POST", "W1.U1.forged", 404, "not valid", 0},
		{"POST", "W1.U1.full", 507, "Try again", 0},
		{"POST", "W1.U1.good", 200, "You are unsubscribed", 1},
	} {
		res := w.request(t, e, c.method, "/unsubscribe/"+c.token, "List-Unsubscribe=One-Click", "Content-Type", "application/x-www-form-urlencoded")
		if res.code != c.status || !strings.Contains(string(res.body), c.text) || unsubscribed.Load() != c.total {
			t.Errorf("%s %s: %d %s, after %d changes", c.method, c.token, res.code, res.body, unsubscribed.Load())
		}
	}
	res := w.request(t, e, "GET", "/unsubscribe/W1.U1.good", "", "Accept-Language", "de-DE,de;q=0.9,en;q=0.8")
	if page := string(res.body); !strings.Contains(page, `<html lang="de">`) || !strings.Contains(page, ">Abbestellen</button>") {
		t.Errorf("a German browser got %s", page)
	}
}
