package edge

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

func TestSlack_RateLimitAppliesBeforeTheCellIsAsked(t *testing.T) {
	s := &slackEdge{limiter: newRateLimiter[string](0.001, 1)}
	c := cellapi.BotCredential{Kind: cellapi.BotToken, Workspace: "W1", ID: "U1", Secret: "secret"}
	if err := s.limiter.consume(c.Hash(), time.Now()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Authenticate(nil, c); !problem.Is(err, problem.Exhausted) || problem.RetryAfterSeconds(err) < 1 {
		t.Errorf("Authenticate: %v", err)
	}
}

func TestSlack_BaseURL(t *testing.T) {
	for _, c := range []struct{ public, request, forwardedFor, want string }{
		{"http://127.0.0.1:8080", "http://edge:8080/", "", "http://edge:8080"},
		{"https://chat.example.com", "https://eu.example.com/", "", "https://eu.example.com"},
		{"https://chat.example.com/", "http://127.0.0.1:8080/", "", "https://chat.example.com"},
		{"http://chat.example.com", "http://127.0.0.1:8080/", "192.0.2.1", "http://chat.example.com"},
	} {
		r := httptest.NewRequest(http.MethodGet, c.request, nil)
		r.Header.Set("X-Forwarded-For", c.forwardedFor)
		s := &slackEdge{edge: &Edge{cfg: Config{PublicURL: c.public}}}
		if got := s.BaseURL(r); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
