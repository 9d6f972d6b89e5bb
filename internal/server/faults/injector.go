package faults

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/transport/impair"
)

// Machine describes the process that gets a fault.
type Machine struct {
	Host        string // as advertised
	ClusterPort int
	// PublicPorts are the TCP ports for users and for monitoring. Only a Partition affects them.
	PublicPorts []int
	// Shutdown begins to stop the roles. Once they have stopped, the process must call Injector.Restart.
	Shutdown func()
}

// Result is the state of a fault.
type Result struct {
	ID     string
	Active bool
	// Effect says what the fault has done, as in "stalled 12 writes". It is empty if that is nothing.
	Effect string
	Err    error
}

// Injector runs the faults of this process, one at a time.
type Injector struct {
	log  *slog.Logger
	exec func(env ...string) error

	mu     sync.Mutex
	active *injection // nil without a fault
	last   Result
}

// injection is a fault that has not ended.
type injection struct {
	Fault

	rule     impair.Rule
	listener *endListener
	end      context.CancelFunc
	ended    <-chan struct{}
}

// NewInjector returns an injector without a fault. exec must replace the process with a new one that has more environment variables.
func NewInjector(log *slog.Logger, exec func(env ...string) error) *Injector {
	return &Injector{log: log, exec: exec}
}

// Result returns the state of the current fault, or else of the last one.
func (in *Injector) Result() Result {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.active != nil {
		return Result{ID: in.active.ID, Active: true}
	}
	return in.last
}

// Inject begins a fault after StartDelay or, in a dry run, only checks that it can. The fault ends early if lifetime is done.
func (in *Injector) Inject(lifetime context.Context, m Machine, f Fault, dryRun bool) error {
	j := &injection{Fault: f.WithDefaults()}
	if err := j.check(lifetime, m); err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.active != nil {
		return problem.New(problem.Conflict, "it still has the fault %s (%s)", in.active.ID, in.active.Kind)
	}
	var err error
	if j.listener, err = listenForEnd(lifetime, net.JoinHostPort(m.Host, strconv.Itoa(m.ClusterPort+EndPortOffset))); err != nil {
		return err
	}
	if dryRun {
		j.listener.close()
		return nil
	}
	ctx, end := context.WithCancel(lifetime)
	j.end, j.ended, in.active = end, ctx.Done(), j
	j.listener.serve(j.ID, end)
	in.log.Warn("injecting a fault", "fault", j.ID, "kind", j.Kind, "for", j.For)
	go in.run(ctx, m, j)
	return nil
}

// check returns an error unless the machine can inject the fault.
func (j *injection) check(ctx context.Context, m Machine) (err error) {
	const resolveTimeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	switch err = j.Validate(); {
	case err != nil:
	case j.Kind == Pause || j.Kind == StarvedCPU:
		err = checkSuspend()
	case j.Kind.OfNetwork():
		if j.rule, err = m.rule(ctx, j.Fault); err == nil {
			err = impair.Check(j.rule)
		}
	}
	return err
}

func (in *Injector) run(ctx context.Context, m Machine, j *injection) {
	var r Result
	switch ended := sleep.For(ctx, StartDelay) != nil; {
	case ended:
	case j.Kind == Kill:
		r.Err = in.Restart()
	case j.Kind == Terminate:
		m.Shutdown()
		return
	default:
		limited, cancel := context.WithTimeout(ctx, j.For)
		r.Effect, r.Err = j.disturb(limited)
		cancel()
	}
	in.finish(j, r)
}

func (in *Injector) finish(j *injection, r Result) {
	j.end()
	j.listener.close()
	if r.ID = j.ID; r.Err != nil {
		in.log.Error("failed to inject a fault", "fault", j.ID, "err", r.Err)
	} else {
		in.log.Warn("a fault has ended", "fault", j.ID, "effect", r.Effect)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.active, in.last = nil, r
}

// disturb runs a fault that the process survives, until ctx is done. It returns Result.Effect.
func (j *injection) disturb(ctx context.Context) (effect string, err error) {
	var format string
	var count int64
	var once func(context.Context) error
	switch j.Kind {
	case Pause, StarvedCPU:
		format, once = "was suspended for %d ms", func(ctx context.Context) error {
			stopped, err := suspend(ctx)
			count += stopped.Milliseconds()
			return err
		}
		err = j.listener.continueOnConnect()
	case SlowDisk:
		format, once = "stalled %d writes", func(ctx context.Context) error {
			resume := disk.Stall()
			<-ctx.Done()
			count += resume()
			return nil
		}
	default:
		format, once = "dropped packets on %d sockets", func(ctx context.Context) error {
			effects, err := impairNetwork(ctx, j.rule)
			count = max(count, effects)
			return err
		}
		if j.Kind == Delay {
			format = "delayed %d reads and datagrams"
		}
	}
	switch {
	case err != nil:
	case j.Stall != 0 && j.Percent < 100:
		err = stallsOf(j.Fault).each(ctx, once)
	default:
		err = once(ctx)
	}
	if count > 0 {
		effect = fmt.Sprintf(format, count)
	}
	return effect, err
}
