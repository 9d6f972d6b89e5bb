package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"parley/chaos/scenario"
	"parley/internal/failpoint"
	"parley/internal/sleep"
)

// Drill defines a fault, how to inject it, and the longest pause that a correct client may see.
type Drill struct {
	Name  string
	Title string // human-readable description of the fault
	Short bool   // also runs in short mode on engines; unset if embedded stores cover the fault equally well
	Quiet bool   // clients stop posting once the fault has begun
	// Speed scales the swarm's post rate for this drill; 0 means 1.
	Speed float64
	// Engines restricts the drill to cells on external database servers, and Embedded to cells on
	// embedded stores.
	Engines, Embedded bool
	// Failpoints means that the drill needs a build with that tag.
	Failpoints bool
	// P99 and Max bound the pauses of the swarm's clients.
	P99, Max time.Duration
	// Control is the latency limit for operations of the control group; 0 = 2 s.
	Control time.Duration
	// API is the latency limit for a control plane write; 0 = not checked.
	API time.Duration
	// Either Do injects and reverts the fault, or File defines the drill.
	Do   func(ctx context.Context, w *cluster) error
	File *scenario.Drill

	// postsOnly turns off edits, reactions and direct messages, whose events could absorb a fault that
	// hits only once.
	postsOnly bool
	// noFailedPosts forbids posts that are rejected or have an unknown outcome.
	noFailedPosts bool
	// lenient replaces the latency limits of File with hangThreshold.
	lenient bool
	// saturates means that the drill uses all processors, so no other may run beside it.
	saturates bool
	// longOnly means that short mode runs the drill only if it is named.
	longOnly bool
	// clustered names the engine of which the drill needs three nodes. All others have one.
	clustered string
	// sites, if set, gives the drill a cluster of its own with three sites.
	sites *siteOptions
}

// NeedsRoot reports whether the drill's faults need the privileges of root.
func (d Drill) NeedsRoot() bool {
	return d.sites != nil && d.sites.machines != nil && d.sites.machines.needsNetwork
}

// HasLength reports whether Config.Length applies to the drill with a name.
func HasLength(name string) bool { return name == SaturationDrill || name == MixedLoadDrill }

// Components that faults are injected into. The control group uses the other region.
const (
	targetEdge = "eu-edge-1"
	gatewayOne = "eu-1-gw-1"
	serverOne  = "eu-1-cs-1"
	serverTwo  = "eu-1-cs-2"
)

// Drills returns all drills in execution order.
func Drills() []Drill {
	engines := append(engineOutageDrills(), engineNetworkDrills()...)
	for i := range engines {
		engines[i].Engines = true
	}
	return slices.Concat(coreDrills(), engines, siteDrills(), machineDrills(), grayDrills())
}

func coreDrills() []Drill { //nolint:funlen // table of drills
	return []Drill{
		{
			Name: "gateway-crash", Failpoints: true, Title: "one of two gateways crashes", P99: 1500 * time.Millisecond, Max: 3 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.crashAndRestart(ctx, gatewayOne, 6*time.Second) },
		},
		{
			Name: "gateway-drain", Title: "one of two gateways is drained", P99: 200 * time.Millisecond, Max: time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.stopAndRestart(ctx, gatewayOne, 3*time.Second) },
		},
		{
			Name: "server-crash", Failpoints: true, Title: "one of two channel servers crashes", Short: true, P99: 4 * time.Second, Max: 6 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.crashAndRestart(ctx, serverOne, 6*time.Second) },
		},
		{
			Name: "server-handover", Title: "one of two channel servers hands over its shards", P99: 300 * time.Millisecond, Max: time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.stopAndRestart(ctx, serverOne, 3*time.Second) },
		},
		{
			Name: "server-pause", Failpoints: true, Title: "a channel server hangs, another takes over, and the first resumes", P99: 4 * time.Second, Max: 6 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.pauseServer(ctx, false) },
		},
		{
			Name: "server-pause-clock", Failpoints: true, Title: "same as server-pause, with the server's clock frozen too", P99: 4 * time.Second, Max: 6 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.pauseServer(ctx, true) },
		},
		{
			Name: "lost-publish", Failpoints: true, Title: "one event is lost and posting stops; the periodic beacon must reveal the gap", Quiet: true, P99: 3 * time.Second, Max: 3 * time.Second,
			Do: losePublish, postsOnly: true,
		},
		{
			Name: "lost-notice", Failpoints: true, Title: "the notification of a new private channel is lost; the urev check must recover it", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: loseNotice, postsOnly: true,
		},
		{
			Name: "removal", Title: "a user is removed from a private channel under load", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: removeUnderLoad,
		},
		{
			Name: "deactivation", Title: "a user is signed out and deactivated while connected to both regions", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: revokeUnderLoad,
		},
		builtin("cell-kill", true),
		builtin("edge-kill", false),
		builtin("edge-drain", false),
		builtin("raft-leader-kill", false),
		{
			Name: "raft-disk-stall", Failpoints: true, Title: "the Raft leader's disk stalls for 30 s", P99: 2 * time.Second, Max: 2 * time.Second, API: 8 * time.Second,
			Do: stallLeader,
		},
		builtin("control-gone", false),
		builtin("etcd-gone", false),
		{
			Name: "all-gone", Failpoints: true, Title: "the control plane, etcd, a gateway and a channel server are down; an edge cold-starts and new users log in",
			P99: 4 * time.Second, Max: 8 * time.Second, Do: combinedOutage,
		},
		{
			Name: "wan", Title: "200 ± 50 ms round-trip time and 1 % packet loss between the edges and the cell", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: slowLink,
		},
		{
			Name: "one-way-cut", Title: "all packets from one gateway to the edges are dropped", P99: 4 * time.Second, Max: 6 * time.Second,
			Do: cutOneWay,
		},
		{
			Name: "reconnect-storm", Title: "all clients of an edge are disconnected simultaneously", P99: 10 * time.Second, Max: 20 * time.Second,
			Do: reconnectStorm,
		},
		{
			Name: "slow-readers", Title: "500 sockets of a hot channel stop reading", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: slowReaders,
		},
		{
			Name: "noisy-workspace", Title: "another workspace in the cell posts at many times its rate limit", P99: time.Second, Max: 2 * time.Second,
			Do: noisyNeighbour,
		},
		{
			Name: "clock-steps", Failpoints: true, Title: "the channel servers' clocks step by +10 min and −10 min", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: stepClocks,
		},
		builtin("move", true),
		builtin("drain", false),
		{
			Name: "notify-files", Title: "the notification worker is killed and the workspace moves, with pushes, emails and uploads in progress", Short: true,
			P99: 15 * time.Second, Max: 30 * time.Second, Do: notifyAndShare,
		},
		{
			Name: "disk-full", Failpoints: true, Embedded: true, Title: "the cell's disk is full for 5 s", P99: 15 * time.Second, Max: 15 * time.Second,
			Do: fillDisk,
		},
		{
			Name: UpgradeDrill, Embedded: true, Title: "a cluster on an earlier release is upgraded one process at a time, with rollbacks and moves between old and new cells",
			P99: 15 * time.Second, Max: 30 * time.Second, Do: upgradeCluster, postsOnly: true, noFailedPosts: true,
		},
		{ // must be last in this list, because it starts two more cells
			Name: "move-faults", Failpoints: true, Title: "a busy workspace and 50 small ones (4 on engines) move among four cells (two on engines); in every second round a cell, the Raft leader or an edge is killed, suspended or partitioned", P99: 20 * time.Second, Max: 40 * time.Second, Control: 40 * time.Second,
			Speed: 0.4, // each move copies the entire message history
			Do:    moveUnderFaults,
		},
	}
}

func losePublish(ctx context.Context, w *cluster) error {
	if err := w.setFailpoint(ctx, failpoint.Order{Name: failpoint.ChannelPublish, Do: "drop", Count: 1}); err != nil {
		return err
	}
	if err := w.waitForFailpointHit(ctx); err != nil {
		return err
	}
	w.swarm.StopPosting()
	return sleep.For(ctx, 4*time.Second)
}

func loseNotice(ctx context.Context, w *cluster) error {
	if err := w.setFailpoint(ctx, failpoint.Order{Name: failpoint.RosterNotice, Do: "drop", Count: 1}); err != nil {
		return err
	}
	ch, err := w.createPrivateChannel(ctx, 0, []int{1})
	if err != nil {
		return err
	}
	return w.waitForChannel(ctx, 1, ch, 15*time.Second)
}

// removeUnderLoad removes a member from a private channel while others post to it. The leak check
// later verifies that the member received nothing after the removal.
func removeUnderLoad(ctx context.Context, w *cluster) error {
	ch, err := w.createPrivateChannel(ctx, 0, []int{1, 2, 3})
	if err != nil {
		return err
	}
	if err := w.postMessages(ctx, 0, ch, 20); err != nil {
		return err
	}
	posting := make(chan error, 1)
	go func() { posting <- w.postMessages(ctx, 2, ch, 100) }()
	if err := w.removeMember(ctx, 0, ch, 3); err != nil {
		return err
	}
	if err := w.postMessages(ctx, 0, ch, 20); err != nil {
		return err
	}
	return <-posting
}

func stallLeader(ctx context.Context, w *cluster) error {
	leader, err := w.leader(ctx)
	if err != nil {
		return err
	}
	if err := w.setFailpointIn(ctx, leader, failpoint.Order{Name: failpoint.RaftAppend, Do: "block"}); err != nil {
		return err
	}
	began := time.Now()
	if err := w.measureControlWrite(ctx); err != nil {
		return err
	}
	if err := w.waitForFailpointHit(ctx, leader); err != nil {
		return err
	}
	if err := sleep.For(ctx, w.scaled(30*time.Second)-time.Since(began)); err != nil {
		return err
	}
	return w.clearFailpoints(ctx, leader)
}

func combinedOutage(ctx context.Context, w *cluster) error {
	if err := w.killAndWipe(targetEdge); err != nil { // also kills the edge and leaves it down
		return err
	}
	return w.whileDown(ctx, append(w.controlNames(), w.etcdNames("eu")...), func() error {
		for _, part := range []string{gatewayOne, serverOne} {
			if err := w.controlPart(ctx, part, "crash"); err != nil {
				return err
			}
		}
		err := w.start(ctx, targetEdge)
		if err == nil {
			err = w.connectNewClients(ctx)
		}
		return errors.Join(err, w.controlPart(ctx, gatewayOne, "start"), w.controlPart(ctx, serverOne, "start"))
	})
}

func stepClocks(ctx context.Context, w *cluster) error {
	for _, o := range []failpoint.Order{
		{Name: failpoint.ClockName, Of: serverOne, Do: "shift", For: "10m"},
		{Name: failpoint.ClockName, Of: serverTwo, Do: "shift", For: "-10m"},
	} {
		if err := w.setFailpoint(ctx, o); err != nil {
			return err
		}
	}
	if err := w.experiment.Wait(ctx, 4*time.Second); err != nil {
		return err
	}
	return w.clearFailpoints(ctx)
}

func fillDisk(ctx context.Context, w *cluster) error {
	if err := w.setFailpoint(ctx, failpoint.Order{Name: failpoint.DiskRoom, Do: "error"}); err != nil {
		return err
	}
	if err := sleep.For(ctx, 5*time.Second); err != nil {
		return err
	}
	return errors.Join(w.waitForFailpointHit(ctx), w.clearFailpoints(ctx))
}

// countHits sums the hit counts in a process's /failpoints response.
func countHits(b []byte) (n int, err error) {
	var list []struct {
		Hits int `json:"hits"`
	}
	if err := json.Unmarshal(b, &list); err != nil {
		return 0, fmt.Errorf("decode failpoint list: %w", err)
	}
	for _, l := range list {
		n += l.Hits
	}
	return n, nil
}
