package cli_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func TestUserErase_NeedsConfirmationAndWaits(t *testing.T) {
	var erasures atomic.Int32
	mux := http.NewServeMux()
	for pattern, v := range map[string]any{
		"GET /api/v1/users":                          chat.UserPage{Users: []chat.User{{ID: "U1", Name: "ida"}, {ID: "U2", Name: "jon"}}},
		"GET /api/v1/admin/users/U1/erasure/preview": chat.ErasurePreview{Messages: 7, Files: 2, FileBytes: 100},
		"GET /api/v1/admin/users/U1/erasure":         chat.Erasure{UserID: "U1", Content: true, Done: true, Messages: 7, Files: 2},
		"PUT /api/v1/admin/users/U1/erasure":         chat.Erasure{UserID: "U1"},
		"PUT /api/v1/admin/users/U2/erasure":         chat.Erasure{UserID: "U2"},
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				erasures.Add(1)
			}
			_ = json.NewEncoder(w).Encode(v)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		problem.Write(w, problem.New(problem.Conflict, "refused"))
	})
	edge := httptest.NewServer(mux)
	t.Cleanup(edge.Close)
	t.Setenv("PARLEY_EDGE", edge.URL)
	t.Setenv("PARLEY_TOKEN", "a.b.c")
	for _, s := range []step{
		{"user erase ida", 2, `^$`, `--yes is required`},
		{"user erase ida --yes -o yaml", 2, `^$`, `must be table or json`},
		{"user erase kim --yes", 3, `^$`, `not found`},
		{"user erase jon --dry-run", 4, `^$`, `refused`},
		{"user erase ida --dry-run --yes", 0, `^$`, `messages: 7, files: 2 \(100 B\)\n.*would remain.*\ndry run`},
		{"user erase ida --dry-run --content -o json", 0, `"messages": 7`, `would be deleted`},
	} {
		if s.run(t); erasures.Load() != 0 {
			t.Fatalf("%s erased a user", s.args)
		}
	}
	step{"user erase ida --content --yes -o json", 0, `"done": true`, `deleted messages: 7, files: 2`}.run(t)
	step{"user erase jon --yes", 4, `^$`, `continues in the cell.* U2: refused`}.run(t)
}
