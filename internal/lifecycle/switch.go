package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"parley/internal/failpoint"
	"parley/internal/problem"
)

// State is where a Switch stands.
type State string

// States of a Switch.
const (
	Starting State = "starting"
	Serving  State = "serving"
	Draining State = "draining"
	Stopped  State = "stopped"
)

// Switch is several parts that belong together, such as a gateway with its API
// and its entry in the registry, and can be stopped and started again by name
// while the rest of the role runs on. It is a Part itself.
type Switch struct {
	name         string
	newParts     func() ([]Part, error)
	drainTimeout time.Duration
	log          *slog.Logger
	commands     chan command
	done         chan struct{} // closed when the role has ended

	mu    sync.Mutex
	state State
}

type command struct {
	start, crash bool
	done         chan error // one slot
}

// NewSwitch makes a Switch that is on from the start. parts makes the parts
// anew for each start.
func NewSwitch(name string, drainTimeout time.Duration, log *slog.Logger, parts func() ([]Part, error)) *Switch {
	return &Switch{name: name, newParts: parts, drainTimeout: drainTimeout, log: log, commands: make(chan command), done: make(chan struct{}), state: Starting}
}

// Name is the switch's name.
func (s *Switch) Name() string { return s.name }

// State is where it stands.
func (s *Switch) State() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

func (s *Switch) setState(st State) {
	s.mu.Lock()
	s.state = st
	s.mu.Unlock()
}

// Part is the switch as a part of its role. An end of the role drains it.
func (s *Switch) Part() Part { return Part{Name: s.name, Run: s.run} }

// Stop drains and stops the parts, and waits for it. Stopped ones stay so.
func (s *Switch) Stop(ctx context.Context) error { return s.submit(ctx, command{}) }

// Start starts the parts anew, and waits until they are ready.
func (s *Switch) Start(ctx context.Context) error { return s.submit(ctx, command{start: true}) }

// Crash lets the parts fall dead; Unsupported in builds that can't.
func (s *Switch) Crash(ctx context.Context) error {
	if !failpoint.Enabled {
		return problem.New(problem.Unsupported, "this build can't be broken: build with -tags failpoints")
	}
	return s.submit(ctx, command{crash: true})
}

func (s *Switch) submit(ctx context.Context, cmd command) error {
	cmd.done = make(chan error, 1)
	select {
	case s.commands <- cmd:
	case <-s.done:
		return problem.New(problem.Unavailable, "%s has ended with its role", s.name)
	case <-ctx.Done():
		return problem.Wrap(ctx.Err(), problem.Unavailable, "%s does not take orders now", s.name)
	}
	select {
	case err := <-cmd.done:
		return err
	case <-ctx.Done():
		return problem.Wrap(ctx.Err(), problem.Unknown, "%s has not done it yet", s.name)
	}
}

// run follows orders until ctx ends.
func (s *Switch) run(ctx context.Context, ready func()) error {
	defer close(s.done)
	defer s.setState(Stopped)
	inst, err := s.launch(ctx)
	if err == nil {
		err = inst.waitReady(ctx)
	}
	if err != nil {
		return err
	}
	s.setState(Serving)
	ready()
	for {
		var ended chan error
		if inst != nil {
			ended = inst.done
		}
		select {
		case err := <-ended:
			return earlyExitError(err)
		case <-ctx.Done():
			if inst == nil {
				return nil
			}
			inst.cancel(context.Cause(ctx))
			return <-inst.done
		case cmd := <-s.commands:
			inst, err = s.execute(ctx, inst, cmd)
			cmd.done <- err
		}
	}
}

// execute carries an order out and returns what runs then.
func (s *Switch) execute(ctx context.Context, current *instance, cmd command) (*instance, error) {
	switch {
	case cmd.start && current != nil:
		return current, nil
	case cmd.start:
		s.setState(Starting)
		inst, err := s.launch(ctx)
		if err == nil {
			err = inst.waitReady(ctx)
		}
		if err != nil {
			s.setState(Stopped)
			return nil, err
		}
		s.setState(Serving)
		return inst, nil
	case current == nil:
		return nil, nil
	}
	s.setState(Draining)
	var cause error
	if cmd.crash {
		cause = failpoint.ErrCrash
	}
	current.cancel(cause)
	err := <-current.done
	s.setState(Stopped)
	if cmd.crash {
		err = nil // the dead do not complain
	}
	return nil, err
}

// instance is one time that the parts are on.
type instance struct {
	cancel context.CancelCauseFunc
	ready  chan struct{}
	done   chan error // one slot
}

func (s *Switch) launch(ctx context.Context) (*instance, error) {
	parts, err := s.newParts()
	if err != nil {
		return nil, err
	}
	runCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	inst := &instance{cancel: cancel, ready: make(chan struct{}), done: make(chan error, 1)}
	go func() {
		inst.done <- Run(runCtx, func() { close(inst.ready) }, s.drainTimeout, s.log, parts...)
	}()
	return inst, nil
}

func (inst *instance) waitReady(ctx context.Context) error {
	select {
	case <-inst.ready:
		return nil
	case err := <-inst.done:
		return earlyExitError(err)
	case <-ctx.Done():
		inst.cancel(context.Cause(ctx))
		return errors.Join(ctx.Err(), <-inst.done)
	}
}

func earlyExitError(err error) error {
	if err == nil {
		return problem.New(problem.Internal, "ended by itself")
	}
	return err
}
