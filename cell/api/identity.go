package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"parley/cell/directory"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/cellapi"
)

// caller is who asks, as the edge vouches for it, and where its workspace is.
type caller struct {
	Place topology.Place
	User  topology.UserID // "" for a tool with an admin token
	Admin bool
	Reads bool   // an admin's token of before there were looks reads everything
	Trace string // as the edge names it
	// Session is the sign-in, as the API calls it a session, by which the caller is known; "" = a token.
	Session string
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller) // identify ran before every handler
	return c
}

// identify checks that the peer is an edge, that this cell is open for the
// workspace at the epoch the edge routed by, and that the user is one of it.
func (a *API) identify(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, epoch, err := a.resolveCaller(w, r)
		if err != nil {
			problem.Write(w, err)
			return
		}
		g := &guardedWriter{ResponseWriter: w, a: a, ctx: r.Context(), place: c.Place, epoch: epoch, recheck: needsRecheck(r)}
		next.ServeHTTP(g, r.WithContext(context.WithValue(r.Context(), callerKey{}, c)))
	})
}

func (a *API) resolveCaller(w http.ResponseWriter, r *http.Request) (caller, topology.Epoch, error) {
	row, epoch, err := a.servedWorkspace(w, r)
	if err != nil {
		return caller{}, 0, err
	}
	c, err := a.checkIdentity(r, row)
	return c, epoch, err
}

// servedWorkspace is the workspace that an edge asks about, if it is served here at the edge's epoch.
func (a *API) servedWorkspace(w http.ResponseWriter, r *http.Request) (directory.Workspace, topology.Epoch, error) {
	if err := requireRole(r, pki.RoleEdge); err != nil {
		return directory.Workspace{}, 0, err
	}
	ws := topology.WorkspaceID(r.Header.Get(cellapi.HeaderWorkspace))
	n, err := strconv.ParseUint(r.Header.Get(cellapi.HeaderEpoch), 10, 64)
	if err != nil {
		return directory.Workspace{}, 0, problem.Field(cellapi.HeaderEpoch, "must be a number")
	}
	epoch := topology.Epoch(n)
	row, err := a.directory.Workspace(r.Context(), ws)
	if err == nil && row.MayServe(epoch) {
		row, err = a.directory.Settled(r.Context(), ws)
	}
	if err != nil && !problem.Is(err, problem.NotFound) {
		return directory.Workspace{}, 0, err
	}
	a.setOwnerHeaders(w.Header(), row)
	if err != nil || !row.Serves(epoch) {
		return directory.Workspace{}, 0, errMoved()
	}
	return row, epoch, nil
}

// setOwnerHeaders tells the edge which cell has the workspace, and since which epoch.
func (a *API) setOwnerHeaders(h http.Header, row directory.Workspace) {
	if row.State == directory.StateDeleted { // its epoch is no route to here
		row = directory.Workspace{}
	}
	h.Set(cellapi.HeaderEpoch, strconv.FormatUint(uint64(row.Epoch), 10))
	h.Set(cellapi.HeaderCell, string(cmp.Or(row.Owner, a.cell)))
}

func errMoved() error {
	return problem.New(problem.Moved, "this cell does not serve the workspace at that epoch")
}

// checkIdentity is who asks of a workspace that is served here.
func (a *API) checkIdentity(r *http.Request, row directory.Workspace) (caller, error) {
	c := caller{
		Place: row.Place(),
		User:  topology.UserID(r.Header.Get(cellapi.HeaderUser)),
		Admin: r.Header.Get(cellapi.HeaderRole) == token.RoleAdmin, Session: r.Header.Get(cellapi.HeaderSession),
	}
	c.Trace = r.Header.Get(tracing.Header)
	c.Reads = c.Admin && r.Header.Get(cellapi.HeaderPlain) == ""
	us, _ := strconv.ParseInt(r.Header.Get(cellapi.HeaderIssued), 10, 64) // 0: nobody who was ever signed out comes in
	issued := time.UnixMicro(us)
	if c.User == "" {
		if !c.Admin {
			return caller{}, problem.New(problem.Unauthentic, "the token names no user")
		}
		return c, row.AdmitsTool(issued)
	}
	user, err := a.directory.User(r.Context(), c.Place, c.User)
	if problem.Is(err, problem.NotFound) {
		return caller{}, problem.New(problem.Unauthentic, "the token's user is not in this workspace")
	}
	if err != nil {
		return caller{}, err
	}
	return c, user.AdmitsSignIn(c.Session, issued)
}

// requireRole refuses a peer whose certificate is not of one of the roles.
func requireRole(r *http.Request, roles ...pki.Role) error {
	if r.TLS == nil {
		return problem.New(problem.Unauthentic, "a client certificate is needed")
	}
	id, err := pki.PeerIdentity(*r.TLS)
	if err != nil {
		return problem.Wrap(err, problem.Unauthentic, "the client certificate names no Parley role")
	}
	if slices.Contains(roles, id.Role) {
		return nil
	}
	return problem.New(problem.Denied, "role %s may not ask this", id.Role)
}
