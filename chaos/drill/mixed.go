package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/copies/backup"
	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
)

// MixedLoadDrill is the drill that must cause no evacuation. Config.Length sets its length.
const MixedLoadDrill = "machines-mixed-load"

const (
	defaultMixedLoad = 2 * time.Minute
	distantRoundTrip = 150 * time.Millisecond

	workdayWorkspace = "workday"
	workdaySockets   = 1000
	// A run must last until the drill has seen its sockets, and `parley bench` limits its length.
	minWorkdayRun, maxWorkdayRun = 10 * time.Second, 10 * time.Minute

	// maxActivityGap limits the random time before each repeat of an activity.
	maxActivityGap             = 4 * time.Minute
	minFlood, maxFlood         = 10 * time.Second, time.Minute
	minHostStall, maxHostStall = time.Second, 10 * time.Second
	importedMessages           = 20_000
	// commandTimeout limits an import or a backup, which competes with a flood.
	commandTimeout = 10 * time.Minute
)

// activity is something that slows a healthy cluster down for a while.
type activity struct {
	name string
	do   func(context.Context, *activity) error

	random *rand.Rand
	rounds int // that have ended
}

func (a *activity) between(least, most time.Duration) time.Duration {
	return least + time.Duration(a.random.Int64N(int64(most-least)))
}

// repeat runs the activity after random gaps until day is done, and at least once in a drill.
func (a *activity) repeat(ctx, day context.Context, maxGap time.Duration) error {
	for ; sleep.For(day, a.between(0, maxGap)) == nil || a.rounds == 0; a.rounds++ {
		if err := a.do(ctx, a); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return nil
}

// mixLoad repeats activities at random times during a working day, and checks that no machine is evacuated.
func mixLoad(ctx context.Context, w *cluster) error {
	length, seed := cmp.Or(w.cfg.Length, w.scaled(defaultMixedLoad)), w.drillSeed(MixedLoadDrill)
	activities, err := w.prepareActivities(ctx, length)
	if err != nil {
		return err
	}
	for i, a := range activities {
		a.random = rand.New(rand.NewPCG(seed, uint64(i)))
	}
	err = w.waitUntilJudged(ctx)
	for left := length; left > 0 && err == nil; left -= maxWorkdayRun {
		part := min(max(left, minWorkdayRun), maxWorkdayRun)
		err = w.step("mixed load", func() error { return w.mixForOneRun(ctx, activities, part) })
	}
	for _, a := range activities {
		w.reportNote("%s: %d", a.name, a.rounds)
	}
	for _, m := range w.machines.all {
		err = errors.Join(err, m.Alive())
	}
	return errors.Join(err, w.checkNoEvacuation(ctx))
}

// mixForOneRun runs the activities beside one run of the working day. They start once its users have connected, because it
// does not retry its setup.
func (w *cluster) mixForOneRun(ctx context.Context, activities []*activity, length time.Duration) error {
	sockets := workdaySockets / w.sizeDivisor()
	if err := w.waitForSockets(ctx, func(open int) bool { return open <= users }); err != nil { // the previous run's have closed
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	day, endDay := context.WithCancel(ctx)
	defer endDay()
	all.Go(func() error {
		defer endDay()
		return w.runWorkday(day, sockets, length)
	})
	if err := w.waitForSockets(day, func(open int) bool { return open >= sockets }); err != nil {
		endDay()
		return errors.Join(err, all.Wait())
	}
	for _, a := range activities {
		all.Go(func() error { return a.repeat(ctx, day, min(length/2, maxActivityGap)) })
	}
	return all.Wait()
}

// waitForSockets waits until the number of sockets at all edges satisfies ok.
func (w *cluster) waitForSockets(ctx context.Context, ok func(open int) bool) error {
	gauge := regexp.MustCompile(`(?m)^parley_edge_sockets(?:\{.*\})? (\d+)$`)
	return poll(ctx, "wait for the working day's sockets", healthInterval, commandTimeout, func() error {
		open := 0
		for _, m := range w.machines.all {
			res, err := m.Get(ctx, "/metrics")
			if err != nil {
				return err
			}
			if match := gauge.FindSubmatch(res.Body); match != nil {
				n, _ := strconv.Atoi(string(match[1])) // it has only digits
				open += n
			}
		}
		if !ok(open) {
			return fmt.Errorf("the edges have %d sockets", open)
		}
		return nil
	})
}

// prepareActivities creates the workspaces and files that the activities use.
func (w *cluster) prepareActivities(ctx context.Context, length time.Duration) ([]*activity, error) {
	export, messages := filepath.Join(w.Dir, "export.zip"), importedMessages/w.sizeDivisor()
	_, recipient, err := backup.GenerateKey()
	if err = cmp.Or(err, writeExport(export, messages), w.createInFirstRegion(ctx, workdayWorkspace)); err != nil {
		return nil, err
	}
	people, err := w.seedFlood(ctx)
	cli := w.machines.all[0].LocalCLI().WithTimeout(commandTimeout)
	return []*activity{
		{name: "imports", do: func(ctx context.Context, a *activity) error {
			slug := fmt.Sprint("import-", a.rounds+1)
			if err := w.createInFirstRegion(ctx, slug); err != nil {
				return err
			}
			return retryCommand(ctx, cli, "import", "slack", export, "--workspace", slug)
		}},
		{name: "backups", do: func(ctx context.Context, _ *activity) error {
			to := filepath.Join(w.Dir, "backups")
			err := retryCommand(ctx, cli, "backup", "create", "--workspace", workdayWorkspace, "--to", to, "--recipient", recipient)
			return errors.Join(err, os.RemoveAll(to)) // so that each backup is a full one
		}},
		{name: "floods", do: func(ctx context.Context, a *activity) error {
			_, err := w.flood(ctx, people, min(a.between(minFlood, maxFlood), length/2))
			return err
		}},
		{name: "stalls of the host", do: func(ctx context.Context, a *activity) error {
			return w.stallAllMachines(ctx, a.between(minHostStall, maxHostStall))
		}},
	}, err
}

// sizeDivisor returns the factor by which short mode reduces the working day and the import.
func (w *cluster) sizeDivisor() int {
	if w.cfg.Short {
		return 5
	}
	return 1
}

// createInFirstRegion creates a workspace. A stall can fail a request that was applied, so it accepts an existing one.
func (w *cluster) createInFirstRegion(ctx context.Context, slug string) error {
	return eventually(ctx, "create the workspace "+slug, func() error {
		if _, err := w.workspace(ctx, slug); err == nil {
			return nil
		}
		_, err := w.cli(ctx, "workspace", "create", "--slug", slug, "--region", w.machines.regions[0])
		return err
	})
}

// retryCommand repeats a long command that a stall or a flood has made fail, as an operator would.
func retryCommand(ctx context.Context, cli testcluster.CLI, args ...string) (err error) {
	for range maxAttempts {
		if _, err = cli.Run(ctx, args...); err == nil || sleep.For(ctx, maxHostStall) != nil {
			break
		}
	}
	return err
}

// stallAllMachines stops all machines together, as a stall of their host does.
func (w *cluster) stallAllMachines(ctx context.Context, length time.Duration) (err error) {
	for _, m := range w.machines.all {
		err = errors.Join(err, m.Signal(syscall.SIGSTOP))
	}
	err = errors.Join(err, sleep.For(ctx, length))
	for _, m := range w.machines.all {
		err = errors.Join(err, m.Continue())
	}
	return err
}

// runWorkday runs `parley bench workday` on the cluster. Its users may wait and be refused, but they must miss no change.
func (w *cluster) runWorkday(ctx context.Context, sockets int, length time.Duration) error {
	res, err := w.machines.all[0].LocalCLI().WithTimeout(length+commandTimeout).Run(ctx,
		"bench", "workday", "--workspace", workdayWorkspace, "--edge", strings.Join(w.machines.edges(0), ","), "--plain-http",
		"--sockets", strconv.Itoa(sockets), "--users", strconv.Itoa(2*sockets), "--messages", strconv.Itoa(10*sockets),
		"--runs", "1", "--duration", length.String(), "--warmup", "0s", "-o", "json")
	var rows []struct {
		Counts struct{ Posts, Lost, Doubled int64 }
	}
	if json.Unmarshal([]byte(res.Stdout), &rows) != nil || len(rows) == 0 || rows[0].Counts.Posts == 0 {
		return errors.Join(errors.New("the working day sent no posts"), err)
	}
	c := rows[0].Counts
	if w.reportNote("%d posts of the working day", c.Posts); c.Lost+c.Doubled > 0 {
		w.reportViolation("working day", false, "its sockets missed %d changes, and received %d twice", c.Lost, c.Doubled)
	}
	return nil
}

// checkNoEvacuation reports each evacuation since the cluster's start as a violation.
func (w *cluster) checkNoEvacuation(ctx context.Context) error {
	events, err := w.listEvents(ctx)
	if err != nil {
		return err
	}
	counts := map[string]int{}
	for _, e := range events {
		if counts[cmp.Or(e.GetState(), e.GetKind())]++; e.GetKind() == evacuationEvent {
			w.reportViolation("evacuation", false, "a machine without a fault was evacuated: %s", describeEvent(e))
		}
	}
	w.reportNote("%d evacuations, %d degradations and %d failovers", counts[evacuationEvent], counts[degraded], counts[failoverEvent])
	return nil
}
