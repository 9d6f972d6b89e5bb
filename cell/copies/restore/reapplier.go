package restore

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/feature/erasure"
	"parley/internal/auth/access"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// reapplyWait is how long a request waits for its job. The control plane repeats the request.
	reapplyWait    = 2 * time.Second
	reapplyTimeout = time.Hour
	// reappliedPrefix and a cell's ID form the name of a setting. Its value is the time of the loss after which the cell has
	// retained the copy that was last reapplied.
	reappliedPrefix = "reapplied/"
)

// ReapplierDeps holds what a Reapplier needs to change an open workspace. All fields are required.
type ReapplierDeps struct {
	// Amend commits an amendment, and deletes the files and link previews that it removes.
	Amend func(ctx context.Context, a channel.Amendment) error
	// Expire removes a batch of old messages, with their files and link previews.
	Expire func(ctx context.Context, e channel.Expiration) (channel.Expired, error)
	// DrainOutbox applies the pending changes of channels.
	DrainOutbox func(ctx context.Context, places []topology.Place) error
	Log         *slog.Logger
}

// Reapplier repeats in an open workspace the deletions and reductions of access that only a retained copy has. It works on one
// copy at a time. A job that is interrupted starts again, because every step is idempotent.
type Reapplier struct {
	receiver *Receiver
	deps     ReapplierDeps
	queued   chan struct{}

	mu  sync.Mutex
	job *reapplyJob // the latest one
}

type reapplyJob struct {
	row   directory.Workspace
	order cellapi.RetainedCopy
	done  chan struct{}
	err   error // set before done is closed
}

func (j *reapplyJob) finished() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

// NewReapplier returns a Reapplier that uses the stores of a Receiver.
func NewReapplier(r *Receiver, d ReapplierDeps) *Reapplier {
	return &Reapplier{receiver: r, deps: d, queued: make(chan struct{}, 1)}
}

// Run executes jobs until ctx is done.
func (r *Reapplier) Run(ctx context.Context, ready func()) error {
	ready()
	for range sleep.Wakeups(ctx, r.queued) {
		r.mu.Lock()
		j := r.job
		r.mu.Unlock()
		if j == nil || j.finished() {
			continue
		}
		if j.err = r.execute(ctx, j); j.err != nil && ctx.Err() == nil {
			r.deps.Log.Warn("failed to repeat the deletions and reductions of access in a retained copy; retrying",
				"workspace", j.row.ID, "retained_in", j.order.Cell, "err", j.err)
		}
		close(j.done)
	}
	return nil
}

// reapply starts the job for a copy unless one is running, and reports whether the copy has been reapplied.
func (r *Reapplier) reapply(ctx context.Context, ws topology.WorkspaceID, o cellapi.RetainedCopy) (done bool, _ error) {
	dir := r.receiver.target.Directory.Directory
	row, err := dir.Workspace(ctx, ws)
	if err != nil {
		return false, err
	} else if row.State != directory.StateOpen {
		return false, problem.New(problem.Moved, "this cell does not serve the workspace")
	}
	last, err := dir.Setting(ctx, row.Place(), directory.SettingKey{Name: reappliedPrefix + string(o.Cell)})
	if err != nil || last == strconv.FormatInt(o.Loss.Until, 10) {
		return err == nil, err
	}
	j := r.start(row, o)
	ctx, cancel := context.WithTimeout(ctx, reapplyWait)
	defer cancel()
	select {
	case <-j.done:
	case <-ctx.Done():
	}
	if !j.finished() || j.row.ID != ws || j.order.Cell != o.Cell {
		return false, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.job == j {
		r.job = nil
	}
	return j.err == nil, j.err
}

// start returns the running job, the failure of this copy's job that no request has reported, or else a new job.
func (r *Reapplier) start(row directory.Workspace, o cellapi.RetainedCopy) *reapplyJob {
	r.mu.Lock()
	defer r.mu.Unlock()
	if j := r.job; j != nil && (!j.finished() || j.err != nil && j.row.ID == row.ID && j.order.Cell == o.Cell) {
		return j
	}
	r.job = &reapplyJob{row: row, order: o, done: make(chan struct{})}
	select {
	case r.queued <- struct{}{}:
	default:
	}
	return r.job
}

func (r *Reapplier) execute(ctx context.Context, j *reapplyJob) error {
	ctx, cancel := context.WithTimeout(directory.WithRetainedCopy(ctx), reapplyTimeout)
	defer cancel()
	target, p := r.receiver.target, j.row.Place()
	plan, err := r.newPlan(ctx, p, j.order.Loss)
	if err != nil {
		return err
	}
	own, remote := target.Own.BackupClient(p.Workspace), replica.NewRetainedClient(target, j.row, j.order.Gateways)
	if err := plan.addRetained(ctx, own, remote, j.order, r.receiver.now()); err != nil {
		return fmt.Errorf("comparing the copies: %w", err)
	}
	for _, step := range []func(context.Context, topology.Place, *Plan) error{r.changeDirectory, r.expire, r.amend} {
		if err := step(ctx, p, plan); err != nil {
			return err
		}
	}
	detail := describeReapplied(j.order.Cell, plan.Summary())
	return directory.Update(ctx, target.Directory, p, func(tx *directory.Tx) error {
		if err := tx.PutSetting(ctx, reappliedPrefix+string(j.order.Cell), strconv.FormatInt(j.order.Loss.Until, 10)); err != nil {
			return err
		}
		return tx.Audit(ctx, directory.AuditEntry{Action: "workspace.reapply", Target: string(p.Workspace), Detail: detail})
	})
}

// newPlan returns an empty plan with the options of the restore that has replaced the copy, if any.
func (r *Reapplier) newPlan(ctx context.Context, p topology.Place, loss cellapi.Loss) (*Plan, error) {
	dir, plan := r.receiver.target.Directory.Directory, newPlan(nil)
	last, err := dir.LastLoss(ctx, p)
	if err != nil || !loss.ByRestore() && !last.ByRestore() {
		return plan, err
	}
	scope, err := dir.Setting(ctx, p, directory.SettingKey{Name: settingScope})
	plan.Undelete, plan.NoReapply = scope == scopeAccess, scope != scopeAccess && scope != scopeAll // 0.3.0 records no scope
	return plan, err
}

func describeReapplied(cell topology.CellID, s Summary) string {
	reductions := len(s.Deactivated) + len(s.Reduced) + len(s.RevokedBots) + len(s.RotatedBots) + len(s.RevokedWebhooks)
	return fmt.Sprintf("from the copy in cell %s; reductions of access: %d, erased users: %d, deleted or edited messages: %d",
		cell, reductions, len(s.Erased), s.Deleted+s.Edited)
}

func (r *Reapplier) changeDirectory(ctx context.Context, p topology.Place, plan *Plan) error {
	dir, kinds := r.receiver.target.Directory, ruleKindsByName()
	credentials := []string{"accounts", "sso_identities", "bots"} // a session may rely on the earlier row of such a table
	for _, b := range plan.directoryBatches() {
		var signOut []topology.UserID
		for _, reduction := range b.Reduce {
			if reduction.Kind == access.ReplaceRule && slices.Contains(credentials, kinds[reduction.Rule.Kind].table) {
				signOut = append(signOut, reduction.User)
			}
		}
		if err := directory.PutRetainedRows(ctx, dir, p, b.Pages, signOut); err != nil {
			return err
		}
		if err := r.receiver.reapplyToDirectory(ctx, p, b); err != nil {
			return err
		}
		if b.Erase != nil {
			if err := erasure.Repeat(ctx, dir, p, *b.Erase); err != nil {
				return err
			}
		}
	}
	return r.deps.DrainOutbox(ctx, []topology.Place{p})
}

func (r *Reapplier) expire(ctx context.Context, p topology.Place, plan *Plan) (err error) {
	for _, ch := range slices.Sorted(maps.Keys(plan.expiries)) {
		e := channel.Expiration{Channel: topology.ChannelRef{Place: p, Channel: ch}, Before: plan.expiries[ch] + 1}
		for res := (channel.Expired{More: true}); res.More; {
			if res, err = r.deps.Expire(ctx, e); err != nil && !problem.Is(err, problem.NotFound) {
				return err
			}
		}
	}
	return nil
}

func (r *Reapplier) amend(ctx context.Context, p topology.Place, plan *Plan) error {
	for _, a := range plan.sortedAmendments() {
		err := Retry(ctx, RetryTimeout, func() error { return r.amendOne(ctx, topology.ChannelRef{Place: p, Channel: a.Channel}, a) })
		// The message has changed meanwhile, or its author may no longer remove a preview.
		refused := []problem.Kind{problem.NotFound, problem.Conflict, problem.Denied, problem.Invalid}
		if err != nil && !slices.Contains(refused, problem.KindOf(err)) {
			return err
		}
	}
	return nil
}

func (r *Reapplier) amendOne(ctx context.Context, ch topology.ChannelRef, a amendment) error {
	m, err := r.receiver.channels.Get(ctx, ch, a.Message)
	if err != nil || a.holdsIn(&m) {
		return err
	}
	a = a.adaptedTo(&m)
	req := channel.Amendment{Channel: ch, Kind: a.Kind, Message: a.Message, User: a.By, Admin: true, Erasure: true}
	if a.Kind == change.Edited {
		req.Text, req.Rich, req.Version = a.Text, a.Rich, m.Version()
	}
	if len(a.Removed) > 0 {
		req.Remove = &a.Removed
	}
	return r.deps.Amend(ctx, req)
}
