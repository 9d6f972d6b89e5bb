package roles

import (
	"context"

	"parley/internal/admission"
	"parley/internal/lifecycle"
)

// wireAdmission sets up the admission control that the process's gateways share.
func (w *cell) wireAdmission() error {
	if len(w.Gateways) == 0 {
		return nil
	}
	w.admission = admission.New(nil)
	w.metrics.newRegistry("admission control").MustRegister(w.admission.Collectors()...)
	w.add(lifecycle.Part{Name: "admission control", Run: func(ctx context.Context, ready func()) error {
		sensor, err := admission.NewProcessSensor()
		if err != nil {
			return err
		}
		defer sensor.Close()
		ready()
		w.admission.Run(ctx, sensor.Sample)
		return nil
	}})
	return nil
}
