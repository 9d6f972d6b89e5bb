package drill

import (
	"context"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"parley/app/engineset"
	"parley/app/roles"
	"parley/internal/sleep"
)

// engineSets are the sets of engines that the cells store in, in the order of the
// regions; see tools/engines. They must be up, and empty.
var engineSets = [...]string{"cell-1", "cell-2"} //nolint:gochecknoglobals // a constant table

// engines is what a cell's config says of a set's engines.
func (l *layout) engines(ctx context.Context, script, set string) (roles.Engines, error) {
	return engineset.Set{Script: script, Name: set}.Stores(ctx, l.Dir)
}

// outageLength is how long an engine is away in a drill that has it be away for d.
func (w *cluster) outageLength(d time.Duration) time.Duration {
	if w.cfg.Away > 0 {
		return w.cfg.Away
	}
	return w.scaled(d)
}

// consistencyTimeout is how long the target's workers may take to catch up after the last drill.
const (
	consistencyTimeout  = 3 * time.Minute
	consistencyInterval = 5 * time.Second
)

// waitForConsistentStores compares the target's stores after all drills, until they agree: what
// was acked is in the log and, once the workers have caught up, everywhere else, once.
func (w *cluster) waitForConsistentStores(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, consistencyTimeout)
	defer cancel()
	for {
		out, err := w.cli(ctx, "check", "stores", "--config", w.ConfigFile(w.targetCell().processes[0].name))
		if err == nil {
			fmt.Fprintf(w.cfg.Out, "the stores of %s agree:\n%s", w.targetCell().id, out)
			return nil
		}
		if sleep.For(ctx, consistencyInterval) != nil {
			return fmt.Errorf("the stores of %s do not agree: %w: %s", w.targetCell().id, err, out)
		}
	}
}

// controlEngine does something to an engine of the target, or to one of its nodes. Who
// dials one that was killed is refused, as without a wire.
func (w *cluster) controlEngine(ctx context.Context, action, target string) error {
	ctx, cancel := context.WithTimeout(ctx, engineCommandTimeout)
	defer cancel()
	if action == "start" {
		for _, to := range w.proxiesFor(target) {
			if err := to.Accept(); err != nil {
				return err
			}
		}
	}
	cmd := exec.CommandContext(ctx, w.cfg.Engines, action, engineSets[0], target) //nolint:gosec // drills say what to run
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }      // it takes down what it was starting
	cmd.WaitDelay = adminTimeout
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s %s: %w: %s", action, engineSets[0], target, err, out)
	}
	if action == "kill" {
		for _, to := range w.proxiesFor(target) {
			to.Refuse()
		}
	}
	return nil
}
