package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"parley/chaos/fault"
	"parley/internal/sleep"
)

// moveFault is a fault that can be injected during a move.
type moveFault struct {
	name string
	do   func(ctx context.Context, w *cluster, from, to cell) error
}

// cellHangDuration exceeds the cutover timeout, and partitionDuration exceeds the idle timeout of
// an edge-to-gateway link.
const (
	cellHangDuration  = 6 * time.Second
	partitionDuration = 3 * time.Second
)

func moveFaults() []moveFault {
	kill := func(names func(from, to cell) []string) func(context.Context, *cluster, cell, cell) error {
		return func(ctx context.Context, w *cluster, from, to cell) error {
			return w.killAndRestart(ctx, time.Second, names(from, to)...)
		}
	}
	return []moveFault{
		{"source cell killed", kill(func(from, _ cell) []string { return from.names() })},
		{"target cell killed", kill(func(_, to cell) []string { return to.names() })},
		{"Raft leader killed", func(ctx context.Context, w *cluster, _, _ cell) error {
			leader, err := w.leader(ctx)
			return errors.Join(err, w.killAndRestart(ctx, time.Second, leader))
		}},
		{"edge killed", kill(func(cell, cell) []string { return []string{targetEdge} })},
		{"source cell hangs", func(ctx context.Context, w *cluster, from, _ cell) error {
			return w.pauseProcess(ctx, from.names()[0], cellHangDuration)
		}},
		{"target cell hangs", func(ctx context.Context, w *cluster, _, to cell) error {
			return w.pauseProcess(ctx, to.names()[0], cellHangDuration)
		}},
		{"source cell partitioned", func(ctx context.Context, w *cluster, from, _ cell) error { return w.partition(ctx, from) }},
		{"target cell partitioned", func(ctx context.Context, w *cluster, _, to cell) error { return w.partition(ctx, to) }},
	}
}

// partition drops all traffic to and from a cell's gateways for partitionDuration.
func (w *cluster) partition(ctx context.Context, c cell) error {
	for _, g := range c.gateways {
		w.relays[g.id].Set(fault.Both, fault.Conditions{Cut: true})
	}
	err := sleep.For(ctx, partitionDuration)
	for _, g := range c.gateways {
		w.relays[g.id].Set(fault.Both, fault.Conditions{})
	}
	return err
}

// phaseAt returns the phase that the move was in at time t.
func (m moveStatus) phaseAt(t time.Time) string {
	at := t.UnixMicro()
	switch {
	case at < m.Begun:
		return "before"
	case m.Switched == 0 || at < m.Switched:
		return "copying"
	case at < m.Decided:
		return "switching"
	case at < m.Ended:
		return "committed"
	default:
		return "after"
	}
}

// faultTable counts move outcomes by fault and by the phase in which the fault was injected.
type faultTable struct {
	counts map[string]map[string]outcomes // by fault name, then phase
}

type outcomes struct{ moved, aborted int }

// totalLabel labels the row and the column of totals.
const totalLabel = "total"

// record counts a move. at is the time of the fault, or zero if none was injected.
func (t *faultTable) record(name string, m moveStatus, at time.Time) {
	phases := []string{totalLabel}
	if !at.IsZero() {
		phases = append(phases, m.phaseAt(at))
	}
	if t.counts == nil {
		t.counts = map[string]map[string]outcomes{}
	}
	for _, row := range []string{name, totalLabel} {
		if t.counts[row] == nil {
			t.counts[row] = map[string]outcomes{}
		}
		for _, p := range phases {
			n := t.counts[row][p]
			if m.moved() {
				n.moved++
			} else {
				n.aborted++
			}
			t.counts[row][p] = n
		}
	}
}

// write prints the number of completed and aborted moves for each fault and phase.
func (t *faultTable) write(out io.Writer) error {
	var names []string
	for name := range t.counts {
		if name != totalLabel {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	phases := []string{"before", "copying", "switching", "committed", "after", totalLabel}
	tw := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(tw, "\n  moves completed/aborted, by fault and phase")
	for _, p := range phases {
		fmt.Fprintf(tw, "\t%s", p)
	}
	for _, name := range append(names, totalLabel) {
		fmt.Fprintf(tw, "\n  %s", name)
		for _, p := range phases {
			fmt.Fprintf(tw, "\t%d/%d", t.counts[name][p].moved, t.counts[name][p].aborted)
		}
	}
	fmt.Fprint(tw, "\n  ")
	return tw.Flush()
}
