package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// departingAdmin starts a mock edge at which ida has created a bot and two webhooks, and has started two
// uploads. The second webhook cannot be rotated.
func departingAdmin(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	respond := func(pattern string, v any) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(v) })
	}
	bot, hook := chat.Bot{ID: "U9", Name: "deploy"}, chat.Webhook{ID: "H1", Name: "alerts", ChannelName: "ops"}
	respond("GET /api/v1/users", chat.UserPage{Users: []chat.User{{ID: "U1", Name: "ida"}}})
	respond("POST /api/v1/admin/users/U1/standing", chat.User{ID: "U1", Name: "ida", Inactive: true})
	respond("GET /api/v1/admin/users/U1/integrations", chat.UserIntegrations{Bots: []chat.Bot{bot}, Webhooks: []chat.Webhook{hook, {ID: "H2"}}})
	respond("POST /api/v1/admin/bots/U9/rotate", chat.BotTokens{Bot: bot, Token: "xoxb-new", AppToken: "xapp-new", SigningSecret: "signing-new"})
	respond("POST /api/v1/admin/webhooks/H1/rotate", chat.NewWebhook{Webhook: hook, Path: "/hooks/new"})
	mux.HandleFunc("POST /api/v1/admin/webhooks/H2/rotate", func(w http.ResponseWriter, _ *http.Request) {
		problem.Write(w, problem.New(problem.NotFound, "no such webhook"))
	})
	mux.HandleFunc("GET /api/v1/admin/uploads", func(w http.ResponseWriter, r *http.Request) {
		page := chat.UploadPage{Uploads: []chat.UnfinishedUpload{{ID: "F2", UserID: "U1", ReservedBytes: 100, ReceivedBytes: 1}}, Next: "more"}
		if r.URL.Query().Get("after") == "more" {
			page = chat.UploadPage{Uploads: []chat.UnfinishedUpload{{ID: "F1"}}}
		}
		_ = json.NewEncoder(w).Encode(page)
	})
	mux.HandleFunc("DELETE /api/v1/admin/uploads/F2", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	s := httptest.NewServer(mux)
	t.Cleanup(s.Close)
	return s.URL
}

func TestUserDeactivate_ListsAndRotatesSecrets(t *testing.T) {
	t.Setenv("PARLEY_EDGE", departingAdmin(t))
	t.Setenv("PARLEY_TOKEN", "a.b.c")
	for _, s := range []step{
		{"user deactivate ida", 0, `(?s)deactivated.*NOT ROTATED.*bot +deploy +U9\nwebhook +alerts in #ops +H1\n`, `--rotate`},
		{"user deactivate ida --rotate --dry-run -o json", 0, `(?s)"name": "ida".*"bots".*"webhooks"`, `^dry run`},
		{"user deactivate ida --rotate", 3, `(?s)NOT ROTATED[^\n]*\nwebhook[^\n]*H2\n.*xoxb-new.*xapp-new.*signing-new.*/hooks/new`, `cannot rotate webhook H2`},
		{"webhook rotate H1", 0, `H1 +#ops +http://.*/hooks/new`, `cannot be shown again`},
		{"upload list", 0, `\nF2 +ida +100 B +1 B .*\nF1 +- `, `^$`},
		{"upload cancel F2", 0, `^$`, `canceled upload F2`},
	} {
		s.run(t)
	}
}
