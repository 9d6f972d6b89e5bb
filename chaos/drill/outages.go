package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"parley/client"
	"parley/internal/sleep"
)

// engineCommandTimeout bounds one order to the script of the engines: Cassandra takes half a
// minute to start, and two on a busy machine.
const engineCommandTimeout = 6 * time.Minute

// Spans of the engines' drills; longer ones are a third in the short form.
const (
	outageDuration      = 15 * time.Second
	hangDuration        = 30 * time.Second
	kafkaOutageDuration = 60 * time.Second
)

// postgresHangBudget is what a post may wait when Postgres falls silent: each process finds
// that out by itself, by a look a second and two seconds for the answer, and a post may
// meet two of them that have not yet.
const postgresHangBudget = 5 * time.Second

// engineOutageDrills are the drills in which an engine of the target goes away.
func engineOutageDrills() []Drill {
	return []Drill{
		{
			Name: "cassandra-node-kill", Title: "one of three Cassandra nodes is killed", P99: 2 * time.Second, Max: 5 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.killAndRestartEngine(ctx, "cassandra-2", outageDuration)
			},
		}, {
			Name: "cassandra-node-stands", Title: "one of three Cassandra nodes stands still for 30 s", P99: 4 * time.Second, Max: 6 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.suspendEngine(ctx, "cassandra-2") },
		}, {
			Name: "cassandra-quorum-gone", Title: "two of three Cassandra nodes are killed", P99: time.Minute, Max: time.Minute,
			Do: func(ctx context.Context, w *cluster) error {
				return errors.Join(w.controlEngine(ctx, "kill", "cassandra-1"), w.killAndRestartEngine(ctx, "cassandra-2", outageDuration), w.controlEngine(ctx, "start", "cassandra-1"))
			},
		}, {
			Name: "kafka-broker-kill", Title: "one of three Kafka brokers is killed", P99: 2 * time.Second, Max: 5 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.killAndRestartEngine(ctx, "kafka-2", outageDuration)
			},
		}, {
			Name: "kafka-gone", Title: "all Kafka brokers are killed", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.killAndRestartEngine(ctx, "kafka", kafkaOutageDuration)
			},
		}, {
			Name: "redis-kill", Title: "Redis is killed", Short: true, P99: 5 * time.Second, Max: 12 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.killAndRestartEngine(ctx, "redis", outageDuration)
			},
		}, {
			Name: "redis-stands", Title: "Redis stands still for 30 s", P99: 5 * time.Second, Max: 12 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.suspendEngine(ctx, "redis") },
		}, {
			Name: "redis-empty", Title: "Redis is killed and comes back empty", P99: 5 * time.Second, Max: 12 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return errors.Join(w.controlEngine(ctx, "wipe", "redis"), sleep.For(ctx, w.outageLength(outageDuration)))
			},
		}, {
			Name: "postgres-kill", Title: "Postgres is killed", Short: true, P99: 2 * time.Second, Max: 3 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.killAndRestartEngine(ctx, "postgres", outageDuration)
			},
		}, {
			Name: "postgres-stands", Title: "Postgres stands still for 30 s", P99: postgresHangBudget, Max: 6 * time.Second,
			Do: func(ctx context.Context, w *cluster) error { return w.suspendEngine(ctx, "postgres") },
		}, {
			Name: "elasticsearch-kill", Title: "Elasticsearch is killed", Short: true, P99: 2 * time.Second, Max: 2 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.searchDuring(ctx, true, func() error { return w.killAndRestartEngine(ctx, "elasticsearch", outageDuration) })
			},
		}, {
			Name: "elasticsearch-stands", Title: "Elasticsearch stands still for 30 s", P99: 2 * time.Second, Max: 2 * time.Second,
			Do: func(ctx context.Context, w *cluster) error {
				return w.searchDuring(ctx, true, func() error { return w.suspendEngine(ctx, "elasticsearch") })
			},
		},
	}
}

// killAndRestartEngine kills an engine, or a node of it, and starts it again after a while.
func (w *cluster) killAndRestartEngine(ctx context.Context, target string, d time.Duration) error {
	if err := w.controlEngine(ctx, "kill", target); err != nil {
		return err
	}
	err := sleep.For(ctx, w.outageLength(d))
	return errors.Join(err, w.controlEngine(ctx, "start", target))
}

// suspendEngine lets an engine, or a node of it, stand still for a while.
func (w *cluster) suspendEngine(ctx context.Context, target string) error {
	if err := w.controlEngine(ctx, "stop", target); err != nil {
		return err
	}
	err := sleep.For(ctx, w.outageLength(hangDuration))
	return errors.Join(err, w.controlEngine(ctx, "cont", target))
}

// searchInterval is how often somebody searches while the index is away, and searchMax
// how long an answer may take; searchLate is for the short form, which judges no slowness.
const (
	searchInterval         = 500 * time.Millisecond
	searchTimeout          = 2 * time.Second
	shortModeSearchTimeout = 15 * time.Second
)

// searchDuring has somebody search while do lasts: every search must be answered in
// time, and, if the index is away, some must say that they only cover what is recent.
func (w *cluster) searchDuring(ctx context.Context, wantDegraded bool, do func() error) error {
	c, _, err := w.client(0)
	if err != nil {
		return err
	}
	defer c.Close()
	timeout := searchTimeout
	if w.cfg.Short {
		timeout = shortModeSearchTimeout
	}
	done := make(chan error, 1)
	go func() { done <- do() }()
	degraded := 0
	for {
		began := time.Now()
		searchCtx, cancel := context.WithTimeout(ctx, timeout)
		page, err := c.Search(searchCtx, client.SearchQuery{Text: "the"})
		cancel()
		if err != nil {
			return errors.Join(fmt.Errorf("a search after %s: %w", time.Since(began), err), <-done)
		}
		if page.Degraded {
			degraded++
		}
		select {
		case err := <-done:
			if err == nil && wantDegraded && degraded == 0 {
				err = errors.New("no search said that the index was away")
			}
			return err
		case <-time.After(searchInterval):
		}
	}
}
