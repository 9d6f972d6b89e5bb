// Package route registers and authorizes the routes of the chat API. It identifies the caller, checks
// that this cell serves the workspace, enforces each route's Access and converts errors to problem
// documents. A feature package registers its routes on the Router that package api passes to it.
package route

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"parley/cell/directory"
	"parley/cell/store/router"
	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/revs"
)

// RequestTimeout limits a request within the cell. It matches the edge's 10 s timeout.
const RequestTimeout = 10 * time.Second

// Directory is the subset of the directory store that authorization needs.
type Directory interface { //nolint:interfacebloat // lists exactly the methods that routes call
	directory.Channels
	Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Serving(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Settled(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	CheckCurrent(w directory.Workspace) error
	User(ctx context.Context, p topology.Place, u topology.UserID) (directory.User, error)
	UsersByID(ctx context.Context, p topology.Place, us []topology.UserID) (map[topology.UserID]directory.User, error)
	PutLook(ctx context.Context, p topology.Place, l directory.AdminAccess) error
	MayLook(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID, now time.Time) (bool, error)
}

// Deps holds the dependencies of a Router. Feature packages may use them too.
type Deps struct {
	Cell      topology.CellID
	Directory Directory
	Cache     *directory.Cache
	Now       func() time.Time
	Log       *slog.Logger
	Admission *admission.Controller // nil admits every request
	Bus       router.Bus            // nil sends no events
}

// Router serves the registered routes.
type Router struct {
	Deps

	root *http.ServeMux
	doc  huma.API // serves the operations that need a credential
}

// New returns a Router that registers its routes on root.
func New(root *http.ServeMux, d Deps) *Router {
	configureHuma()
	cfg := huma.DefaultConfig("Parley", "1")
	cfg.OpenAPIPath, cfg.DocsPath, cfg.SchemasPath = "", "", ""
	cfg.Formats = jsonOnly()
	cfg.CreateHooks = nil // keep undocumented fields such as $schema out of bodies
	cfg.Transformers = []huma.Transformer{revTransformer()}
	authenticated := http.NewServeMux()
	rt := &Router{Deps: d, root: root, doc: humago.New(authenticated, cfg)}
	documentCodes(rt.OpenAPI())
	root.Handle("/api/v1/", rt.identify(withProblemErrors(authenticated)))
	return rt
}

// ServeHTTP implements http.Handler.
func (rt *Router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	withProblemErrors(rt.root).ServeHTTP(w, r)
}

// OpenAPI returns the document that describes the registered operations.
func (rt *Router) OpenAPI() *huma.OpenAPI { return rt.doc.OpenAPI() }

// Add registers a JSON operation and adds it to the OpenAPI document. Handler errors are returned as
// problem documents, and internal errors are also logged.
func Add[I, O any](rt *Router, access Access, method, path, id, summary string, status int, bodyMax int64, handle func(context.Context, *I) (*O, error)) {
	op := huma.Operation{
		OperationID: id, Method: method, Path: path, Summary: summary, DefaultStatus: status, MaxBodyBytes: bodyMax,
		Responses: map[string]*huma.Response{}, Middlewares: huma.Middlewares{rt.restrictGuests(access), rt.countItems()},
		Errors: []int{
			http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusConflict,
			http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests,
			http.StatusServiceUnavailable, http.StatusInsufficientStorage,
		},
	}
	doc := rt.doc
	if access == Anonymous || access == AnonymousWhileLocked {
		mux := http.NewServeMux() // a separate mux, so that such a caller cannot reach any other operation
		doc, op.Security = humago.New(mux, huma.Config{OpenAPI: rt.OpenAPI(), Formats: jsonOnly()}), []map[string][]string{}
		rt.root.Handle(method+" "+path, rt.anonymous(mux))
	}
	takesRevs := revs.PathsOf(reflect.TypeFor[I]()) != nil
	huma.Register(doc, op, func(ctx context.Context, in *I) (out *O, err error) {
		if takesRevs {
			err = toStoredRevs(ctx, in)
		}
		if err == nil {
			err = rt.authorize(ctx, access)
		}
		if err == nil {
			out, err = handle(ctx, in)
		}
		if err == nil {
			return out, nil
		}
		if problem.KindOf(err).Status() == http.StatusInternalServerError {
			rt.Log.Error("request failed", "operation", id, "err", err)
		}
		return nil, humaError(err)
	})
	delete(op.Responses, strconv.Itoa(http.StatusUnprocessableEntity)) // huma adds 422, but documentOf maps it to 400
}

// Handle registers a route that needs a credential and reads or writes a body other than JSON. If the
// route is public, its feature must add it to the OpenAPI document, from which tests list the routes.
func (rt *Router) Handle(access Access, pattern string, handle http.HandlerFunc) {
	rt.root.Handle(pattern, rt.identify(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := cmp.Or(rt.checkGuest(r.Context(), access, r.PathValue("channel_id")), rt.authorize(r.Context(), access)); err != nil {
			problem.Write(w, err)
			return
		}
		handle(w, r)
	})))
}

// Audit adds an entry to the workspace's audit log on behalf of the request's caller.
func (rt *Router) Audit(ctx context.Context, action, target, detail string) error {
	return rt.Cache.Audit(ctx, CallerOf(ctx).Place, directory.AuditEntry{Action: action, Target: target, Detail: detail})
}

// Body wraps a request or response body for huma.
type Body[T any] struct{ Body T }

// Respond returns a response with the body v.
func Respond[T any](v T) *Body[T] { return &Body[T]{Body: v} }
