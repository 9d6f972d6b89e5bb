// Package api implements the chat HTTP API, which a cell serves to edges over HTTP/3 with mutual
// TLS. The edge authenticates the caller, and this package authorizes the request. The OpenAPI
// document is generated from the registered types.
package api

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/chat/permissions"
	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/cell/directory/dnd"
	"parley/cell/feature/accounts"
	"parley/cell/feature/apps"
	"parley/cell/feature/emoji"
	"parley/cell/feature/erasure"
	"parley/cell/feature/export"
	"parley/cell/feature/export/personal"
	"parley/cell/feature/files"
	"parley/cell/feature/finder"
	"parley/cell/feature/imports"
	"parley/cell/feature/inbox"
	"parley/cell/feature/notify"
	"parley/cell/feature/previews"
	"parley/cell/feature/provision"
	"parley/cell/feature/provision/ldap"
	"parley/cell/feature/provision/review"
	"parley/cell/feature/provision/scim"
	"parley/cell/feature/retention"
	"parley/cell/feature/scheduler"
	"parley/cell/feature/sso"
	"parley/cell/feature/streams"
	"parley/cell/store/presence"
	"parley/cell/store/router"
	"parley/internal/admission"
	"parley/internal/auth/token"
	"parley/internal/problem"
	"parley/internal/server/panics"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Directory is the subset of the directory store that the API uses.
type Directory interface {
	Workspaces
	People
	Channels
	LookBook
}

// Workspaces provides access to workspace records.
type Workspaces interface {
	Workspace(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Serving(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Settled(ctx context.Context, ws topology.WorkspaceID) (directory.Workspace, error)
	Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]directory.Workspace, error)
	PutWorkspace(ctx context.Context, w directory.Workspace) error
	CheckCurrent(w directory.Workspace) error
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
	Previews  *previews.Service  // nil disables link previews
	Retention *retention.Service // nil disables retention periods
	Restores  Restores           // nil disables restores
	Roles     *directory.Cache   // roles, guest visibility and the audit log
	Accounts  *accounts.Service
	LDAP      *ldap.Service // nil disables LDAP
	SSO       *sso.Service
	Apps      *apps.Service // nil disables bots, apps, webhooks and slash commands
	Streams   *streams.Service
	Exports   *export.Service
	Scheduler *scheduler.Service
	Erasure   *erasure.Service
	Bus       router.Bus         // for events that are not stored; may be nil
	Backups   Source             // reports the state of continuous backup; may be nil
	Search    finder.Searcher    // nil disables search
	Rebuild   *finder.Rebuilder  // nil disables index rebuilds
	Moves     Moves              // nil disables moves
	Source    Source             // nil disables moves
	Standbys  Standbys           // nil disables standbys
	Presence  presence.Store     // nil disables the presence snapshot
	Lost      Source             // serves cellapi.PathLost; may be nil
	Keys      func() []token.Key // returns the signing keys from the region's registry; may be nil
	Now       func() time.Time
	Log       *slog.Logger
	Tracer    *tracing.Tracer       // nil disables tracing
	Admission *admission.Controller // nil admits every request
}

// API serves the core routes of the chat API. Each package in cell/feature registers its own.
type API struct {
	router    *route.Router
	cell      topology.CellID
	directory Directory
	roster    Roster
	channels  channel.Servers
	unread    Unread
	bus       router.Bus // may be nil
	inbox     *inbox.Service
	files     *files.Service
	previews  *previews.Service
	streams   *streams.Service
	roles     *directory.Cache
	accounts  *accounts.Service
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
	root := http.NewServeMux()
	r := route.New(root, route.Deps{
		Cell: d.Cell, Directory: d.Directory, Cache: d.Roles, Now: d.Now, Log: d.Log, Admission: d.Admission, Bus: d.Bus,
	})
	a := &API{
		router: r, cell: d.Cell, directory: d.Directory, roster: d.Roster, channels: d.Channels, presence: d.Presence, previews: d.Previews,
		files: d.Files, accounts: d.Accounts, streams: d.Streams, roles: d.Roles,
		unread: d.Unread, inbox: d.Inbox, bus: d.Bus, keys: d.Keys, now: d.Now, log: d.Log, tracer: d.Tracer,
	}
	if a.keys == nil {
		a.keys = func() []token.Key { return nil }
	}
	r.OpenAPI().Info.Description = "Parley's chat API. The WebSocket protocol at /connect is described in docs/api/protocol.md."
	a.registerMessages(r)
	a.registerReadState(r)
	a.registerChannels(r)
	a.registerMembers(r)
	a.registerUsers(r)
	a.registerAdmin(r)
	a.registerAccountStatus(r)
	a.registerAdminAccess(r)
	a.registerDeletion(r)
	a.registerLock(r)
	a.registerRoles(r)
	a.registerChannelDetails(r)
	a.registerParticipants(r)
	a.registerUserGroups(r)
	a.registerWorkspace(r)
	apps.Register(r, root, d.Apps)
	registerBuiltins(a, d)
	emoji.Register(r, d.Files)
	previews.Register(r, d.Previews, d.Channels)
	streams.Register(r, a.streams)
	a.registerFeatures(root, d)
	permissions.Register(r)
	documentEdge(r)

	document := sync.OnceValues(r.OpenAPI().MarshalJSON) // encoding takes about 60 ms
	root.HandleFunc("GET /api/v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		b, err := document()
		if err != nil {
			problem.Write(w, problem.Wrap(err, problem.Internal, "failed to generate the OpenAPI document"))
			return
		}
		_, _ = w.Write(b) // fails only if the peer has disconnected
	})
	a.registerForProcesses(root, d)
	return withCompression(a.withTimeoutAndRecovery(r))
}

// registerFeatures registers the routes of the packages in cell/feature.
func (a *API) registerFeatures(root *http.ServeMux, d Deps) {
	r := a.router
	var beforeAddressChange accounts.AddressHook
	if d.Notify != nil {
		beforeAddressChange = d.Notify.BeforeAddressChange
	}
	accounts.Register(r, root, d.Accounts, beforeAddressChange)
	sso.Register(r, d.SSO)
	files.Register(r, d.Files, d.Exports.OpenForDownload)
	inbox.Register(r, d.Inbox)
	notify.Register(r, d.Notify)
	finder.Register(r, d.Search, d.Rebuild)
	retention.Register(r, d.Retention)
	erasure.Register(r, d.Erasure)
	export.Register(r, d.Exports)
	personal.Register(r, personal.Deps{Exports: d.Exports, Accounts: d.Accounts, Inbox: d.Inbox, Notify: d.Notify, Scheduler: d.Scheduler})
	imports.Register(r, d.Roles, d.Accounts, imports.Messages{
		Channels: d.Channels, Commit: a.commitAmendment, Files: d.Files, DeleteUnusedPreviews: d.Previews.DeleteUnused, Roster: d.Roster,
	})
	provisioning := provision.Deps{Cache: d.Roles, Accounts: d.Accounts, Roster: d.Roster, Bus: d.Bus}
	scim.Register(r, provisioning)
	review.Register(r, provisioning)
	ldap.Register(r, d.LDAP)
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

// withTimeoutAndRecovery sets a deadline on every request, drops one that has already expired, and
// converts a panic to a 500 response.
func (a *API) withTimeoutAndRecovery(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), timeoutOf(r))
		defer cancel()
		if ctx.Err() != nil {
			problem.Write(w, problem.New(problem.Unavailable, "the request expired before the cell could start it; try again"))
			return
		}
		defer func() {
			if v := recover(); v != nil {
				a.log.Error("request panicked", "path", r.URL.Path, "err", panics.Describe(v))
				problem.Write(w, problem.New(problem.Internal, "internal error"))
			}
		}()
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}
