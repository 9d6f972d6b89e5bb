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

// A move must end without intervention, even on a busy shared machine. There it may abort, which
// violates no invariant, so short mode retries it.
const (
	moveTimeout     = 5 * time.Minute
	maxMoveAttempts = 5
)

// move moves a workspace and waits for completion. In short mode it retries aborted moves.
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
			return fmt.Errorf("move %d from %s was aborted: %s", m.Number, m.From, m.Why)
		}
	}
}

// moveStatus is the CLI's JSON representation of a move.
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

// moved reports whether the workspace reached the target cell. The source cell may already have
// deleted its copy.
func (m moveStatus) moved() bool { return m.Phase == "moved" || m.Phase == "finished" }

// done reports whether the outcome of the move is final and known to both cells.
func (m moveStatus) done() bool { return m.moved() || m.Phase == "stayed" }

// finalCell returns the cell that hosts the workspace after the move has ended.
func (m moveStatus) finalCell() string {
	if m.moved() {
		return m.To
	}
	return m.From
}

// swarmCell returns the cell that hosts the swarm's workspace.
func (w *cluster) swarmCell(ctx context.Context) (string, error) {
	at, err := w.placements(ctx)
	return at[swarmWorkspace].Cell, err
}

// placement is the control plane's assignment of a workspace to a cell.
type placement struct {
	ID   topology.WorkspaceID `json:"id"`
	Slug string               `json:"slug"`
	Cell string               `json:"cell"`
}

// placements returns the placement of every workspace, by slug.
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

// beginMove starts a move without waiting for it to end. It retries, because the control plane may
// not yet know that a restarted cell is available.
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

// getMove returns the status of a move.
func (w *cluster) getMove(ctx context.Context, number uint64) (m moveStatus, err error) {
	out, err := w.cli(ctx, "migration", "show", strconv.FormatUint(number, 10), "-o", "json")
	if err == nil {
		err = json.Unmarshal(out, &m)
	}
	return m, err
}

// latestMove returns the most recent move of a workspace, ignoring pre-copies.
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

// waitForMove waits until a move has completed or aborted.
func (w *cluster) waitForMove(ctx context.Context, number uint64) (m moveStatus, err error) {
	for began := time.Now(); ; {
		m, err = w.getMove(ctx, number)
		if err == nil && m.done() {
			return m, nil
		}
		if time.Since(began) > moveTimeout {
			return m, errors.Join(fmt.Errorf("timed out after %s waiting for move %d, which is still %s", moveTimeout, number, m.Phase), err)
		}
		_, _ = w.cli(ctx, "migration", "watch", strconv.FormatUint(number, 10)) // the command may exit before the move ends
		if err := sleep.For(ctx, 200*time.Millisecond); err != nil {
			return m, err
		}
	}
}
