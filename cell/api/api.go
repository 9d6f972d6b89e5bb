// Package api implements the chat HTTP API, which a cell serves to edges over HTTP/3 with mutual
// TLS. The edge authenticates the caller, and this package authorizes the request. The OpenAPI
// document is generated from the registered types.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"parley/cell/accounts"
	"parley/cell/botevents"
	"parley/cell/bots"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/dnd"
	"parley/cell/export"
	"parley/cell/files"
	"parley/cell/inbox"
	"parley/cell/notify"
	"parley/cell/presence"
	"parley/cell/readstate"
	"parley/cell/sso"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/revs"
)

// Directory is the subset of the directory store that the API uses.
type Directory interface {
	Workspaces
	People
	Channels
	ImportedConversations
	LookBook
	SignIns
}

// Workspaces provides access to workspace records.
type Workspaces interface {
	Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Serving(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Settled(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]directory.Workspace, error)
	PutWorkspace(ctx context.Context, w directory.Workspace) error
}

// LookBook is the audit log of admins' access to private channels that they are not members of.
type LookBook interface {
	PutLook(ctx context.Context, p topology.Place, l directory.AdminAccess) error
	Looks(ctx context.Context, p topology.Place, ch topology.ChannelID, limit int) ([]directory.AdminAccess, error)
	MayLook(ctx context.Context, p topology.Place, ch topology.ChannelID, u topology.UserID, now time.Time) (bool, error)
}

// Moves executes the control plane's commands for a workspace move.
type Moves interface {
	Carry(ctx context.Context, ws topology.WorkspaceID, o cellapi.MoveOrder) (cellapi.MoveState, error)
}

// Source serves a workspace's data to the target cell of a move.
type Source interface{ Register(mux *http.ServeMux) }

// Standbys serves the control plane's assignments and the replication between cells.
type Standbys interface{ Register(mux *http.ServeMux) }

// Restores fills a workspace generation from a backup.
type Restores interface{ Register(mux *http.ServeMux) }

// Deps holds the API's dependencies.
type Deps struct {
	Cell      topology.CellID
	Directory Directory
	Roster    Roster
	Channels  channel.Servers
	Unread    Unread
	Inbox     *inbox.Service
	Files     *files.Service // nil disables files
	Notify    *notify.Service
	Retention Retention
	Restores  Restores         // nil disables restores
	Roles     *directory.Cache // roles, guest visibility and the audit log
	Accounts  *accounts.Service
	SSO       *sso.Service
	Bots      *bots.Service
	BotEvents *botevents.Service
	Exports   *export.Service
	Marks     readstate.Store
	Backups   Source             // reports the state of continuous backup; may be nil
	Search    Search             // nil disables search
	Rebuild   Rebuild            // nil disables index rebuilds
	Moves     Moves              // nil disables moves
	Source    Source             // nil disables moves
	Standbys  Standbys           // nil disables standbys
	Presence  presence.Store     // nil disables the presence snapshot
	Lost      Source             // serves cellapi.PathLost; may be nil
	Keys      func() []token.Key // returns the signing keys from the region's registry; may be nil
	Now       func() time.Time
	Log       *slog.Logger
	Tracer    *tracing.Tracer // nil disables tracing
}

// API serves the chat API of a cell.
type API struct {
	cell      topology.CellID
	directory Directory
	roster    Roster
	channels  channel.Servers
	unread    Unread
	inbox     *inbox.Service
	files     *files.Service
	notify    *notify.Service
	retention Retention
	roles     *directory.Cache
	accounts  *accounts.Service
	sso       *sso.Service
	bots      *bots.Service
	botEvents *botevents.Service
	exports   *export.Service
	marks     readstate.Store
	search    Search
	rebuild   Rebuild
	keys      func() []token.Key
	now       func() time.Time
	log       *slog.Logger
	tracer    *tracing.Tracer
	tickets   token.Tickets
	presence  presence.Store
	snapshots snapshotCache
	dnd       dnd.Evaluator
}

// Handler returns the API's HTTP handler. It starts no goroutines.
func Handler(d Deps) http.Handler {
	configureHuma()
	a := &API{
		cell: d.Cell, directory: d.Directory, roster: d.Roster, channels: d.Channels, presence: d.Presence,
		files: d.Files, notify: d.Notify, retention: d.Retention, accounts: d.Accounts, sso: d.SSO, bots: d.Bots, botEvents: d.BotEvents, exports: d.Exports, roles: d.Roles,
		unread: d.Unread, inbox: d.Inbox, marks: d.Marks, search: d.Search, rebuild: d.Rebuild, keys: d.Keys, now: d.Now, log: d.Log, tracer: d.Tracer,
	}
	if a.keys == nil {
		a.keys = func() []token.Key { return nil }
	}
	public := http.NewServeMux()
	cfg := huma.DefaultConfig("Parley", "1")
	cfg.OpenAPIPath, cfg.DocsPath, cfg.SchemasPath = "", "", ""
	cfg.Formats = jsonOnly()
	cfg.CreateHooks = nil // keep undocumented fields such as $schema out of bodies
	cfg.Transformers = []huma.Transformer{revTransformer()}
	doc := humago.New(public, cfg)
	doc.UseMiddleware(a.restrictGuests)
	doc.OpenAPI().Info.Description = "Parley's chat API. The WebSocket protocol at /connect is described in docs/api/protocol.md."
	a.registerMessages(doc)
	a.registerReadState(doc)
	a.registerChannels(doc)
	a.registerMembers(doc)
	a.registerUsers(doc)
	a.registerAdmin(doc)
	a.registerAccountStatus(doc)
	a.registerAdminAccess(doc)
	a.registerDeletion(doc)
	a.registerSearch(doc)
	a.registerRetention(doc)
	a.registerLock(doc)
	root := http.NewServeMux()
	a.registerFiles(doc, root)
	a.registerNotifications(doc, root)
	a.registerSignIns(doc, root)
	a.registerRoles(doc, root)
	a.registerAccounts(doc, root)
	a.registerSSO(doc, root)
	a.registerBots(doc, root)
	a.registerBotEvents(doc, root)
	a.registerExport(doc)
	documentEdge(doc)

	root.Handle("/api/v1/", a.identify(withProblemErrors(public)))
	root.HandleFunc("GET /api/v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		b, err := doc.OpenAPI().MarshalJSON()
		if err != nil {
			problem.Write(w, problem.Wrap(err, problem.Internal, "failed to generate the OpenAPI document"))
			return
		}
		_, _ = w.Write(b) // fails only if the peer has disconnected
	})
	a.registerForProcesses(root, d)
	return a.withTimeoutAndRecovery(withProblemErrors(root))
}

// registerForProcesses registers the routes that only Parley's own processes call.
func (a *API) registerForProcesses(root *http.ServeMux, d Deps) {
	if d.Lost != nil {
		d.Lost.Register(root)
	}
	if d.Restores != nil {
		d.Restores.Register(root)
	}
	a.registerInternal(root)
	if d.Backups != nil {
		d.Backups.Register(root)
	}
	root.HandleFunc("PUT "+cellapi.PathTicket("{word}"), a.storeTicket)
	root.HandleFunc("DELETE "+cellapi.PathTicket("{word}"), a.redeemTicket)
	if d.Moves != nil && d.Source != nil {
		root.HandleFunc("PUT "+cellapi.PathMove("{id}"), func(w http.ResponseWriter, r *http.Request) { a.applyMoveStep(w, r, d.Moves) })
		d.Source.Register(root)
	}
	if d.Standbys != nil {
		d.Standbys.Register(root)
	}
}

// withProblemErrors replaces the mux's 404 and 405 responses with problem documents. It also treats
// every body as JSON regardless of Content-Type, because curl defaults to form encoding; a body
// that is not JSON gets a parse error.
func withProblemErrors(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Content-Type", "application/json")
		h, pattern := mux.Handler(r)
		if pattern != "" {
			mux.ServeHTTP(w, r)
			return
		}
		rec := statusRecorder{header: http.Header{}}
		h.ServeHTTP(&rec, r)
		if rec.status == http.StatusMethodNotAllowed {
			allow := rec.header.Get("Allow")
			w.Header().Set("Allow", allow)
			problem.Write(w, problem.New(problem.Method, "%s supports %s, not %s", r.URL.Path, allow, r.Method))
			return
		}
		problem.Write(w, problem.New(problem.NotFound, "no such path: %s", r.URL.Path))
	})
}

// statusRecorder captures the status and headers of the mux's default error response.
type statusRecorder struct {
	header http.Header
	status int
}

// Header implements http.ResponseWriter.
func (s *statusRecorder) Header() http.Header { return s.header }

// WriteHeader implements http.ResponseWriter.
func (s *statusRecorder) WriteHeader(status int) { s.status = status }

// Write implements http.ResponseWriter.
func (s *statusRecorder) Write(b []byte) (int, error) { return len(b), nil }

// withTimeoutAndRecovery sets a deadline on every request and converts a panic to a 500 response.
func (a *API) withTimeoutAndRecovery(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), timeoutOf(r))
		defer cancel()
		defer func() {
			if v := recover(); v != nil {
				a.log.Error("request panicked", "path", r.URL.Path, "err", v)
				problem.Write(w, problem.New(problem.Internal, "internal error"))
			}
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// route registers one operation. Handler errors are returned as problem documents, and internal
// errors are also logged.
func route[I, O any](a *API, doc huma.API, method, path, id, summary string, status int, bodyMax int64, handle func(context.Context, *I) (*O, error)) {
	op := huma.Operation{
		OperationID: id, Method: method, Path: path, Summary: summary, DefaultStatus: status, MaxBodyBytes: bodyMax,
		Responses: map[string]*huma.Response{},
		Errors: []int{
			http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusConflict,
			http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests,
			http.StatusServiceUnavailable, http.StatusInsufficientStorage,
		},
	}
	takesRevs := revs.PathsOf(reflect.TypeFor[I]()) != nil
	huma.Register(doc, op, func(ctx context.Context, in *I) (*O, error) {
		if takesRevs {
			if err := toStoredRevs(ctx, in); err != nil {
				return nil, humaError(err)
			}
		}
		out, err := handle(ctx, in)
		if err == nil {
			return out, nil
		}
		if k := problem.KindOf(err); k.Status() == http.StatusInternalServerError {
			a.log.Error("request failed", "operation", id, "err", err)
		}
		return nil, humaError(err)
	})
	delete(op.Responses, strconv.Itoa(http.StatusUnprocessableEntity)) // huma adds 422, but documentOf maps it to 400
}

// body wraps a response body for huma.
type body[T any] struct{ Body T }

func respond[T any](v T) *body[T] { return &body[T]{Body: v} }
