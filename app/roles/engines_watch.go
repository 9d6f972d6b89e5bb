package roles

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// engineCheckInterval is the time between database health checks. Each check connects to every
// configured server.
const engineCheckInterval = time.Minute

// watchEngines periodically checks each database and exports the result as a metric until ctx is
// done.
func (w *cell) watchEngines(ctx context.Context, ready func()) error {
	up := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "parley_engine_up", Help: "1 if all configured servers of the database were reachable and correctly set up at the last check (once per minute), otherwise 0.",
	}, []string{"engine"})
	w.metrics.newRegistry("engines").MustRegister(up)
	ready()
	engines := []engine{{name: "etcd", used: true, check: func(ctx context.Context) error { return checkEtcd(ctx, w.Etcd, w.identity) }}}
	engines = append(engines, w.Stores.all(slog.New(slog.DiscardHandler))...)
	t := time.NewTicker(engineCheckInterval)
	defer t.Stop()
	for {
		var all sync.WaitGroup
		for _, g := range engines {
			if g.used {
				all.Go(func() { w.watchEngine(ctx, g, up.WithLabelValues(g.name)) })
			}
		}
		all.Wait()
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		}
	}
}

func (w *cell) watchEngine(ctx context.Context, g engine, up prometheus.Gauge) {
	checkCtx, cancel := context.WithTimeout(ctx, engineCheckTimeout)
	defer cancel()
	err := g.check(checkCtx)
	switch {
	case ctx.Err() != nil: // shutting down; the result is meaningless
	case err != nil:
		up.Set(0)
		w.log.Info("database health check failed", "engine", g.name, "err", err)
	default:
		up.Set(1)
	}
}
