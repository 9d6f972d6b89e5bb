package roles

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"parley/internal/backoff"
	"parley/internal/problem"
)

const (
	// optionalCheckWait is how long an unresponsive optional engine delays the start.
	optionalCheckWait = 3 * time.Second
	// optionalSetupWait is how long the start waits for the setup of one that has passed its checks.
	optionalSetupWait = 10 * time.Second
	// setupTimeout limits one attempt to create topics or templates.
	setupTimeout = time.Minute
	// retryLogInterval is the minimum time between log lines about an engine that stays unavailable.
	retryLogInterval = time.Minute
)

// lazyDriver is a driver that is usable before it has connected. The contract:
//
//  1. Until Start succeeds, its stores behave as in an outage and send nothing to the database.
//  2. Ready checks the database and changes nothing.
//  3. Start sets the database up. It follows a successful Ready, and both are retried after an error.
type lazyDriver interface {
	Ready(ctx context.Context) error
	Start(ctx context.Context) error
}

// optionalEngine is a database that chat does not need: Kafka, Redis or Elasticsearch. A process starts
// without it, and connects in the background.
type optionalEngine struct {
	name   string
	driver lazyDriver
	after  *optionalEngine // if that engine is available, it is set up first; may be nil

	mu      sync.Mutex
	state   engineState
	err     error         // result of the last attempt
	changed chan struct{} // closed and replaced when the state is set
}

type engineState int

const (
	engineChecking engineState = iota // the first check has not finished
	engineSettingUp
	engineFailed // it is being retried
	engineStarted
)

func newOptionalEngine(name string, driver lazyDriver, after *optionalEngine) *optionalEngine {
	return &optionalEngine{name: name, driver: driver, after: after, changed: make(chan struct{})}
}

// connect retries until the driver has started or ctx is done. It also retries a misconfigured engine,
// because the process may be serving by then.
func (e *optionalEngine) connect(ctx context.Context, allowSetup <-chan struct{}, log *slog.Logger) {
	delays := backoff.New(startBackoffMin, startBackoffMax)
	var loggedAt time.Time
	var loggedKind problem.Kind
	for {
		err := withSection("stores."+e.name, e.attempt(ctx, allowSetup))
		if ctx.Err() != nil {
			return
		}
		if err == nil {
			log.Info("connected to database", "engine", e.name)
			e.set(engineStarted, nil)
			return
		}
		if kind := problem.KindOf(err); kind != loggedKind || time.Since(loggedAt) >= retryLogInterval {
			log.Warn("cannot use database; retrying in the background", "engine", e.name, "err", err)
			loggedAt, loggedKind = time.Now(), kind
		}
		e.set(engineFailed, err)
		if delays.Sleep(ctx) != nil {
			return
		}
	}
}

func (e *optionalEngine) attempt(ctx context.Context, allowSetup <-chan struct{}) error {
	checkCtx, cancel := context.WithTimeout(ctx, engineCheckTimeout)
	defer cancel()
	if err := e.driver.Ready(checkCtx); err != nil {
		return err
	}
	e.set(engineSettingUp, nil)
	select {
	case <-allowSetup:
	case <-ctx.Done():
		return ctx.Err()
	}
	if e.after != nil {
		e.after.waitWhile(ctx, time.Now().Add(optionalSetupWait), engineSettingUp)
	}
	ctx, cancel = context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	return e.driver.Start(ctx)
}

func (e *optionalEngine) set(state engineState, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.changed)
	e.state, e.err, e.changed = state, err, make(chan struct{})
}

// status returns nil if the driver has started, and otherwise the reason.
func (e *optionalEngine) status() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.state == engineStarted || e.err != nil {
		return e.err
	}
	return problem.New(problem.Unavailable, "stores.%s: the database has not responded yet", e.name)
}

// waitWhile blocks while the engine is in one of the states, until the deadline passes or ctx is done.
func (e *optionalEngine) waitWhile(ctx context.Context, deadline time.Time, states ...engineState) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for {
		e.mu.Lock()
		state, changed := e.state, e.changed
		e.mu.Unlock()
		if !slices.Contains(states, state) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// awaitStart waits until the driver has started or the deadline passes, and returns its status.
func (e *optionalEngine) awaitStart(ctx context.Context, deadline time.Time) error {
	e.waitWhile(ctx, deadline, engineChecking, engineSettingUp, engineFailed)
	return e.status()
}

// optionalEngines lists the optional engines that a cell is configured with.
type optionalEngines []*optionalEngine

// find returns the engine with the given name, or nil.
func (es optionalEngines) find(name string) *optionalEngine {
	if i := slices.IndexFunc(es, func(e *optionalEngine) bool { return e.name == name }); i >= 0 {
		return es[i]
	}
	return nil
}

// connect checks the engines in the background, and sets them up once allowSetup is closed. The caller
// must call stop before it closes the drivers.
func (es optionalEngines) connect(ctx context.Context, allowSetup <-chan struct{}, log *slog.Logger) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	for _, e := range es {
		all.Go(func() { e.connect(ctx, allowSetup, log) })
	}
	return func() error { cancel(); all.Wait(); return nil }
}

// awaitChecks waits for each engine's first check. It fails if one is misconfigured.
func (es optionalEngines) awaitChecks(ctx context.Context, deadline time.Time) error {
	return es.awaitStep(ctx, deadline, engineChecking)
}

// awaitSetup waits for the setup of the engines that have passed their checks. It fails if one is
// misconfigured.
func (es optionalEngines) awaitSetup(ctx context.Context) error {
	return es.awaitStep(ctx, time.Now().Add(optionalSetupWait), engineSettingUp)
}

func (es optionalEngines) awaitStep(ctx context.Context, deadline time.Time, step engineState) error {
	var errs []error
	for _, e := range es {
		e.waitWhile(ctx, deadline, step)
		if err := e.status(); err != nil && slices.ContainsFunc(joined(err), isPermanent) {
			errs = append(errs, restartable(err))
		}
	}
	return errors.Join(append(errs, ctx.Err())...)
}

// awaitAll waits until all drivers have started, for callers that need every store.
func (es optionalEngines) awaitAll(ctx context.Context, timeout time.Duration) (err error) {
	deadline := time.Now().Add(timeout)
	for _, e := range es {
		err = errors.Join(err, e.awaitStart(ctx, deadline))
	}
	return err
}

func (es optionalEngines) logMissing(log *slog.Logger) {
	for _, e := range es {
		if err := e.status(); err != nil {
			log.Warn("starting without a database that chat does not need", "engine", e.name, "err", err)
		}
	}
}
