package checkpoint

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"time"

	"parley/internal/disk"
	"parley/internal/failpoint"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// saveInterval is how often a Witness is saved. That covers a restart of both cells.
const saveInterval = 5 * time.Second

// Witness remembers the checkpoints that partner cells have sent to this process. The zero value is
// ready to use.
type Witness struct {
	mu    sync.Mutex
	cells map[topology.CellID]map[string]*observed // by store
	// unstored holds the latest admitted claims that no commit has written yet. It is nil without a WitnessStore.
	unstored map[topology.CellID]Claim
}

// observed holds the checkpoints of one store.
type observed struct {
	// session changes when a run first appears, so that every other run verifies the checkpoints again.
	session uint32
	Runs    map[int32][]int64 `json:"runs"` // the Sent of the latest claim of each
}

// Report lists the checkpoints that a Witness has admitted from a store.
type Report struct {
	Session     uint32       `json:"session"`
	Checkpoints []Checkpoint `json:"checkpoints,omitempty"`
}

// of returns the checkpoints of a claim's store, and adds its run if that is new. The caller must hold mu.
func (w *Witness) of(cell topology.CellID, c Claim) *observed {
	if w.cells == nil {
		w.cells = map[topology.CellID]map[string]*observed{}
	}
	if w.cells[cell] == nil {
		w.cells[cell] = map[string]*observed{}
	}
	o := w.cells[cell][c.Store]
	if o == nil || o.Runs == nil {
		o = &observed{Runs: map[int32][]int64{}}
		w.cells[cell][c.Store] = o
	}
	if _, known := o.Runs[c.Run]; known && o.session != 0 {
		return o
	} else if !known {
		if len(o.Runs) >= maxRuns {
			delete(o.Runs, slices.MinFunc(slices.Collect(maps.Keys(o.Runs)), func(a, b int32) int { return cmp.Compare(last(o.Runs[a]), last(o.Runs[b])) }))
		}
		o.Runs[c.Run] = nil
	}
	o.session = 1 + rand.Uint32N(math.MaxUint32)
	return o
}

func last(seqs []int64) int64 {
	if len(seqs) == 0 {
		return 0
	}
	return seqs[len(seqs)-1]
}

// Report returns what the claim's run must verify before Admit accepts its claims.
func (w *Witness) Report(cell topology.CellID, c Claim) Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := w.of(cell, c)
	r := Report{Session: o.session}
	for run, sent := range o.Runs {
		if len(sent) > 0 {
			r.Checkpoints = append(r.Checkpoints, Checkpoint{run, last(sent)})
		}
	}
	return r
}

// Admit records the claim of a request, and reports whether the request may proceed (C3).
func (w *Witness) Admit(cell topology.CellID, c Claim) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	o := w.of(cell, c)
	before := last(o.Runs[c.Run])
	admitted := o.session == c.Session && o.record(c)
	if w.unstored != nil && last(o.Runs[c.Run]) > before {
		w.unstored[cell] = c
	}
	return admitted || failpoint.Mutant(failpoint.AnyCheckpoint)
}

// StoreIn adds the checkpoints that a log has stored, and has it store later ones. Call it after Persist is ready.
func (w *Witness) StoreIn(ctx context.Context, log WitnessStore) error {
	stored, err := log.WitnessCommits(ctx, w.takeUnstored)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unstored = map[topology.CellID]Claim{}
	for cell, value := range stored {
		if c, err := ParseClaim(string(value)); err == nil {
			if o := w.of(topology.CellID(cell), c); last(c.Sent) > last(o.Runs[c.Run]) {
				o.Runs[c.Run] = c.Sent
			}
		}
	}
	return err
}

func (w *Witness) takeUnstored() map[string][]byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.unstored) == 0 {
		return nil
	}
	values := make(map[string][]byte, len(w.unstored))
	for cell, c := range w.unstored {
		c.Sent = c.Sent[len(c.Sent)-1:]
		values[string(cell)] = []byte(c.String())
	}
	clear(w.unstored)
	return values
}

// Expect is called before a request to a cell. The result is Admit for the claim in the response, which
// has no session: it is refused if a run has appeared meanwhile, whose predecessor may have sent it.
func (w *Witness) Expect(cell topology.CellID) (admit func(Claim) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	sessions := make(map[string]uint32, len(w.cells[cell]))
	for store, o := range w.cells[cell] {
		sessions[store] = o.session
	}
	return func(c Claim) bool {
		c.Session = sessions[c.Store]
		return w.Admit(cell, c)
	}
}

func (o *observed) record(c Claim) bool {
	switch had := o.Runs[c.Run]; {
	case len(c.Sent) == 0:
		return len(had) == 0
	case follows(c.Sent, last(had)):
		o.Runs[c.Run] = c.Sent
		return true
	default:
		return slices.Contains(had, last(c.Sent)) // a later request has overtaken this one
	}
}

// checksumOf returns the second line of the file. A changed checkpoint would look like a partner's rollback.
func checksumOf(body []byte) []byte { return fmt.Appendf(nil, "%08x", crc32.ChecksumIEEE(body)) }

// Persist loads the witness from a file, calls ready, and keeps the file up to date until ctx is done.
// The file is only additional evidence, so errors are logged.
func (w *Witness) Persist(ctx context.Context, ready func(), path string, log *slog.Logger) {
	saved, err := os.ReadFile(path)
	if err == nil {
		w.mu.Lock()
		if body, sum, summed := bytes.Cut(saved, []byte("\n")); summed && !bytes.Equal(sum, checksumOf(body)) { // earlier releases write none
			err = errors.New("its checksum does not match")
		} else if err = json.Unmarshal(body, &w.cells); err != nil {
			w.cells = nil
		}
		w.mu.Unlock()
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("ignoring the saved checkpoints of partner cells", "file", path, "err", err)
	}
	ready()
	for running := true; running; {
		running = sleep.For(ctx, saveInterval) == nil
		w.mu.Lock()
		content, _ := json.Marshal(w.cells) // cannot fail for this type
		empty := len(w.cells) == 0
		w.mu.Unlock()
		if content = slices.Concat(content, []byte("\n"), checksumOf(content)); empty || bytes.Equal(content, saved) || failpoint.Crashed(ctx) {
			continue
		}
		if err := disk.Replace(path, content, 0o600); err != nil {
			log.Debug("did not save the checkpoints of partner cells", "file", path, "err", err)
		} else {
			saved = content
		}
	}
}
