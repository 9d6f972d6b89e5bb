package serve

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"parley/internal/operator"
	"parley/internal/problem"
)

const (
	setupTimeout    = 30 * time.Second
	maxSetupRequest = 4 << 10
)

// setupRequest is the body of the setup routes. A wrong secret results in 404, and a used link in
// 409.
//
//	POST /api/v1/setup/look  → setupResponse without invitation_url; changes nothing
//	POST /api/v1/setup       → setupResponse; safe to repeat
type setupRequest struct {
	Secret string `json:"secret"`
	Name   string `json:"name"` // of the workspace; ignored if it exists
}

// setupResponse describes the workspace. Its fields are empty before the workspace exists.
type setupResponse struct {
	Name          string `json:"name,omitempty"`
	Slug          string `json:"slug,omitempty"`
	InvitationURL string `json:"invitation_url,omitempty"`
}

func (s *setup) handlers() map[string]http.Handler {
	return map[string]http.Handler{
		"POST /api/v1/setup/look": s.handler(func(ctx context.Context, _ setupRequest) (setupResponse, error) {
			ws, err := s.refresh(ctx)
			return setupResponse{Name: ws.GetName(), Slug: ws.GetSlug()}, err
		}),
		"POST /api/v1/setup": s.handler(func(ctx context.Context, q setupRequest) (setupResponse, error) {
			ws, invitation, err := s.create(ctx, q.Name)
			return setupResponse{Name: ws.GetName(), Slug: ws.GetSlug(), InvitationURL: invitation}, err
		}),
	}
}

func (s *setup) handler(do func(context.Context, setupRequest) (setupResponse, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q setupRequest
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxSetupRequest)).Decode(&q); err != nil {
			problem.Write(w, problem.New(problem.Invalid, "the body must be a JSON object with secret and name, of at most %d bytes", maxSetupRequest))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), setupTimeout)
		defer cancel()
		release, err := s.acquire(ctx, q.Secret)
		if err != nil {
			problem.Write(w, err)
			return
		}
		res, err := do(ctx, q)
		release()
		if call, ok := errors.AsType[*connect.Error](err); ok {
			err = problem.New(operator.KindOf(err), "cannot create the workspace: %s", call.Message())
		}
		if err != nil {
			problem.Write(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(res) // fails only if the client has disconnected
	})
}
