package workday

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/bench/backlog"
	"parley/bench/cluster"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/process"
	"parley/internal/sleep"
	"parley/internal/testcluster"
)

// workspace is the slug of the company's workspace on a Site.
const workspace = "workday"

const (
	// stopTimeout lets a machine hand its workspace over before it is killed.
	stopTimeout = 2 * time.Minute
	// copyTimeout limits the seeding of a standby, and a move.
	copyTimeout   = time.Hour
	statusTimeout = 10 * time.Second
)

// Site is a cluster of `parley serve` processes, each on its own loopback address, that serve clients over TLS.
type Site struct {
	TLS *tls.Config // for clients

	cluster *testcluster.Cluster
	subnet  string
	nodes   []*testcluster.Node
	// operator is the index of the machine that runs commands.
	operator int
}

// newSite returns a site of machines that are not running. Their data is in dir, or will be created there.
func newSite(binary, dir, subnet string, machines int) (*Site, error) {
	c, err := testcluster.New(testcluster.Config{Binary: binary, Dir: dir, Grace: stopTimeout})
	if err != nil {
		return nil, err
	}
	certs := filepath.Join(dir, "certs", "public")
	if !exists(certs) {
		if certs, err = c.Certs(pki.Identity{Role: pki.RoleEdge, Region: "main", Name: "public"}); err != nil {
			return nil, err
		}
	}
	s := &Site{cluster: c, subnet: subnet}
	for range machines {
		s.addMachine()
	}
	first := s.nodes[0].Config
	first["url"], first["public_cert_dir"] = "https://localhost", certs
	s.TLS, err = cluster.TrustCA(c.CAFile())
	return s, err
}

func (s *Site) addMachine() *testcluster.Node {
	number := len(s.nodes) + 1
	n := s.cluster.AddServe(fmt.Sprint("machine-", number), testcluster.LoopbackMachine(fmt.Sprint(s.subnet, ".", number)), "main")
	s.nodes = append(s.nodes, n)
	return n
}

// start starts the machines, and waits until the workspace is protected and has no background work left.
func (s *Site) start(ctx context.Context, say func(string)) error {
	say("starting the servers")
	g, starting := errgroup.WithContext(ctx)
	for _, n := range s.nodes {
		g.Go(func() error { return n.Start(starting) })
	}
	if err := g.Wait(); err != nil {
		return unavailable(err)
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
	for len(s.nodes) > 1 {
		p, err := s.placement(ctx)
		if err == nil && p.Standby.Status == "ready" {
			break
		}
		say(fmt.Sprintf("waiting for the standby (%s)", p.Standby.Status))
		if sleep.For(ctx, time.Second) != nil {
			return problem.Wrap(errors.Join(err, ctx.Err()), problem.Unavailable, "the workspace's standby did not become ready")
		}
	}
	return nil
}

// copying matches the metrics of a standby that is comparing its read state, as it does after its primary starts.
var copying = regexp.MustCompile(`(?m)^parley_standby_copying_workspaces\S* [1-9]`)

func (s *Site) backlog(ctx context.Context) (total float64, _ error) {
	for _, n := range s.nodes {
		page, err := n.Get(ctx, "/metrics")
		if err != nil {
			return 0, unavailable(err)
		}
		waiting, err := backlog.Read(string(page.Body))
		if err != nil {
			return 0, err
		}
		total += waiting.All
		if copying.Match(page.Body) {
			total++
		}
	}
	return total, nil
}

type placement struct {
	Cell    string
	Standby struct{ Cell, Status string }
}

func (s *Site) placement(ctx context.Context) (p placement, err error) {
	err = s.nodes[s.operator].LocalCLI().WithTimeout(statusTimeout).JSON(ctx, &p, "workspace", "show", workspace)
	return p, unavailable(err)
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

// Edges returns the URL of each machine.
func (s *Site) Edges() (urls []string) {
	for _, n := range s.nodes {
		urls = append(urls, "https://"+n.Addr(testcluster.EdgePort))
	}
	return urls
}

// Usage is what a site's machines and the caller's process have used until a time.
type Usage struct {
	At                time.Time
	ServerCPU, OwnCPU time.Duration
	PeakRSS           int64 // of one machine
}

// Usage returns the current usage. All machines must be running.
func (s *Site) Usage() (Usage, error) {
	own, err := process.CPUOf(os.Getpid())
	u := Usage{At: time.Now(), OwnCPU: own}
	for _, n := range s.nodes {
		cpu, cpuErr := n.CPU()
		rss, rssErr := n.PeakRSS()
		u.ServerCPU, u.PeakRSS, err = u.ServerCPU+cpu, max(u.PeakRSS, rss), cmp.Or(err, cpuErr, rssErr)
	}
	return u, unavailable(err)
}

// Profile returns a CPU profile of the machine that serves the workspace.
func (s *Site) Profile(ctx context.Context, d time.Duration) ([]byte, error) {
	primary, _, err := s.roles(ctx)
	if err != nil {
		return nil, err
	}
	target := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", s.nodes[primary].Addr(testcluster.AdminPort), max(int(d.Seconds()), 1))
	profile, err := testcluster.Get(ctx, d+time.Minute, target)
	return profile, unavailable(err)
}

// SeedStandby adds two machines to a site of one, and returns the time until the workspace's standby is ready.
func (s *Site) SeedStandby(ctx context.Context, say func(string)) (time.Duration, error) {
	began := time.Now()
	for len(s.nodes) < 3 {
		if err := s.addMachine().Join(ctx, s.nodes[0]); err != nil {
			return 0, unavailable(err)
		}
	}
	err := s.awaitStandby(ctx, say)
	return time.Since(began), err
}

// Event is a disruption of the machine that serves the workspace. Except for Seeding, it needs three
// machines.
type Event string

// The events.
const (
	MachineLoss Event = "machine-loss" // it stops responding, and closes no connection
	Move        Event = "move"         // the workspace moves to the machine that has no copy of it
	Restart     Event = "restart"      // it shuts down gracefully and starts again
	Seeding     Event = "seeding"      // see SeedStandby
	Reboot      Event = "reboot"       // see Site.Reboot
	Scrub       Event = "scrub"        // see Site.Scrub
)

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
	g.EdgeStopping(primary, true)
	if err := cmp.Or(n.Kill(), sleep.For(ctx, rebootDuration)); err != nil {
		return 0, unavailable(err)
	}
	began := time.Now()
	if err := n.Start(ctx); err != nil {
		return 0, unavailable(err)
	}
	err = s.awaitStandby(ctx, say)
	return time.Since(began), err
}

// Scrub scrubs all cells, and returns how long that took.
func (s *Site) Scrub(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	_, err := s.nodes[s.operator].LocalCLI().WithTimeout(copyTimeout).Run(ctx, "scrub", "start")
	return time.Since(began), unavailable(err)
}

// Disrupt causes an event, and returns when it is over. A lost machine stays lost.
func (s *Site) Disrupt(ctx context.Context, e Event, g *Generator) error {
	primary, spare, err := s.roles(ctx)
	if err != nil {
		return err
	}
	n := s.nodes[primary]
	switch e {
	case MachineLoss:
		g.EdgeStopping(primary, true)
		err = n.Pause()
	case Restart:
		g.EdgeStopping(primary, false)
		if err = n.Stop(); err == nil {
			err = n.Start(ctx)
		}
	case Seeding, Reboot, Scrub:
		err = fmt.Errorf("the event %s has a method of its own", e)
	case Move:
		var to string
		if to, err = s.nodes[spare].MachineName(); err == nil {
			_, err = n.LocalCLI().WithTimeout(copyTimeout).Run(ctx, "workspace", "move", workspace, "--to", to)
		}
	}
	return unavailable(err)
}

// Close kills the machines. Their data is a disposable copy.
func (s *Site) Close() {
	for _, n := range s.nodes {
		_ = n.Kill() // it may have exited already
	}
}
