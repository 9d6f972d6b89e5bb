package report

import (
	"context"
	"fmt"
	"time"

	"parley/bench/workload"
)

// Names of the published workloads.
const (
	oneMachine      = "workday"
	oneMachineSmall = "small-workday"
	threeMachines   = "three-machines"
	machineLoss     = "machine-loss"
	reboot          = "reboot"
	move            = "move"
	starvedPrimary  = "starved-primary"
	zoneDrain       = "zone-drain"
	restart         = "restart"
	rebalance       = "rebalance"
	postRate        = "post-rate"
)

// publishedPlan holds the sizes and durations of the published workloads. Together they must take less than an hour
// on two cores. methodPublished repeats the values and gives the reasons.
type publishedPlan struct {
	large, small, spread, zoned workload.Workday
	posts                       workload.OpenLoop
	hot                         workload.Rebalance

	warmup, steady, shortTrial time.Duration
	// afterLoss exceeds the time in which a heartbeat reveals a lost machine to its clients.
	beforeEvent, afterEvent, afterLoss time.Duration
}

func newPublishedPlan(quick bool, posts workload.OpenLoop) publishedPlan {
	if quick {
		day := workload.Workday{Users: 200, Sockets: 200, Messages: 1000, Load: 10}
		hot := workload.RebalanceSize()
		hot.Burst, hot.QuietAfterBurst = time.Second, time.Second
		return publishedPlan{
			hot:   hot,
			large: day, small: day, spread: day, zoned: day, posts: posts,
			warmup: time.Second, steady: 2 * time.Second, shortTrial: quickDuration,
			beforeEvent: 2 * time.Second, afterEvent: 2 * time.Second, afterLoss: 15 * time.Second,
		}
	}
	posts.Sustain = 20 * time.Second
	return publishedPlan{
		large:  workload.Workday{Users: 10_000, Sockets: 10_000, Messages: 100_000, Load: 1},
		small:  workload.Workday{Users: 2000, Sockets: 2000, Messages: 20_000, Load: 1},
		spread: workload.Workday{Users: 1000, Sockets: 1000, Messages: 20_000, Load: 1, Workspaces: 20, Leader: true},
		zoned:  workload.Workday{Users: 1000, Sockets: 1000, Messages: 20_000, Load: 1, Workspaces: 20},
		hot:    workload.RebalanceSize(),
		posts:  posts, warmup: 10 * time.Second, steady: 30 * time.Second, shortTrial: 3 * time.Second,
		beforeEvent: 5 * time.Second, afterEvent: 5 * time.Second, afterLoss: 20 * time.Second,
	}
}

// section returns the workloads of `make bench`, and the metrics that docs/benchmarks.md shows.
func (p publishedPlan) section() section {
	const (
		cpu, memory, delivery = "server CPU, cores", "peak memory of a server, MB", "delivery p99, ms"
		wait                  = "longest wait on a surviving edge, s"
		recovery              = "until 95 % of posts take under 200 ms again, s"
	)
	return section{
		benchmarks: []benchmark{
			{oneMachine, few, p.day("one machine", p.large, 1, "", p.steady)},
			{oneMachineSmall, few, p.day("one machine", p.small, 1, "", p.steady)},
			{threeMachines, few, p.day("three machines", p.small, 3, "", p.steady)},
			{machineLoss, few, p.day("machine loss", p.small, 3, machineLoss, p.afterLoss)},
			{reboot, few, p.day("reboot", p.small, 3, reboot, p.afterEvent)},
			{move, few, p.day("move", p.small, 3, move, p.afterEvent)},
			{starvedPrimary, few, p.day("starved primary", p.spread, 3, "starved-cpu", stallPeriod)},
			{zoneDrain, few, p.day("zone drain", p.zoned, 3, zoneDrain, p.afterEvent)},
			{restart, few, p.day("restart", p.small, 3, restart, p.afterEvent)},
			{rebalance, few, p.hot.Run},
			{postRate, few, p.searchPostRate},
		},
		metrics: map[string][]string{
			oneMachine:      {delivery, cpu, memory},
			oneMachineSmall: {cpu},
			threeMachines:   {delivery, cpu},
			machineLoss:     {wait, "longest wait of a user who reconnects, s"},
			reboot:          {"from the machine's start until the standby is ready, s"},
			move:            {wait},
			starvedPrimary:  {recovery},
			zoneDrain:       {"longest wait of a post, s"},
			restart:         {"longest wait of a user who reconnects, s"},
			rebalance:       {workload.RebalanceMetric},
			postRate:        {"posts/s, p99 < 200 ms"},
		},
	}
}

// stallPeriod is the shortest fault that shows whether posts stay fast after a recovery.
const stallPeriod = 25 * time.Second

// dayTimeout is about three times the duration of a run, so that one that hangs cannot block the others.
const dayTimeout = 5 * time.Minute

// day returns a workload that measures a working day for d, after the event if there is one.
func (p publishedPlan) day(name string, w workload.Workday, machines int, event string, d time.Duration) runFunc {
	w.Machines, w.Event, w.RunTimeout = machines, event, dayTimeout
	if event == machineLoss || event == move {
		w.BeforeEvent = p.beforeEvent
	}
	return func(ctx context.Context, e *workload.Env) ([]workload.Row, error) {
		env := *e
		env.Warm, env.For, env.Before, env.Profile = p.warmup, d, "", 0
		rows, err := w.Run(ctx, &env)
		for i := range rows {
			rows[i].Workload = fmt.Sprintf("%s, %d sockets", name, w.Sockets)
		}
		return rows, err
	}
}

func (p publishedPlan) searchPostRate(ctx context.Context, e *workload.Env) ([]workload.Row, error) {
	env := *e
	env.For, env.Before, env.Profile = p.shortTrial, "", 0
	rows, err := p.posts.Run(ctx, &env)
	for i := range rows {
		rows[i].Workload, rows[i].Curves = "highest post rate", nil
	}
	return rows, err
}
