package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/channel"
	"parley/cell/directory"
	"parley/cell/replica"
	"parley/internal/failpoint"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// keepaliveInterval is well below the sender's silenceTimeout.
	keepaliveInterval = 150 * time.Millisecond
	// flushDelay is how long a result waits for the others of its request. Most end in the same
	// group commit.
	flushDelay = time.Millisecond
)

// serveConfirmations stores the items of a request concurrently, and streams their results. An item
// that must fetch data first therefore delays no other.
func (m *Manager) serveConfirmations(w http.ResponseWriter, r *http.Request) {
	peer, err := requirePeer(r, pki.RoleGateway, pki.RoleCell)
	var items []item
	if err == nil {
		items, err = readItems(w, r)
	}
	if err == nil && len(items) == 0 {
		serveJSON(func(r *http.Request) (report, error) { return m.reportFor(r, peer.Cell) }, peer.Role)(w, r)
		return
	}
	if err == nil {
		err = m.admit(r, peer.Cell)
	}
	if err != nil {
		problem.Write(w, err)
		return
	}
	results := make(chan result, len(items))
	for i, it := range items {
		store := func() { results <- resultOf(i, m.store(r.Context(), peer.Cell, it)) }
		if !m.stores.Go(store) {
			go store() // requests are served until the listener closes, which may be after Run
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	streamResults(w, results, len(items))
}

func readItems(w http.ResponseWriter, r *http.Request) ([]item, error) {
	body := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), maxRequestBytes)+bytes.MinRead))
	if _, err := body.ReadFrom(http.MaxBytesReader(w, r.Body, maxRequestBytes)); err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "failed to read the confirmation request, which may have at most %d bytes", maxRequestBytes)
	}
	return decodeItems(body.Bytes())
}

func resultOf(index int, err error) result {
	switch {
	case err == nil:
		return result{index: index, outcome: confirmed}
	case channel.IsDiverged(err):
		return result{index, ahead, err.Error()}
	case replica.IsDiverged(err):
		return result{index, diverged, err.Error()}
	default:
		return result{index, failed, err.Error()}
	}
}

// streamResults writes n results. It ignores write errors, which mean that the primary has
// disconnected and the request's context is done.
func streamResults(w http.ResponseWriter, results <-chan result, n int) {
	flush := time.NewTimer(keepaliveInterval)
	defer flush.Stop()
	var unsent []byte
	for n > 0 {
		select {
		case r := <-results:
			if n--; n > 0 && len(unsent) == 0 {
				flush.Reset(flushDelay)
			}
			unsent = appendResult(unsent, r)
		case <-flush.C:
			if len(unsent) == 0 {
				unsent = append(unsent, keepalive)
			}
			_, _ = w.Write(unsent)
			_ = http.NewResponseController(w).Flush()
			unsent = unsent[:0]
			flush.Reset(keepaliveInterval)
		}
	}
	_, _ = w.Write(unsent)
}

// accepts reports whether the row is the standby that the item addresses (S2).
func accepts(row directory.Workspace, from topology.CellID, it item) bool {
	return row.IsStandby() && (failpoint.Mutant(failpoint.AnySender) || row.Owner == from && row.Standby.ID == it.standby && row.Epoch == it.epoch)
}

// store returns nil once the standby has durably stored an item. The row may be cached: the
// directory and the channel servers refuse their writes once a promotion has begun.
func (m *Manager) store(ctx context.Context, from topology.CellID, it item) error {
	row, err := m.dir.Workspace(ctx, it.workspace)
	if err != nil || !accepts(row, from, it) || it.kind == kindReadState { // the read state store checks no row
		row, err = m.dir.Fresh().Workspace(ctx, it.workspace)
	}
	switch {
	case err != nil:
		return err
	case row.Open() && failpoint.Mutant(failpoint.KeepsAccepting):
		return nil
	case !accepts(row, from, it):
		return problem.New(problem.Denied, "cell %s does not hold standby %d of cell %q at epoch %d", m.deps.Cell, it.standby, from, it.epoch)
	}
	c := m.copyOf(row)
	switch it.kind {
	case kindDirectory:
		return c.puller.PullFiles(ctx, it.writes)
	case kindChanges:
		return c.storeChanges(ctx, it)
	case kindReadState:
		return m.storeReadState(ctx, c, it)
	default:
		return problem.New(problem.Unsupported, "the primary sent an item of unknown kind %d; upgrade the standby's cell", it.kind)
	}
}

func (c *standbyCopy) storeChanges(ctx context.Context, it item) error {
	ch, cs, err := decodeChanges(it.payload)
	switch {
	case err != nil, failpoint.Mutant(failpoint.LogFirst):
	case slices.ContainsFunc(cs, func(c change.Change) bool { return len(c.Files) > 0 }):
		err = c.puller.PullFiles(ctx, it.writes)
	default: // the content of another user's upload does not delay a post
		err = c.puller.PullDirectory(ctx, it.writes)
	}
	if err != nil {
		return err
	}
	if err = c.puller.Adopt(ctx, ch, cs); replica.IsDiverged(err) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.diverged, c.ahead = true, c.ahead || channel.IsDiverged(err)
	}
	return err
}

func (m *Manager) storeReadState(ctx context.Context, c *standbyCopy, it item) error {
	var state readState
	if err := json.Unmarshal(it.payload, &state); err != nil {
		return problem.Wrap(err, problem.Invalid, "the primary sent malformed read state")
	}
	if err := c.puller.PutMarks(ctx, state.Users); err != nil {
		return err
	}
	if err := c.puller.PutRecords(ctx, state.Records); err != nil || state.Resync == 0 {
		return err
	}
	c.mu.Lock()
	c.request(state.Resync)
	c.mu.Unlock()
	m.startPasses(c)
	if !c.await(ctx, state.Resync) {
		return problem.New(problem.Unavailable, "the standby has not finished comparing read state")
	}
	return nil
}
