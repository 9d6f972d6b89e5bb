package directory

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Standing is what an admin says about whether somebody may come in.
type Standing string

// The standings.
const (
	Deactivate Standing = "deactivate" // not at all
	Restore    Standing = "restore"    // again, with a new token
	SignOut    Standing = "sign_out"   // with a new token only
)

// Admits says why a token that was made at a time does not let the person in, or nil.
func (u User) Admits(issued time.Time) error {
	if u.Inactive {
		return problem.New(problem.Unauthentic, "this person is deactivated; an admin of the workspace can restore them")
	}
	return checkNotRevoked(u.SignedOut, issued)
}

// AdmitsSignIn is the same for a sign-in that began at a time.
func (u User) AdmitsSignIn(id string, since time.Time) error {
	if id != "" && slices.Contains(strings.Fields(u.Ended), id) {
		return errSignIn()
	}
	return u.Admits(since)
}

// AdmitsTool is the same for a token that names nobody.
func (w Workspace) AdmitsTool(issued time.Time) error { return checkNotRevoked(w.ToolsSince, issued) }

func checkNotRevoked(revokedAt int64, issued time.Time) error {
	if revokedAt > 0 && issued.UnixMicro() <= revokedAt {
		return problem.New(problem.Unauthentic, "the token was revoked; get a new one")
	}
	return nil
}

// PutStanding changes whether somebody may come in, and gives the person as they are then.
func (d *Directory) PutStanding(ctx context.Context, p topology.Place, u topology.UserID, s Standing, now time.Time) (user User, err error) {
	set := `signed_out = $5`
	switch s {
	case Deactivate:
		set += `, inactive = 1`
	case Restore:
		set += `, inactive = 0`
	case SignOut:
	default:
		return User{}, problem.Field("standing", "%q is none", s)
	}
	err = d.tx(ctx, func(tx *txn) error {
		if err := lockForWrite(ctx, tx, p); err != nil {
			return err
		}
		entry, err := nextChangeID(ctx, tx)
		if err != nil {
			return err
		}
		rows, err := queryRows(ctx, tx, scanUser, `UPDATE users SET entry = $4, `+set+` WHERE workspace = $1 AND generation = $2 AND id = $3 RETURNING `+userColumns,
			p.Workspace, p.Generation, u, clampInt64(entry), now.UnixMicro())
		if err != nil {
			return err
		}
		if len(rows) == 0 {
			return problem.New(problem.NotFound, "no such user")
		}
		user = rows[0]
		user.Ended = ""
		return deleteSignIns(ctx, tx, p, u)
	})
	return user, err
}

// Standings are the people whose standing was ever changed in this cell.
func (d *Directory) Standings(ctx context.Context, p topology.Place) ([]User, error) {
	return queryAll(ctx, d, scanUser, `SELECT `+userColumns+` FROM users WHERE workspace = $1 AND generation = $2 AND entry > 0`, p.Workspace, p.Generation)
}

// SignOutTools ends the tokens of a workspace's tools that were made up to a time.
func (d *Directory) SignOutTools(ctx context.Context, p topology.Place, now time.Time) error {
	return d.tx(ctx, func(tx *txn) error {
		if err := lockInState(ctx, tx, p, StateOpen, StateCopy); err != nil {
			return err
		}
		changed, err := nextChangeID(ctx, tx)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, `UPDATE workspaces SET tools_since = $2, changed = $3 WHERE id = $1 AND tools_since < $2`, p.Workspace, now.UnixMicro(), clampInt64(changed))
		return err
	})
}

// statusListeners tells those who want to know that somebody's standing has changed.
type statusListeners struct {
	mu        sync.Mutex
	callbacks map[*func(topology.Place, topology.UserID)]struct{}
}

// OnStanding has do called when somebody's standing has changed, through any process, soon after,
// until stop is called. Without a user anybody's may have. It must not block.
func (c *Cache) OnStanding(do func(p topology.Place, u topology.UserID)) (stop func()) {
	c.statusListeners.mu.Lock()
	defer c.statusListeners.mu.Unlock()
	if c.statusListeners.callbacks == nil {
		c.statusListeners.callbacks = map[*func(topology.Place, topology.UserID)]struct{}{}
	}
	c.statusListeners.callbacks[&do] = struct{}{}
	return func() {
		c.statusListeners.mu.Lock()
		defer c.statusListeners.mu.Unlock()
		delete(c.statusListeners.callbacks, &do)
	}
}

func (c *Cache) notifyStatusChange(k userKey) {
	c.users.invalidate(k)
	c.prefetched.invalidate(k)
	c.statusListeners.mu.Lock()
	all := slices.Collect(maps.Keys(c.statusListeners.callbacks))
	c.statusListeners.mu.Unlock()
	for _, do := range all {
		(*do)(k.Place, k.user)
	}
}

// PutStanding changes whether somebody may come in.
func (c *Cache) PutStanding(ctx context.Context, p topology.Place, u topology.UserID, s Standing, now time.Time) (User, error) {
	user, err := c.Directory.PutStanding(ctx, p, u, s, now)
	if mayHaveApplied(err) {
		c.notifyStatusChange(userKey{p, u})
	}
	return user, err
}

// SignOutTools ends the tokens of a workspace's tools.
func (c *Cache) SignOutTools(ctx context.Context, p topology.Place, now time.Time) error {
	err := c.Directory.SignOutTools(ctx, p, now)
	if mayHaveApplied(err) {
		c.workspaces.invalidate(p.Workspace)
	}
	return err
}
