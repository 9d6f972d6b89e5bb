package standby

import (
	"context"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/store/msglog"
	"parley/cell/store/router"
	"parley/internal/backoff"
	"parley/internal/checkpoint"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// SenderDeps holds the dependencies of a Sender.
type SenderDeps struct {
	Directory *directory.Cache
	Web       http.RoundTripper // transport to other cells' gateways; it should carry no bulk transfers
	// Gateways returns the API addresses of a cell's gateways in a stable order, without I/O.
	Gateways func(topology.CellID) []string
	// Checkpoints, if set, lets partner cells detect that this cell was rolled back.
	Checkpoints *checkpoint.Writer
	// LastSlowWrite, if set, returns when the latest slow write to this cell's store ended, and whether one is in progress.
	LastSlowWrite func() (ended time.Time, ongoing bool)
	Bus           router.Bus
	Log           *slog.Logger
	Metrics       prometheus.Registerer // may be nil
}

// Sender replicates one process's changes to the standbys. Pass it as channel.Deps.Standby, and its
// ConfirmDirectory method to directory.Directory.SetConfirmer.
type Sender struct {
	deps    SenderDeps
	fresh   *directory.Fresh
	metrics *senderMetrics
	ctx     context.Context //nolint:containedctx // ends with Run, because a request serves many callers
	stop    context.CancelFunc
	slow    slowWaits

	mu       sync.Mutex
	batchers map[topology.CellID]*batcher
}

var _ channel.Standby = (*Sender)(nil)

// NewSender returns a Sender.
func NewSender(d SenderDeps) *Sender {
	s := &Sender{deps: d, fresh: d.Directory.Fresh(), batchers: map[topology.CellID]*batcher{}}
	s.slow = slowWaits{waits: map[*wait]struct{}{}, remote: map[topology.WorkspaceID]remoteOverdue{}, added: make(chan struct{}, 1)}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.metrics = newSenderMetrics(d.Metrics, s)
	return s
}

// Run watches the confirmations that take long, until ctx is done. Later waits fail. It is not ready
// until the partner cells have had a chance to reveal a rollback, and returns checkpoint.ErrReopen if one does.
func (s *Sender) Run(ctx context.Context, ready func()) error {
	defer s.stop()
	bus := s.deps.Bus.Attach(&s.slow)
	defer bus.Close()
	bus.Follow(overdueTopic)
	if err := s.checkPartners(ctx); err != nil {
		return err
	}
	ready()
	s.watchSlowWaits(ctx)
	return nil
}

func (s *Sender) batcher(cell topology.CellID) *batcher {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.batchers[cell]
	if b == nil {
		b = &batcher{partner: &partner{cell: cell, s: s, streams: map[string]*stream{}}}
		s.batchers[cell] = b
	}
	return b
}

func errNotPrimary() error {
	return problem.New(problem.Moved, "this cell is no longer the workspace's primary")
}

// isPrimary reports whether the row serves p, or has paused it for a cutover.
func isPrimary(row directory.Workspace, p topology.Place) bool {
	return row.Place() == p && (row.Open() || row.State == directory.StateFenced && !row.Promoting)
}

// Waits implements channel.Standby. During a directory outage, only the cached row of a workspace
// without a standby counts as fresh.
func (s *Sender) Waits(ctx context.Context, p topology.Place, fresh bool) (bool, error) {
	if !fresh {
		if row, err := s.deps.Directory.Workspace(ctx, p.Workspace); err == nil && row.Open() && row.Place() == p {
			return row.Waits(), nil
		}
	}
	row, err := s.fresh.Workspace(ctx, p.Workspace)
	if row = row.ReplicatedAt(p); err == nil && isPrimary(row, p) && row.Standby.ID != 0 && !row.Waits() {
		row, err = s.deps.Directory.Directory.Workspace(ctx, p.Workspace)
	}
	switch row = row.ReplicatedAt(p); {
	case problem.Is(err, problem.NotFound):
		return false, nil
	case err != nil:
		return false, err
	case row.Place() != p && row.Assigned != 0, row.Rewind != 0: // a commit that began before a failover must not succeed
		return false, errNotPrimary()
	default:
		return isPrimary(row, p) && row.Waits(), nil
	}
}

// Confirm implements channel.Standby.
func (s *Sender) Confirm(ctx context.Context, ch topology.ChannelRef, cs []change.Change) error {
	return s.confirm(ctx, ch.Place, kindChanges, encodeChanges(ch.Channel, cs))
}

// ConfirmAll implements channel.Standby.
func (s *Sender) ConfirmAll(ctx context.Context, p topology.Place, bs []msglog.Batch) error {
	for part := range slices.Chunk(bs, maxItems) {
		payloads := make([][]byte, len(part))
		for i, b := range part {
			payloads[i] = encodeChanges(b.Channel.Channel, b.Changes)
		}
		if err := s.confirm(ctx, p, kindChanges, payloads...); err != nil {
			return err
		}
	}
	return nil
}

// ConfirmDirectory returns once the standby has the directory as of the call, under the same rules
// as Confirm.
func (s *Sender) ConfirmDirectory(ctx context.Context, c directory.Confirmation) error {
	return s.confirm(ctx, c.Place, kindDirectory, []byte{})
}

// Bounds of the delay before an item is sent again.
const (
	minRetryDelay           = 2 * time.Millisecond
	maxRetryDelay           = 100 * time.Millisecond
	maxBackgroundRetryDelay = 2 * time.Second
)

// confirm sends an item for each payload until the wait may end (S1) or ctx is done.
func (s *Sender) confirm(ctx context.Context, p topology.Place, k kind, payloads ...[]byte) (err error) {
	w := &wait{place: p, began: time.Now(), background: k == kindReadState, recheck: make(chan struct{}, 1)}
	label := "failed"
	defer func() {
		s.slow.remove(w)
		s.metrics.observe(w, label)
	}()
	row, err := s.deps.Directory.Workspace(ctx, p.Workspace)
	if err != nil || !isPrimary(row, p) || !row.Waits() {
		row, err = s.deps.Directory.Directory.Workspace(ctx, p.Workspace)
	}
	retry := backoff.New(minRetryDelay, w.maxRetryDelay())
	var succeeded []*attempt
	for {
		switch row = row.ReplicatedAt(p); {
		case problem.Is(err, problem.NotFound), err == nil && !isPrimary(row, p):
			return errNotPrimary()
		case err == nil && !row.Waits(), time.Since(w.began) > overdueAfter && failpoint.Mutant(failpoint.DegradeOnTimeout):
			label = "released"
			return nil
		case err == nil:
			to, pending := unconfirmed(row, succeeded)
			if !pending || len(succeeded) > 0 && failpoint.Mutant(failpoint.OldConfirmation) {
				label = "confirmed"
				return nil
			}
			a := &attempt{kind: k, workspace: row.ID, epoch: row.Epoch, standby: to.ID, payloads: payloads, place: p, done: make(chan result, 1)}
			if s.try(ctx, w, to.Cell, a) {
				succeeded = append(succeeded, a)
				row, err = s.fresh.Workspace(ctx, p.Workspace)
				continue
			}
		}
		if err := retry.Sleep(ctx); err != nil || s.ctx.Err() != nil {
			return problem.Wrap(err, problem.Unknown, "the workspace's standby has not confirmed the change; try again")
		}
		row, err = s.deps.Directory.Directory.Workspace(ctx, p.Workspace)
	}
}

func (w *wait) maxRetryDelay() time.Duration {
	if w.background {
		return maxBackgroundRetryDelay
	}
	return maxRetryDelay
}

// unconfirmed returns a standby that a row waits for, and that has confirmed none of the attempts.
func unconfirmed(row directory.Workspace, succeeded []*attempt) (to cellapi.Standby, pending bool) {
	for i, b := range [...]cellapi.Standby{row.Standby, row.Replacement} {
		has := slices.ContainsFunc(succeeded, func(a *attempt) bool { return a.epoch == row.Epoch && a.standby == b.ID })
		if b.Waits() && !has && (i == 0 || !failpoint.Mutant(failpoint.SkipReplacement)) {
			return b, true
		}
	}
	return to, false
}

// isFor reports whether the row waits for the standby that the attempt addresses.
func (a *attempt) isFor(row directory.Workspace) bool {
	row = row.ReplicatedAt(a.place)
	addressed := row.Standby.ID == a.standby || row.Replacement.ID == a.standby && row.Replacement.Waits()
	return isPrimary(row, a.place) && row.Waits() && row.Epoch == a.epoch && addressed
}

// try makes one attempt, and reports whether the standby confirmed it. It gives up early if the assignment changes.
func (s *Sender) try(ctx context.Context, w *wait, cell topology.CellID, a *attempt) bool {
	if w.attempt != nil { // otherwise rechecks of the previous attempt would keep ending this one
		s.slow.update(w, a, result{outcome: failed})
	}
	s.batcher(cell).enqueue(a)
	slow := time.NewTimer(recheckInterval)
	defer slow.Stop()
	for {
		select {
		case <-slow.C:
			s.slow.update(w, a, result{outcome: failed})
		case <-w.recheck:
			return false
		case <-ctx.Done():
			return false
		case r := <-a.done:
			if r.outcome != confirmed {
				s.slow.update(w, a, r)
			}
			return r.outcome == confirmed
		}
	}
}
