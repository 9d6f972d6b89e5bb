package leader

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

const (
	// restorePoll is how often the leader checks leases and repeats commands while a restore is open.
	restorePoll = 100 * time.Millisecond
	// RestoreRequestTimeout exceeds the cell's own timeout, so that the cell's error arrives.
	RestoreRequestTimeout = 15 * time.Second
)

// Restores holds the leader's part of the restores from backups. It is empty in any other node.
type Restores struct {
	mu        sync.Mutex
	web       *http.Client
	renewed   map[uint64]time.Time // by restore: its client's latest request, or when this leader first saw it
	busy      map[uint64]bool      // a step of the restore is running
	preferred map[string]topology.GatewayID
}

// runRestores aborts abandoned and superseded restores and delivers their outcomes to the cells, until ctx is done.
func (l *Leader) runRestores(ctx context.Context) {
	requests := link.NewRequests(l.n.Deps.Identity.Client(pki.RoleGateway), l.n.Deps.Net)
	defer func() { _ = requests.Close() }() // the clients retry requests that are in flight
	l.Restores.reset(&http.Client{Transport: requests})
	defer l.Restores.reset(nil)
	var steps sync.WaitGroup
	defer steps.Wait()
	steps.Go(func() { l.sweepReplaced(ctx) })
	steps.Go(func() { l.reapplyRetained(ctx) })
	for ctx.Err() == nil {
		changed := l.n.FSM.NextChange()
		var poll <-chan time.Time
		for _, r := range l.openRestores() {
			if poll == nil {
				poll = time.After(restorePoll)
			}
			if l.Restores.startIfDue(r, l.Superseded(r) != "") {
				steps.Go(func() { l.stepRestore(ctx, r) })
			}
		}
		select {
		case <-changed:
		case <-poll:
		case <-ctx.Done():
		}
	}
}

func (l *Leader) openRestores() (open []state.WorkspaceRestore) {
	l.n.FSM.Read(func(s *state.State) {
		for _, r := range s.Restores {
			if r.Ended == 0 && !s.Reconciling() {
				open = append(open, r)
			}
		}
	})
	return open
}

// Superseded calls state.State.Superseded.
func (l *Leader) Superseded(r state.WorkspaceRestore) (why string) {
	l.n.FSM.Read(func(s *state.State) { why = s.Superseded(r) })
	return why
}

func (t *Restores) reset(web *http.Client) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.web, t.renewed, t.busy, t.preferred = web, map[uint64]time.Time{}, map[uint64]bool{}, map[string]topology.GatewayID{}
}

// Renew extends the lease of a restore.
func (t *Restores) Renew(number uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.web != nil {
		t.renewed[number] = time.Now()
	}
}

// startIfDue reports whether the caller must run a step of r, and then call done.
func (t *Restores) startIfDue(r state.WorkspaceRestore, superseded bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.renewed[r.Number].IsZero() {
		t.renewed[r.Number] = time.Now()
	}
	if t.busy[r.Number] || r.Phase == state.RestoreCopying && !superseded && time.Since(t.renewed[r.Number]).Microseconds() < r.Lease {
		return false
	}
	t.busy[r.Number] = true
	return true
}

func (t *Restores) done(number uint64, ended bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.busy, number)
	if ended {
		delete(t.renewed, number)
	}
}

// stepRestore aborts a restore that is superseded or whose lease has expired, or makes one attempt to end a decided one.
func (l *Leader) stepRestore(ctx context.Context, r state.WorkspaceRestore) {
	step, ended := state.RestoreStep{ID: r.ID, Number: r.Number}, false
	defer func() { l.Restores.done(r.Number, ended) }()
	var err error
	if r.Phase == state.RestoreCopying {
		step.Why = cmp.Or(l.Superseded(r), fmt.Sprintf("its client sent no request for %s", time.Duration(r.Lease)*time.Microsecond))
		if _, _, err = l.n.Propose(state.AbortWorkspaceRestore, node.CallerInfo{Actor: r.Actor}, step); err == nil {
			l.n.Log.Warn("aborted a restore", "workspace", r.ID, "restore", r.Number, "cell", r.Cell, "why", step.Why)
		}
	} else if ended, err = l.deliverOutcome(ctx, r); ended {
		if _, _, err = l.n.Propose(state.EndWorkspaceRestore, node.CallerInfo{}, step); err == nil {
			l.n.Metrics.Restores.WithLabelValues(r.Phase).Inc()
		}
	}
	if err != nil && ctx.Err() == nil {
		l.n.Log.Info("failed to end a restore; retrying", "workspace", r.ID, "restore", r.Number, "cell", r.Cell, "err", err)
		select {
		case <-time.After(node.RetryDelay):
		case <-ctx.Done():
		}
	}
}

// deliverOutcome sends the finish or the abort to the cell, and reports whether the restore has ended.
func (l *Leader) deliverOutcome(ctx context.Context, r state.WorkspaceRestore) (ended bool, err error) {
	var cellExists, current, opening bool
	l.n.FSM.Read(func(s *state.State) {
		w, _ := s.LiveWorkspace(r.ID)
		_, cellExists = s.Cells[r.Cell]
		current, opening = w.Cell == r.Cell && w.Generation == r.Number, s.Replication[r.ID].Opening()
	})
	// A finished restore that was superseded before its promotion is undone too. Otherwise its row
	// would refuse every later assignment.
	step := cellapi.RestoreAbort
	switch {
	case !cellExists:
		return true, nil
	case current && opening:
		return false, nil
	case current:
		step = cellapi.RestoreFinish
	}
	res, err := l.OrderRestore(ctx, r.Cell, r.ID, RestoreOrder(r, step))
	return res.Done, err
}

// RestoreOrder returns the order for a step of restore r.
func RestoreOrder(r state.WorkspaceRestore, step string) cellapi.RestoreOrder {
	o := cellapi.RestoreOrder{Step: step, Number: topology.Move(r.Number), Epoch: topology.Epoch(r.PriorEpoch), Slug: r.Slug, Name: r.Name}
	if r.InPlace() {
		o.Keep = topology.Generation(r.Replaced.Generation)
	} else {
		o.Owner = topology.CellID(r.Replaced.Cell)
	}
	return o
}

// OrderRestore sends a command to a cell.
func (l *Leader) OrderRestore(ctx context.Context, cell, workspace string, o cellapi.RestoreOrder) (out cellapi.RestoreState, err error) {
	body, err := json.Marshal(o)
	if err != nil {
		return out, err
	}
	if body, err = l.SendToCell(ctx, cell, RestoreCall{http.MethodPut, cellapi.PathRestore(topology.WorkspaceID(workspace)), body, CommandTimeout}); err != nil {
		return out, err
	}
	return out, json.Unmarshal(body, &out)
}

// RestoreCall is an idempotent request to a cell.
type RestoreCall struct {
	Method, Path string
	Body         []byte
	Timeout      time.Duration // per gateway
}

// SendToCell tries the cell's gateways in turn, starting with the one that responded last.
func (l *Leader) SendToCell(ctx context.Context, cell string, call RestoreCall) (response []byte, err error) {
	t := &l.Restores
	t.mu.Lock()
	web, preferred := t.web, t.preferred[cell]
	t.mu.Unlock()
	if web == nil {
		return nil, problem.New(problem.Unavailable, "this node is not the leader yet; try again")
	}
	_, gateways, _, _ := l.LiveEndpoints()
	all, first := gateways[topology.CellID(cell)], 0
	for i, g := range all {
		if g.ID == preferred {
			first = i
		}
	}
	err = problem.New(problem.Unavailable, "cell %s has no registered gateway", cell)
	for i := range all {
		g := all[(first+i)%len(all)]
		t.mu.Lock()
		t.preferred[cell] = g.ID // also after a failure, in case ctx ends before the next gateway responds
		t.mu.Unlock()
		if response, err = call.send(ctx, web, g); !problem.Is(err, problem.Unavailable) || ctx.Err() != nil {
			break
		}
	}
	return response, err
}

func (c RestoreCall) send(ctx context.Context, web *http.Client, g regions.Gateway) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, c.Method, "https://"+g.APIAddr+c.Path, bytes.NewReader(c.Body))
	if err != nil {
		return nil, err
	}
	res, err := web.Do(q)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "gateway %s did not respond", g.ID)
	}
	defer func() { _ = res.Body.Close() }() // a close error is harmless after reading
	text, err := io.ReadAll(io.LimitReader(res.Body, maxCommandResponseBytes))
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "the response of gateway %s was interrupted", g.ID)
	}
	if err := VerifyResponder(res, g.Cell); err != nil || res.StatusCode == http.StatusOK {
		return text, err
	}
	var d problem.Document
	switch {
	case json.Unmarshal(text, &d) != nil || d.Kind == "":
		return nil, problem.New(problem.Unavailable, "gateway %s returned %s", g.ID, res.Status)
	case c.Method == http.MethodPut && (d.Kind == problem.NotFound || d.Kind == problem.Method):
		return nil, problem.New(problem.Unsupported, "gateway %s runs a release that cannot restore backups; upgrade it first", g.ID)
	default:
		return nil, problem.New(d.Kind, "cell %s: %s", g.Cell, d.Detail)
	}
}

// EncodeSettings returns a workspace's settings as a backup stores them. Cells and the CLI do not interpret them.
func (l *Leader) EncodeSettings(workspace string) json.RawMessage {
	var settings state.Settings
	l.n.FSM.Read(func(s *state.State) { settings = s.SettingsOf(workspace) })
	encoded, _ := json.Marshal(settings) // cannot fail, because the limits are finite
	return encoded
}
