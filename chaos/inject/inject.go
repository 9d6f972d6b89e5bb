package inject

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/chaos/canary"
	"parley/chaos/report"
	"parley/chaos/scenario"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/server/faults"
	"parley/internal/sleep"
)

// Injector runs faults. It is safe for concurrent use.
type Injector struct {
	Reverter

	Dir      string   // working directory of commands
	Canaries []string // workspace IDs
	// Planned holds the real workspaces as the dry run saw them. A drain or failover moves no others.
	Planned     []*controlv1.Workspace
	ControlCell string // a move chooses it last
	// AllowOutage permits faults that leave a real workspace without a copy that can serve.
	AllowOutage bool
	// ClosedSockets returns how many sockets of the canaries' users have closed at an edge.
	ClosedSockets func(url string) int
	// Announce reports an event to the operator and the audit log.
	Announce func(text string)

	mu      sync.Mutex
	running []*injection // that have claimed their targets
}

// injection is one run of a fault.
type injection struct {
	*Injector
	Step

	nodes        []Node
	claimed      []Node // as nodes, but guarded by mu
	undos        []int
	earlier      *dataCopy // of a rollback
	machineFault *MachineFault
	note         string
	// evidence is what showed the fault's effect. If it is empty after the injection, observe looks for it.
	evidence string
	observe  func(ctx context.Context) string
}

// Run injects a fault, keeps it for its duration or until ctx is done, and reverts it. It returns an error
// if the injection or the revert failed.
func (in *Injector) Run(ctx context.Context, s Step) (report.Fault, error) {
	j := &injection{Injector: in, Step: s}
	out := report.Fault{Name: s.Name, Action: string(s.Do)}
	limited, cancel := context.WithTimeout(ctx, cmp.Or(s.Timeout, scenario.DefaultTimeout))
	defer cancel()
	err := j.await(limited, j.claim)
	if err == nil {
		defer j.release()
		out.Targets = names(j.nodes)
		in.Announce("injecting " + out.Label())
	}
	if out.Began = time.Now(); err == nil {
		err = j.inject(limited)
	}
	if err == nil {
		j.hold(ctx)
	}
	if err == nil && s.Do.RollsBack() {
		err = j.rollBack(ctx)
	}
	notifies := err == nil && s.Reverting != nil
	if notifies && len(s.BootOrder) == 0 {
		s.Reverting()
	}
	if err != nil && ctx.Err() == nil {
		err = fmt.Errorf("cannot inject fault %s: %w", s, err)
	} else {
		err = nil
	}
	revertErr := in.revertAll(context.WithoutCancel(ctx), j.undos)
	switch {
	case revertErr != nil:
		err = errors.Join(err, fmt.Errorf("cannot revert fault %s: %w", s, revertErr))
	case len(j.undos) > 0:
		in.Announce("reverted " + out.Label())
	}
	if notifies && len(s.BootOrder) > 0 { // until now, the next fault's target may not have been running
		s.Reverting()
	}
	if err == nil && s.Do == scenario.Corrupt {
		if err = j.scrub(ctx); ctx.Err() != nil {
			err = nil
		}
	}
	err = errors.Join(err, j.addMachineOutcome())
	out.Ended, out.Evidence, out.Note = time.Now(), j.evidence, j.note
	if err != nil {
		out.Error = err.Error()
		return out, err
	}
	if j.awaitTargets(ctx); s.Do.Damages() { // it affects users only after the restart
		out.Ended = time.Now()
	}
	return out, nil
}

// await retries until a condition holds or ctx is done. It announces the first obstacle.
func (j *injection) await(ctx context.Context, condition func(context.Context) error) error {
	announced := false
	return canary.Retry(ctx, canary.Recoverable, func() error {
		err := condition(ctx)
		if err != nil && !announced && ctx.Err() == nil {
			announced = true
			j.Announce(fmt.Sprintf("%s is waiting: %v", j.Name, err))
		}
		return err
	})
}

func names(nodes []Node) []string {
	return collect.Map(nodes, Node.String)
}

// empties reports whether the fault moves real workspaces.
func (s Step) empties() bool {
	return s.Do == scenario.Drain || s.Do == scenario.Failover && s.Target != nil
}

// holdsProcess reports whether the fault excludes others from its targets' processes.
func (s Step) holdsProcess() bool {
	return s.Do.Signals() || s.Do.OnMachines() || s.Do == scenario.FillDisk
}

// claim chooses the targets. A process has one fault at a time, and only one fault at a time moves real workspaces.
func (j *injection) claim(ctx context.Context) (err error) {
	if j.nodes, err = j.choose(ctx, j.Step); err != nil {
		return err
	}
	checkOutage, err := j.outageCheck(ctx, j.Step)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	disrupted := slices.Clone(j.nodes)
	for _, other := range j.running {
		if j.empties() && other.empties() {
			return errors.New("another drain or failover has not been reverted yet")
		}
		for _, n := range j.nodes {
			if j.holdsProcess() && other.holdsProcess() && slices.ContainsFunc(other.claimed, n.sharesProcess) {
				return fmt.Errorf("%s is still the target of another fault", n)
			}
		}
		if other.Disrupts() {
			disrupted = append(disrupted, other.claimed...)
		}
	}
	if err := checkOutage(disrupted); err != nil {
		return err
	}
	j.claimed, j.running = j.nodes, append(j.running, j)
	return nil
}

func (j *injection) release() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.running = slices.DeleteFunc(j.running, func(other *injection) bool { return other == j })
}

func (j *injection) inject(ctx context.Context) error {
	switch j.Do {
	case scenario.Move:
		return j.moveCanaries(ctx)
	case scenario.Drain:
		return j.drain(ctx)
	case scenario.Failover:
		return j.failOver(ctx)
	case scenario.TransferLeader:
		return j.transferLeader(ctx)
	case scenario.RunCommand:
		return j.runCommands(ctx)
	case scenario.Rollback, scenario.RollbackMachine:
		return j.takeCopy(ctx)
	case scenario.Corrupt:
		return j.corrupt(ctx)
	case scenario.FillDisk:
		return j.fillDisk(ctx)
	default:
		return j.injectIntoMachines(ctx)
	}
}

// beforeChange records how to revert a change that the caller is about to make.
func (j *injection) beforeChange(u Undo) error {
	u.Timeout = cmp.Or(j.Timeout, scenario.DefaultTimeout)
	id, err := j.Journal.Add(u)
	if err == nil {
		j.undos = append(j.undos, id)
	}
	return err
}

const observeInterval = 500 * time.Millisecond

// hold waits for the fault's duration, and meanwhile looks for evidence at least once.
func (j *injection) hold(ctx context.Context) {
	end := time.Now().Add(j.For)
	if j.machineFault != nil {
		end = end.Add(faults.StartDelay)
		defer func() { j.machineFault.due = ctx.Err() == nil }()
	}
	for j.evidence == "" && j.observe != nil {
		if j.evidence = j.observe(ctx); time.Now().After(end) || sleep.For(ctx, min(observeInterval, time.Until(end))) != nil {
			break
		}
	}
	_ = sleep.For(ctx, time.Until(end)) // an abort ends the fault early
}

// awaitTargets lets the targets recover before the next fault. The drill's recovery phase reports those
// that do not.
func (j *injection) awaitTargets(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(j.Timeout, scenario.DefaultTimeout))
	defer cancel()
	for len(j.nodes) > 0 && ctx.Err() == nil {
		inv, err := Survey(ctx, j.API)
		if err == nil && !slices.ContainsFunc(j.nodes, func(n Node) bool { return !inv.Healthy(n) }) {
			return
		}
		_ = sleep.For(ctx, observeInterval) // the loop checks ctx
	}
}

// Processes returns the processes of a target that the step signals. It refuses those that the runner would
// have to restart but cannot.
func (s Step) Processes(h Host, n Node) ([]Process, error) {
	found, err := h.Find(n)
	for _, p := range found {
		if p.namespace != "" && s.Do.Restarts() && s.Revert == nil {
			return nil, problem.New(problem.Precond, "cannot restart %s, because it runs in another %s namespace; give the fault a revert command that starts it there", n, p.namespace)
		}
	}
	return found, err
}

// signal sends the fault's signal to all processes of its targets at once, except for those that inject it themselves.
func (j *injection) signal(ctx context.Context) error {
	var all []Process
	for i, n := range j.nodes {
		if j.injectsItself(n) || slices.ContainsFunc(j.nodes[:i], n.sharesProcess) {
			continue
		}
		found, err := j.Processes(j.Host, n)
		if err != nil {
			return err
		}
		if err := j.beforeSignal(n, found); err != nil {
			return err
		}
		all = append(all, found...)
	}
	if err := concurrently(all, func(p Process) error { return j.Host.Signal(ctx, p, j.Do) }); err != nil {
		return err
	}
	var seen []string
	for _, p := range all {
		seen = append(seen, p.String()+map[bool]string{true: " was suspended", false: " exited"}[j.Do == scenario.Pause])
	}
	j.evidence = strings.Join(seen, "; ")
	return nil
}

// bootDelay returns how long the restart of a target waits for those that boot before it.
func (j *injection) bootDelay(n Node) time.Duration {
	rank := slices.IndexFunc(j.BootOrder, func(name string) bool { return name == n.Name || name == n.Region })
	if rank < 0 {
		rank = len(j.BootOrder)
	}
	return time.Duration(rank) * j.BootDelay
}

func (j *injection) beforeSignal(n Node, processes []Process) error {
	if j.Revert != nil {
		revert, err := j.Revert.Expand(n.placeholders())
		if err != nil {
			return err
		}
		return j.beforeChange(Undo{Broken: n.String() + " may not be running", Command: revert, Dir: j.Dir, delay: j.bootDelay(n)})
	}
	for _, p := range processes {
		u := Undo{Broken: n.String() + " is not running", Restart: &p, delay: j.bootDelay(n)}
		if j.Do == scenario.Pause {
			u = Undo{Broken: fmt.Sprintf("%s is suspended (%s)", n, p), Resume: &p}
		}
		if err := j.beforeChange(u); err != nil {
			return err
		}
	}
	return nil
}

func concurrently[T any](items []T, do func(T) error) error {
	errs := make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() { errs[i] = do(item) })
	}
	all.Wait()
	return errors.Join(errs...)
}
