package workload

import "context"

// CompareBuilds measures the throughput of this build and of Env.Before, if that is set.
//
// Deprecated: Use OpenLoop, which this method calls.
func (t Typical) CompareBuilds(ctx context.Context, e *Env) ([]Row, error) {
	if e.Before == "" {
		return nil, nil
	}
	o, env := OpenLoopSize(), *e
	o.Typical, env.Floor = t, false
	return o.Run(ctx, &env)
}
