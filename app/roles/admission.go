package roles

import (
	"context"
	"time"

	"parley/internal/admission"
	"parley/internal/lifecycle"
	"parley/internal/topology"
)

// wireAdmission sets up the admission control that the process's gateways share.
func (w *cell) wireAdmission() error {
	if len(w.Gateways) == 0 {
		return nil
	}
	w.admission = admission.New(func(ws topology.WorkspaceID) admission.Limits {
		l := w.registry.Limits(ws)
		return admission.Limits{Weight: l.Weight, PostsPerS: l.PostsPerS, RequestsPerS: l.RequestsPerS}
	})
	metrics := w.metrics.newRegistry("admission control")
	metrics.MustRegister(w.admission.Collectors()...)
	w.usageMetrics, w.cores = newUsageMetrics(metrics), admission.Cores()
	w.add(lifecycle.Part{Name: "admission control", Run: func(ctx context.Context, ready func()) error {
		sensor, err := admission.NewProcessSensor()
		if err != nil {
			return err
		}
		defer sensor.Close()
		ready()
		w.admission.Run(ctx, func(ctx context.Context, period time.Duration) time.Duration {
			if w.admission.Yielding() { // garbage collection would otherwise leave no processor to poll the network
				w.pacer.AddSpareProcessors()
			}
			return sensor.Sample(ctx, period)
		})
		return nil
	}})
	return nil
}
