package workday

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"parley/bench/backlog"
	"parley/bench/internal/launch"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
	"parley/internal/testkit/testcluster"
)

// workspace is the slug of the company's first workspace on a Site.
const workspace = "workday"

const (
	// copyTimeout limits the seeding of a standby, and a move.
	copyTimeout   = time.Hour
	statusTimeout = 10 * time.Second
)

// Site is the joined machines that serve the company's workspace.
type Site struct {
	*launch.Machines

	nodes []*testcluster.Node
	disks []*testcluster.Disk // of each node, or none
	slugs []string
	// operator is the index of the machine that runs commands.
	operator int
}

// newSite returns a site of machines that are not running. Their data is in dir, or will be created there.
func newSite(binary, dir, subnet string, machines int, slugs []string) (*Site, error) {
	m, err := launch.NewMachines(binary, dir, subnet, machines)
	if err != nil {
		return nil, err
	}
	return &Site{Machines: m, nodes: m.Nodes(), slugs: slugs}, nil
}

// addWorkspace creates a workspace with a company on the first machine.
func (s *Site) addWorkspace(ctx context.Context, slug string, p Population, say func(string)) (Company, error) {
	cli := s.nodes[0].LocalCLI()
	_, err := cli.Run(ctx, "workspace", "create", "--slug", slug, "--name", "Workday", "--region", "main")
	if err == nil {
		_, err = cli.Retry(ctx, "user", "list", "--workspace", slug)
	}
	if err != nil {
		return Company{}, launch.Unavailable(err)
	}
	return Populate(ctx, cli, client.Config{URL: s.Edges()[0], TLS: s.TLS}, slug, p, say)
}

func (s *Site) operatorOn(machine int) launch.Operator {
	return launch.Operator{Command: s.nodes[machine].LocalCLI(), MoveTimeout: copyTimeout}
}

// start starts the machines, and waits until the workspace is protected and has no background work left.
func (s *Site) start(ctx context.Context, say func(string)) error {
	say("starting the servers")
	if err := testcluster.Start(ctx, s.nodes...); err != nil {
		return launch.Unavailable(err)
	}
	return s.settle(ctx, say)
}

// settle waits for the standby, if there are several machines, and for history and the workers.
func (s *Site) settle(ctx context.Context, say func(string)) error {
	if err := s.awaitStandby(ctx, say); err != nil {
		return err
	}
	return backlog.Settle(ctx, 0, s.backlog, func(n float64) { say(fmt.Sprintf("waiting for background work (%.0f items)", n)) })
}

func (s *Site) awaitStandby(ctx context.Context, say func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for left := s.slugs; len(s.nodes) > 1 && len(left) > 0; {
		p, err := s.operatorOn(s.operator).Placement(ctx, statusTimeout, left[0])
		if err == nil && p.Standby.Status == "ready" {
			left = left[1:]
			continue
		}
		say(fmt.Sprintf("waiting for the standby (%s)", p.Standby.Status))
		if sleep.For(ctx, time.Second) != nil {
			return problem.Wrap(errors.Join(err, ctx.Err()), problem.Unavailable, "the workspace's standby did not become ready")
		}
	}
	return nil
}

// backlog includes a standby that is comparing its read state, as it does after its primary starts.
func (s *Site) backlog(ctx context.Context) (float64, error) {
	var admins []string
	for _, n := range s.nodes {
		admins = append(admins, launch.AdminURL(n))
	}
	page, err := launch.Metrics(ctx, admins...)
	waiting, readErr := backlog.Read(page)
	return waiting.All + launch.SumMetric(page, "parley_standby_copying_workspaces", ""), cmp.Or(err, readErr)
}

func (s *Site) placement(ctx context.Context) (launch.Placement, error) {
	return s.operatorOn(s.operator).Placement(ctx, statusTimeout, workspace)
}

// roles returns the indexes of the machine that serves the workspace, and of one that has no copy of it, or -1.
func (s *Site) roles(ctx context.Context) (primary, spare int, _ error) {
	p, err := s.placement(ctx)
	names := make([]string, len(s.nodes))
	for i := 0; i < len(names) && err == nil; i++ {
		names[i], err = s.nodes[i].MachineName()
	}
	if primary = slices.Index(names, p.Cell); err == nil && primary < 0 {
		err = problem.New(problem.Internal, "the workspace is in cell %q, which no machine runs", p.Cell)
	}
	return primary, slices.IndexFunc(names, func(name string) bool { return name != p.Cell && name != p.Standby.Cell }), err
}

// Usage is what a site's machines and the caller's process have used until a time.
type Usage struct {
	At                time.Time
	ServerCPU, OwnCPU time.Duration
	PeakRSS           int64 // of one machine
}

// Usage returns the current usage. All machines must be running.
func (s *Site) Usage() (Usage, error) {
	own, ownErr := process.CPUOf(os.Getpid())
	at, servers := time.Now(), launch.ProcessesOf(s.Cluster)
	cpu, cpuErr := servers.CPU()
	rss, rssErr := servers.PeakRSS()
	return Usage{At: at, ServerCPU: cpu, OwnCPU: own, PeakRSS: rss}, launch.Unavailable(cmp.Or(ownErr, cpuErr, rssErr))
}

// Profile returns a CPU profile of the machine that serves the workspace.
func (s *Site) Profile(ctx context.Context, d time.Duration) ([]byte, error) {
	primary, _, err := s.roles(ctx)
	if err != nil {
		return nil, err
	}
	return launch.Profile(ctx, launch.AdminURL(s.nodes[primary]), "profile", d)
}

// SeedStandby adds two machines to a site of one, and returns the time until the workspace's standby is ready.
func (s *Site) SeedStandby(ctx context.Context, say func(string)) (time.Duration, error) {
	began := time.Now()
	err := s.Grow(ctx, 3)
	if s.nodes = s.Nodes(); err != nil {
		return 0, err
	}
	err = s.awaitStandby(ctx, say)
	return time.Since(began), err
}

// Event is a disruption of the machine that serves the workspace. Except for Seeding, it needs three
// machines.
type Event string

// The events.
const (
	MachineLoss Event = "machine-loss" // it loses power, so it neither closes nor accepts a connection
	Hang        Event = "hang"         // its process stops, and its kernel still accepts connections
	Move        Event = "move"         // the workspace moves to the machine that has no copy of it
	Restart     Event = "restart"      // it shuts down gracefully and starts again
	Seeding     Event = "seeding"      // see SeedStandby
	Reboot      Event = "reboot"       // see Site.Reboot
	Scrub       Event = "scrub"        // see Site.Scrub
	SlowDisk    Event = "slow-disk"    // its file system is frozen again and again; see Site.Stall
	StarvedCPU  Event = "starved-cpu"  // its process is stopped again and again
	ZoneDrain   Event = "zone-drain"   // see Site.DrainZone
)

// Events returns all events.
func Events() []Event {
	return []Event{MachineLoss, Hang, Move, Restart, Reboot, Scrub, Seeding, SlowDisk, StarvedCPU, ZoneDrain}
}

// IsGray reports whether the event makes a machine slow, and lasts.
func (e Event) IsGray() bool { return e == SlowDisk || e == StarvedCPU }

// IsFault reports whether the event takes a machine away without warning.
func (e Event) IsFault() bool { return e == MachineLoss || e == Hang || e == Reboot }

// rebootDuration is how long a machine stays down in a reboot.
const rebootDuration = 20 * time.Second

// Reboot kills the machine that serves the workspace, and starts it again after rebootDuration. It returns the time
// from that start until the workspace has a ready standby.
func (s *Site) Reboot(ctx context.Context, g *Generator, say func(string)) (time.Duration, error) {
	primary, spare, err := s.roles(ctx)
	if err != nil {
		return 0, err
	}
	n := s.nodes[primary]
	s.operator = spare
	g.EdgeStopping(primary, false)
	if err := cmp.Or(n.Kill(), sleep.For(ctx, rebootDuration)); err != nil {
		return 0, launch.Unavailable(err)
	}
	began := time.Now()
	if err := n.Start(ctx); err != nil {
		return 0, launch.Unavailable(err)
	}
	err = s.awaitStandby(ctx, say)
	return time.Since(began), err
}

// Scrub scrubs all cells, and returns how long that took.
func (s *Site) Scrub(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	err := s.operatorOn(s.operator).Run(ctx, copyTimeout, "scrub", "start")
	return time.Since(began), err
}

// Disrupt causes an event, and returns when it is over. A lost machine stays lost.
func (s *Site) Disrupt(ctx context.Context, e Event, g *Generator) error {
	primary, spare, err := s.roles(ctx)
	if err != nil {
		return err
	}
	n := s.nodes[primary]
	switch e {
	case MachineLoss, Hang:
		g.EdgeStopping(primary, e == MachineLoss)
		err = n.Pause()
	case Restart:
		g.EdgeStopping(primary, false)
		if err = n.Stop(); err == nil {
			err = n.Start(ctx)
		}
	case Seeding, Reboot, Scrub, SlowDisk, StarvedCPU, ZoneDrain:
		err = fmt.Errorf("the event %s has a method of its own", e)
	case Move:
		var to string
		if to, err = s.nodes[spare].MachineName(); err == nil {
			return s.operatorOn(primary).Move(ctx, workspace, to)
		}
	}
	return launch.Unavailable(err)
}

// Close kills the machines. Their data is a disposable copy.
func (s *Site) Close() {
	launch.ProcessesOf(s.Cluster).Kill()
	for _, disk := range s.disks {
		_ = disk.Close() // if it stays mounted, the deletion of the copy fails and names it
	}
	s.disks = nil
}
