package canary_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"parley/chaos/canary"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// controlPlane has an active workspace, and counts the tokens that it issues.
type controlPlane struct {
	controlv1connect.ControlServiceClient

	tokens int
}

func (*controlPlane) GetWorkspace(context.Context, *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	return &controlv1.GetWorkspaceResponse{Workspace: &controlv1.Workspace{Id: "W1", State: "active"}}, nil
}

func (*controlPlane) UpdateWorkspace(context.Context, *controlv1.UpdateWorkspaceRequest) (*controlv1.UpdateWorkspaceResponse, error) {
	return &controlv1.UpdateWorkspaceResponse{}, nil
}

func (p *controlPlane) IssueToken(context.Context, *controlv1.IssueTokenRequest) (*controlv1.IssueTokenResponse, error) {
	p.tokens++
	return &controlv1.IssueTokenResponse{Token: "token"}, nil
}

func TestCreate_PromptlyNamesAnUnreachableEdge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		api, began := &controlPlane{}, time.Now()
		refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
		_, err := canary.Create(ctx, canary.Cluster{API: api, Dial: refuse}, canary.Spec{Users: 1, Edges: []string{"https://chat.test"}})
		if err == nil || !strings.Contains(err.Error(), "https://chat.test (connection refused)") {
			t.Errorf("got error %v", err)
		}
		if took := time.Since(began); took > 15*time.Second || api.tokens > 0 {
			t.Errorf("took %s and issued %d tokens", took, api.tokens)
		}
	})
}

func TestCreate_IssuesEachTokenOnce(t *testing.T) {
	var writes atomic.Int64
	edge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && writes.Add(1) <= 3 { // the client leaves a long delay to its caller
			problem.Write(w, &problem.Error{Kind: problem.Unavailable, Msg: "the cell is starting", RetryAfter: time.Hour})
			return
		}
		_, _ = w.Write([]byte(`{"users":[{"id":"U1","name":"user-1"}]}`))
	}))
	defer edge.Close()
	api := &controlPlane{}
	_, err := canary.Create(t.Context(), canary.Cluster{API: api}, canary.Spec{Users: 1, Edges: []string{edge.URL}})
	if err != nil || api.tokens != 2 {
		t.Errorf("got error %v and %d tokens, want one for the admin and one for the user", err, api.tokens)
	}
}
