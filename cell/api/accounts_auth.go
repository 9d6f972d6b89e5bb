package api

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"parley/cell/accounts"
	"parley/cell/directory"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// authBodyBytesMax limits the body of a request that needs no credential.
const authBodyBytesMax = 16 << 10

// authIn is the input of an operation that needs no credential. The edge has resolved Workspace, so
// handlers take the workspace from the caller.
type authIn[T any] struct {
	Workspace string `path:"workspace" doc:"slug or ID"`
	Body      T
}

// authWorkspaceIn is like authIn, for an operation without a body.
type authWorkspaceIn struct {
	Workspace string `path:"workspace" doc:"slug or ID"`
}

// authRoute is like route, for an operation under /api/v1/auth/{workspace} that needs no credential. Its
// caller has only Place and Address. It gets its own mux, so that such a caller cannot reach any other
// operation.
func authRoute[I, O any](a *API, doc huma.API, root *http.ServeMux, method, path, id, summary string, status int, handle func(context.Context, *I) (*O, error)) {
	path = chat.AuthPrefix + "/{workspace}" + path
	mux := http.NewServeMux()
	api := humago.New(mux, huma.Config{OpenAPI: doc.OpenAPI(), Formats: jsonOnly()})
	route(a, api, method, path, id, summary, status, authBodyBytesMax, func(ctx context.Context, in *I) (*O, error) {
		if !worksWhileLocked(id) {
			if err := a.checkUnlocked(ctx, callerOf(ctx).Place, problem.Denied); err != nil {
				return nil, err
			}
		}
		return handle(ctx, in)
	})
	item := doc.OpenAPI().Paths[path]
	for _, op := range []*huma.Operation{item.Get, item.Post} {
		if op != nil {
			op.Security = []map[string][]string{}
		}
	}
	root.Handle(method+" "+path, a.anonymous(mux))
}

// anonymous is like identify, for a request without a credential.
func (a *API) anonymous(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		row, epoch, err := a.servedWorkspace(w, r)
		if err != nil {
			problem.Write(w, err)
			return
		}
		c := caller{Place: row.Place(), Address: r.Header.Get(cellapi.HeaderAddress)}
		g := &guardedWriter{ResponseWriter: w, a: a, ctx: r.Context(), place: c.Place, epoch: epoch, recheck: needsRecheck(r), confirm: needsConfirmation(r)}
		next.ServeHTTP(g, r.WithContext(context.WithValue(directory.WithActor(r.Context(), "", c.Address), callerKey{}, c)))
	})
}

// withBody adapts a service method to an operation that needs no credential.
func withBody[I, O any](handle func(context.Context, accounts.Caller, I) (O, error)) func(context.Context, *authIn[I]) (*body[O], error) {
	return func(ctx context.Context, in *authIn[I]) (*body[O], error) {
		out, err := handle(ctx, callerOf(ctx).account(), in.Body)
		return respond(out), err
	}
}

func (a *API) registerAuth(doc huma.API, root *http.ServeMux) {
	const post, ok = http.MethodPost, http.StatusOK
	authRoute(a, doc, root, http.MethodGet, "", "get-auth-info", "Get a workspace's sign-in methods", ok, a.authInfo)
	authRoute(a, doc, root, post, "/password", "sign-in-with-password", "Sign in with a password", ok, withBody(a.accounts.SignIn))
	authRoute(a, doc, root, post, "/second_factor", "sign-in-with-second-factor", "Complete a sign-in with a TOTP code or a recovery code", ok, withBody(a.accounts.SecondFactor))
	authRoute(a, doc, root, post, "/invitation/preview", "preview-invitation", "Preview an invitation without using it", ok, withBody(a.previewInvitation))
	authRoute(a, doc, root, post, "/invitation/accept", "accept-invitation", "Join the workspace with an invitation and a password", ok, withBody(a.accounts.Accept))
	authRoute(a, doc, root, post, "/reset/request", "request-password-reset", "Request a password reset email", http.StatusNoContent, a.requestReset)
	authRoute(a, doc, root, post, "/reset/preview", "preview-password-reset", "Preview a password reset link without using it", ok, withBody(a.previewReset))
	authRoute(a, doc, root, post, "/reset/complete", "complete-password-reset", "Set a password with a reset link", ok, withBody(a.accounts.CompleteReset))
	root.HandleFunc("GET "+cellapi.PathFindWorkspaces, a.findWorkspaces)
	root.HandleFunc(chat.AuthPrefix+"/{workspace}/", func(w http.ResponseWriter, r *http.Request) {
		problem.Write(w, problem.New(problem.NotFound, "no such operation: %s %s", r.Method, r.URL.Path))
	})

	const summary = "Get the sign-in methods of the only workspace; 404 unless there is exactly one" // the edge handles it
	doc.OpenAPI().AddOperation(&huma.Operation{
		OperationID: "get-only-auth-info", Method: http.MethodGet, Path: chat.AuthPrefix, Summary: summary, Security: []map[string][]string{},
		Responses: doc.OpenAPI().Paths[chat.AuthPrefix+"/{workspace}"].Get.Responses,
	})
}

func (a *API) authInfo(ctx context.Context, _ *authWorkspaceIn) (*body[chat.AuthInfo], error) {
	out, err := a.accounts.Info(ctx, callerOf(ctx).Place)
	if err == nil {
		out.Locked, err = a.isLocked(ctx, callerOf(ctx).Place)
	}
	return respond(out), err
}

func (a *API) previewInvitation(ctx context.Context, c accounts.Caller, in chat.TokenRequest) (chat.InvitationPreview, error) {
	return a.accounts.PreviewInvitation(ctx, c.Place, in.Token)
}

func (a *API) previewReset(ctx context.Context, c accounts.Caller, in chat.TokenRequest) (chat.ResetPreview, error) {
	return a.accounts.PreviewReset(ctx, c.Place, in.Token)
}

func (a *API) requestReset(ctx context.Context, in *authIn[chat.ResetMailRequest]) (*struct{}, error) {
	return nil, a.accounts.RequestReset(ctx, callerOf(ctx).account(), in.Body.Email)
}

func (a *API) findWorkspaces(w http.ResponseWriter, r *http.Request) {
	var found []topology.WorkspaceID
	err := requireRole(r, pki.RoleEdge)
	if err == nil {
		found, err = a.accounts.FindWorkspaces(r.Context(), r.URL.Query().Get("slug"))
	}
	if err != nil {
		problem.Write(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(found) // fails only if the peer has disconnected
}
