package roles

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"parley/internal/testutil"
)

// The gauge reflects each health check, except a check canceled by the cell's shutdown.
func TestWatchEngine_GaugeReflectsHealthChecks(t *testing.T) {
	w := &cell{log: slog.New(slog.DiscardHandler)}
	up := prometheus.NewGauge(prometheus.GaugeOpts{Name: "up", Help: "As parley_engine_up."})
	ended, end := context.WithCancel(t.Context())
	end()
	for _, c := range []struct {
		what  string
		ctx   context.Context //nolint:containedctx // argument for a single call
		found error
		want  float64
	}{
		{"all is well", t.Context(), nil, 1},
		{"the cell ends", ended, context.Canceled, 1},
		{"a server is away", t.Context(), errors.New("no answer"), 0},
		{"it is back", t.Context(), nil, 1},
	} {
		w.watchEngine(c.ctx, engine{name: "redis", check: func(context.Context) error { return c.found }}, up)
		var m dto.Metric
		testutil.Must(t, up.Write(&m))
		if got := m.GetGauge().GetValue(); got != c.want {
			t.Errorf("%s: %v, want %v", c.what, got, c.want)
		}
	}
}
