package roles

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// engineCheckInterval is how often the cell's engines are asked how they are: each look is a connection
// to every server that the config names.
const engineCheckInterval = time.Minute

// watchEngines tells of each engine what Check would find, until ctx ends.
func (w *cell) watchEngines(ctx context.Context, ready func()) error {
	up := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "parley_engine_up", Help: "1 if all servers of an engine that the cell's config names were there a minute ago, and as the cell needs them.",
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
	case ctx.Err() != nil: // the cell stops: that says nothing of the engine
	case err != nil:
		up.Set(0)
		w.log.Info("an engine is not as it should be", "engine", g.name, "err", err)
	default:
		up.Set(1)
	}
}
