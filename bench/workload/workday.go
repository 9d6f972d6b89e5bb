package workload

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/bench/archive"
	"parley/bench/internal/workday"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
	"parley/internal/testkit/testcluster"
)

// Workday measures a company's working day, in which users mostly read.
type Workday struct {
	Users, Sockets, Messages int
	Machines                 int     // 1 or 3
	Load                     float64 // multiple of the day's rates; heartbeats do not change with it
	Search                   bool    // find the highest multiple that passes, starting at Load
	Event                    string  // one of workday.Events; "" = none
	Workspaces               int     // that share the users; 0 = 1
	// Target, Leader and Seed apply to a gray failure. Each further run adds 1 to Seed.
	Target string // primary or standby; "" = primary
	Leader bool   // whether the target is also the Raft leader
	Seed   uint64
	// Cluster, if not nil, receives the load instead of servers that the workload starts.
	Cluster *RunningCluster
	// BeforeEvent, if not 0, is how long a run measures before its event. The first row then has a timeline.
	BeforeEvent time.Duration
	// RunTimeout, if not 0, limits each run. A run that fails is then listed in the first row, and the others continue.
	RunTimeout time.Duration
}

// RunningCluster is a workspace in an operator's cluster.
type RunningCluster struct {
	Workspace string
	Edges     []string // URLs
	TLS       *tls.Config
	// Flags and Env give parley commands an operator's access.
	Flags, Env []string
}

// WorkdaySize returns the workload at its full size.
func WorkdaySize() Workday {
	return Workday{Users: 50_000, Sockets: 10_000, Messages: 1_000_000, Machines: 1, Load: 1}
}

const (
	minWorkdayLoad, maxWorkdayLoad = 0.02, 1000
	// bisections is the number of trials between a multiple that passed and one that failed. Each takes the
	// square root of their ratio, which starts at 2.
	bisections = 2
)

func (w Workday) population() workday.Population {
	return workday.Population{Users: w.Users, Sockets: w.Sockets, Messages: w.Messages, Workspaces: w.Workspaces}
}

func (w Workday) seeds() bool { return workday.Event(w.Event) == workday.Seeding }

func (w Workday) stalls() bool { return workday.Event(w.Event).IsGray() }

func (w Workday) drains() bool { return workday.Event(w.Event) == workday.ZoneDrain }

func (w Workday) target() workday.Target { return cmp.Or(workday.Target(w.Target), workday.Primary) }

func (w Workday) validate(e *Env) error {
	switch {
	case w.Machines != 1 && w.Machines != 3:
		return problem.Field("machines", "must be 1 or 3")
	case !(w.Load >= minWorkdayLoad && w.Load <= maxWorkdayLoad):
		return problem.Field("load", "must be 0.02 to 1,000")
	case w.Event != "" && !slices.Contains(workday.Events(), workday.Event(w.Event)):
		return problem.Field("event", "must be machine-loss, hang, move, restart, reboot, scrub, seeding, slow-disk, starved-cpu or zone-drain")
	case w.seeds() && (w.Machines != 1 || w.Search || w.Cluster != nil):
		return problem.Field("event", "seeding adds machines to one, so it excludes --machines, --search and --workspace")
	case w.Event != "" && !w.seeds() && (w.Machines != 3 || w.Search):
		return problem.Field("event", "needs --machines 3, and excludes --search")
	case w.Cluster != nil && (w.Machines != 1 || e.Before != "" || e.Profile > 0):
		return problem.Field("workspace", "excludes --machines, --compare-with and --profile, which need servers that the benchmark starts")
	case w.Cluster != nil && len(w.Cluster.Edges) == 0:
		return problem.Field("edge", "is required with --workspace; give the URL of each edge that should get sockets")
	}
	return cmp.Or(w.population().Validate(), w.validateStalls(e))
}

// minStallPeriod leaves time to see that posts stay fast after a recovery within its target.
const minStallPeriod = 25 * time.Second

// validateStalls checks the options of gray failures, and that this host can cause the event.
func (w Workday) validateStalls(e *Env) error {
	switch {
	case w.Workspaces > 1 && (w.Cluster != nil || w.Event != "" && !w.stalls() && !w.drains()):
		return problem.Field("workspaces", "excludes --workspace, and all events but slow-disk, starved-cpu and zone-drain")
	case !w.stalls() && w.Target != "":
		return problem.Field("target", "needs --event slow-disk or starved-cpu")
	case !w.stalls() && w.Leader:
		return problem.Field("leader", "needs --event slow-disk or starved-cpu")
	case w.target() != workday.Primary && w.target() != workday.Standby:
		return problem.Field("target", "must be primary or standby")
	case w.stalls() && e.For < minStallPeriod:
		return problem.Field("duration", "must be at least %s, because the fault lasts that long", minStallPeriod)
	case workday.Event(w.Event) == workday.SlowDisk:
		return testcluster.CheckDisks()
	}
	return nil
}

// workdayRun holds the measurements of one run.
type workdayRun struct {
	workday.Result

	load                        float64
	serverCores, generatorCores float64
	generatorAfterFault         float64       // cores, in the faultWindow
	peakRSS                     int64         // of one server process
	seeding, idleSeeding        time.Duration // beside the load, and without it
	recovery                    time.Duration // of a reboot, or the length of a scrub
	plainDelivery               time.Duration // p99 without a scrub
	eventBegan, eventEnded      time.Time
	stalled                     workday.Stalled
	drained                     workday.Drained
	engines                     engineUsage
}

// workdayRunner runs a Workday.
type workdayRunner struct {
	Workday

	env      *Env
	company  workday.Company
	prepared *workday.Prepared // nil for an operator's cluster
	texts    []string
	seed     uint64 // of the current round
}

// Run measures this build and, in alternating runs, Env.Before.
func (w Workday) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	if err := w.validate(e); err != nil {
		return nil, err
	}
	r := &workdayRunner{Workday: w, env: e}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	if r.prepared != nil {
		defer func() { err = errors.Join(err, r.prepared.Close()) }()
	}
	trials, failed, err := r.alternate(ctx)
	if err != nil {
		return nil, err
	}
	rows := r.rows(trials)
	rows[0].FailedRuns, rows[0].Aborted = failed, len(failed) > 0
	rows[0].Profile, err = r.profile(ctx)
	return rows, err
}

// alternate returns the trials by build and round, and the errors of the rounds that failed.
func (r *workdayRunner) alternate(ctx context.Context) (trials [2][][]workdayRun, failed []string, _ error) {
	for n := range r.env.Runs {
		r.seed = r.Seed + uint64(n)
		for i, binary := range r.env.builds() {
			switch runs, err := r.round(ctx, binary); {
			case err == nil:
				trials[i] = append(trials[i], runs)
			case r.RunTimeout == 0 || ctx.Err() != nil:
				return trials, nil, err
			default:
				failed = append(failed, fmt.Sprintf("run %d failed: %v", n+1, err))
			}
		}
	}
	if len(trials[0]) == 0 {
		return trials, nil, problem.New(problem.Unavailable, "%s", strings.Join(failed, "; "))
	}
	return trials, failed, nil
}

func (r *workdayRunner) prepare(ctx context.Context) (err error) {
	e := r.env
	if r.texts = archive.GenerateTexts(); e.Texts != "" {
		if r.texts, err = archive.ReadTexts(e.Texts); err != nil {
			return err
		}
	}
	if c := r.Cluster; c != nil {
		cli := testcluster.CLI{Binary: e.Parley, Flags: c.Flags, Env: c.Env}
		edge := client.Config{URL: c.Edges[0], TLS: c.TLS, PlainHTTP: true} // the command that issues the tokens checks the URL
		r.company, err = workday.Populate(ctx, cli, edge, c.Workspace, r.population(), e.Say)
		return err
	}
	dir, err := e.preparedDir()
	if err != nil {
		return err
	}
	r.prepared, err = workday.Prepare(ctx, workday.PrepareConfig{
		Population: r.population(), Binary: cmp.Or(e.Before, e.Parley), Dir: dir, Machines: r.Machines, Say: e.Say,
		FreezableDisks: workday.Event(r.Event) == workday.SlowDisk, Zones: r.drains(),
	})
	if err == nil {
		r.company = r.prepared.Company
	}
	return err
}

// round runs a build once, or searches for its highest passing multiple.
func (r *workdayRunner) round(ctx context.Context, binary string) (runs []workdayRun, err error) {
	if r.RunTimeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.RunTimeout)
		defer cancel()
	}
	passes := func(multiple float64) (bool, error) {
		run, err := r.trial(ctx, binary, multiple, r.observe)
		runs = append(runs, run)
		return run.Failure() == "", err
	}
	if r.Search {
		err = searchMultiple(r.Load, passes)
	} else {
		_, err = passes(r.Load)
	}
	if err == nil && r.seeds() {
		runs[0].idleSeeding, err = r.seedIdle(ctx, binary)
	}
	if err == nil && workday.Event(r.Event) == workday.Scrub {
		var plain workdayRun
		plain, err = r.trial(ctx, binary, r.Load, func(ctx context.Context, _ *workday.Site, _ *workday.Generator, _ *workdayRun) error {
			return sleep.For(ctx, r.env.For)
		})
		runs[0].plainDelivery = plain.Steady[workday.Delivery].P99
	}
	return runs, err
}

// seedIdle measures the seeding of a standby without any load.
func (r *workdayRunner) seedIdle(ctx context.Context, binary string) (time.Duration, error) {
	site, err := r.prepared.Start(ctx, binary)
	if err != nil {
		return 0, err
	}
	defer site.Close()
	return site.SeedStandby(ctx, r.env.Say)
}

// searchMultiple doubles or halves a multiple until one passes and one fails, and then bisects.
func searchMultiple(start float64, passes func(multiple float64) (bool, error)) error {
	var passed, failed float64
	for at, left := start, bisections; at >= minWorkdayLoad && at <= maxWorkdayLoad; {
		ok, err := passes(at)
		if err != nil {
			return err
		}
		if ok {
			passed = at
		} else {
			failed = at
		}
		switch {
		case failed == 0:
			at *= 2
		case passed == 0:
			at /= 2
		case left == 0:
			return nil
		default:
			at, left = math.Sqrt(passed*failed), left-1
		}
	}
	return nil
}

// observer is what happens in the measured period of a trial. site is nil for an operator's cluster.
type observer = func(ctx context.Context, site *workday.Site, g *workday.Generator, run *workdayRun) error

// trial starts a build on a copy of the data, connects the users and generates the load.
func (r *workdayRunner) trial(ctx context.Context, binary string, multiple float64, observe observer) (run workdayRun, err error) {
	say := func(progress string) {
		r.env.Say(fmt.Sprintf("%s at %.3g ×: %s", filepath.Base(binary), multiple, progress))
	}
	cfg := workday.Config{Company: r.company, Texts: r.texts, Say: say, Active: workday.Event(r.Event).IsFault() || r.stalls()}
	var site *workday.Site
	if r.Cluster != nil {
		cfg.Edges, cfg.TLS = r.Cluster.Edges, r.Cluster.TLS
	} else {
		if site, err = r.prepared.Start(ctx, binary); err != nil {
			return run, err
		}
		defer site.Close()
		cfg.Edges, cfg.TLS = site.Edges(), site.TLS
	}
	if r.stalls() {
		if err := site.PlaceLeader(ctx, r.target(), r.Leader); err != nil {
			return run, err
		}
	}
	g, err := workday.Connect(ctx, cfg)
	if err != nil {
		return run, err
	}
	defer g.Close()
	run.load = multiple
	result, err := g.Run(ctx, workday.Plan{Multiple: multiple, Warmup: r.env.Warm, Measure: func(ctx context.Context) error {
		say("measuring")
		return observe(ctx, site, g, &run)
	}})
	run.Result = result
	return run, err
}

// observe causes the event, if there is one, and then lets Env.For pass. It measures CPU time and memory.
func (r *workdayRunner) observe(ctx context.Context, site *workday.Site, g *workday.Generator, run *workdayRun) error {
	if site == nil {
		return sleep.For(ctx, r.env.For)
	}
	err := sleep.For(ctx, r.BeforeEvent)
	if err != nil {
		return err
	}
	run.eventBegan = time.Now()
	if workday.Event(r.Event).IsFault() {
		var sampler sync.WaitGroup
		defer sampler.Wait()
		sampler.Go(func() { run.generatorAfterFault = ownCores(ctx, faultWindow) })
	}
	switch event := workday.Event(r.Event); event {
	case workday.Seeding:
		run.seeding, err = site.SeedStandby(ctx, r.env.Say)
		return err
	case workday.Scrub:
		run.recovery, err = site.Scrub(ctx)
		return err
	case workday.SlowDisk, workday.StarvedCPU:
		run.stalled, err = site.Stall(ctx, event, r.target(), r.seed, r.env.For, g)
		return err
	case workday.ZoneDrain:
		run.drained, err = site.DrainZone(ctx, g)
		return err
	case workday.Reboot:
		run.recovery, err = site.Reboot(ctx, g, r.env.Say)
	case workday.MachineLoss, workday.Hang, workday.Move, workday.Restart:
		err = site.Disrupt(ctx, event, g)
	}
	if err != nil {
		return err
	}
	run.eventEnded = time.Now()
	before, err := site.Usage()
	if err == nil {
		err = sleep.For(ctx, r.env.For)
	}
	if err != nil {
		return err
	}
	after, err := site.Usage()
	cores := func(cpu time.Duration) float64 { return cpu.Seconds() / after.At.Sub(before.At).Seconds() }
	run.serverCores, run.generatorCores, run.peakRSS = cores(after.ServerCPU-before.ServerCPU), cores(after.OwnCPU-before.OwnCPU), after.PeakRSS
	return err
}

// faultWindow is the time after a fault in which most users reconnect.
const faultWindow = 10 * time.Second

// ownCores returns the cores that this process uses in the next period, or 0 if that cannot be measured.
func ownCores(ctx context.Context, period time.Duration) float64 {
	before, err := process.CPUOf(os.Getpid())
	if err != nil || sleep.For(ctx, period) != nil {
		return 0
	}
	after, err := process.CPUOf(os.Getpid())
	if err != nil {
		return 0
	}
	return (after - before).Seconds() / period.Seconds()
}

// profile records a CPU profile of this build in an extra run.
func (r *workdayRunner) profile(ctx context.Context) ([]Share, error) {
	e := r.env
	if e.Profile <= 0 {
		return nil, nil
	}
	file := filepath.Join(cmp.Or(e.Profiles, r.prepared.Dir()), "workday.pprof")
	_, err := r.trial(ctx, e.Parley, r.Load, func(ctx context.Context, site *workday.Site, _ *workday.Generator, _ *workdayRun) error {
		profile, err := site.Profile(ctx, e.Profile)
		if err != nil {
			return err
		}
		return os.WriteFile(file, profile, 0o600)
	})
	if err != nil {
		return nil, err
	}
	return profileShares(ctx, file)
}
