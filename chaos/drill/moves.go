package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"parley/internal/sleep"
	"parley/internal/topology"
)

// moveAndBack moves the swarm's workspace while its people type.
func moveAndBack(ctx context.Context, w *cluster) error {
	for range w.rounds(5) {
		for _, r := range []region{w.regions[1], w.regions[0]} {
			if err := w.move(ctx, swarmWorkspace, string(r.cell.id)); err != nil {
				return err
			}
		}
	}
	return nil
}

// drainAndReturn empties the swarm's cell as operators do, and has its workspaces come back.
func drainAndReturn(ctx context.Context, w *cluster) error {
	home := string(w.regions[0].cell.id)
	for try := 1; ; try++ {
		_, err := w.cli(ctx, "cell", "drain", home, "--to-region", string(w.regions[1].id), "--pause-max", "8s")
		if err == nil {
			break
		}
		if !w.cfg.Short || try == maxMoveAttempts || ctx.Err() != nil {
			return err
		}
	}
	if at, err := w.swarmCell(ctx); err != nil || at == home {
		return errors.Join(err, fmt.Errorf("cell %s was drained, and the workspace is in %s", home, at))
	}
	if _, err := w.cli(ctx, "cell", "undrain", home); err != nil {
		return err
	}
	if err := w.move(ctx, noisyWorkspace, home); err != nil {
		return err
	}
	return w.move(ctx, swarmWorkspace, home)
}

// Moves end by themselves, also on a machine that is busy with others' work; there one may also be
// given up, which breaks no promise, and is begun again.
const (
	moveTimeout     = 5 * time.Minute
	maxMoveAttempts = 5
)

// move moves a workspace.
func (w *cluster) move(ctx context.Context, workspace, to string) error {
	for try := 1; ; try++ {
		m, err := w.beginMove(ctx, workspace, to)
		if err == nil {
			m, err = w.waitForMove(ctx, m.Number)
		}
		if err != nil || m.moved() {
			return err
		}
		if !w.cfg.Short || try == maxMoveAttempts {
			return fmt.Errorf("move %d: the workspace stays in %s: %s", m.Number, m.From, m.Why)
		}
	}
}

// moveStatus is a move as the command line tells it.
type moveStatus struct {
	Number uint64 `json:"number,string"`
	From   string `json:"from"`
	To     string `json:"to"`
	Phase  string `json:"phase"`
	Why    string `json:"why"`
	Passes int    `json:"passes"`

	AheadUntil int64 `json:"ahead_until_us,string"`

	// Times in µs; 0 = not yet.
	Begun    int64 `json:"begun_us,string"`
	Switched int64 `json:"switched_us,string"`
	Decided  int64 `json:"decided_us,string"`
	Ended    int64 `json:"ended_us,string"`
}

// moved reports whether the workspace came to the new cell; the old one may have dropped its copy.
func (m moveStatus) moved() bool { return m.Phase == "moved" || m.Phase == "finished" }

// done reports whether it is certain, and known to both cells, where the workspace is.
func (m moveStatus) done() bool { return m.moved() || m.Phase == "stayed" }

// finalCell is the cell of the workspace after a move that is over.
func (m moveStatus) finalCell() string {
	if m.moved() {
		return m.To
	}
	return m.From
}

// swarmCell is the cell of the swarm's workspace.
func (w *cluster) swarmCell(ctx context.Context) (string, error) {
	at, err := w.placements(ctx)
	return at[swarmWorkspace].Cell, err
}

// placement is where the control plane has a workspace.
type placement struct {
	ID   topology.WorkspaceID `json:"id"`
	Slug string               `json:"slug"`
	Cell string               `json:"cell"`
}

// placements is where all workspaces are, by slug.
func (w *cluster) placements(ctx context.Context) (map[string]placement, error) {
	var list struct {
		Workspaces []placement `json:"workspaces"`
	}
	out, err := w.cli(ctx, "workspace", "list", "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &list)
	}
	at := map[string]placement{}
	for _, p := range list.Workspaces {
		at[p.Slug] = p
	}
	return at, err
}

// beginMove begins a move and does not wait for its end. A cell that was killed before has to be
// heard of first.
func (w *cluster) beginMove(ctx context.Context, workspace, to string, flags ...string) (m moveStatus, err error) {
	for began := time.Now(); ; {
		out, err := w.cli(ctx, append([]string{"workspace", "move", workspace, "--to", to, "--detach", "-o", "json"}, flags...)...)
		if err == nil {
			return m, json.Unmarshal(out, &m)
		}
		if time.Since(began) > startTimeout {
			return m, err
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return m, err
		}
	}
}

// getMove is how a move stands.
func (w *cluster) getMove(ctx context.Context, number uint64) (m moveStatus, err error) {
	out, err := w.cli(ctx, "migration", "show", strconv.FormatUint(number, 10), "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &m)
	}
	return m, err
}

// latestMove is the last move of a workspace, but for copies ahead.
func (w *cluster) latestMove(ctx context.Context, workspace string) (m moveStatus, err error) {
	var list struct {
		Migrations []moveStatus `json:"migrations"`
	}
	out, err := w.cli(ctx, "migration", "list", "--workspace", workspace, "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &list)
	}
	for _, move := range list.Migrations {
		if move.AheadUntil == 0 {
			return move, err
		}
	}
	return m, err
}

// waitForMove waits until a move is over, whatever its outcome.
func (w *cluster) waitForMove(ctx context.Context, number uint64) (m moveStatus, err error) {
	for began := time.Now(); ; {
		m, err = w.getMove(ctx, number)
		if err == nil && m.done() {
			return m, nil
		}
		if time.Since(began) > moveTimeout {
			return m, errors.Join(fmt.Errorf("after %s move %d is still %s", moveTimeout, number, m.Phase), err)
		}
		_, _ = w.cli(ctx, "migration", "watch", strconv.FormatUint(number, 10)) // it may end before the move does
		if err := sleep.For(ctx, 200*time.Millisecond); err != nil {
			return m, err
		}
	}
}
