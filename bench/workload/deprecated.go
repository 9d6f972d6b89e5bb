package workload

import "context"

// CompareBuilds measures the throughput of this build and of Env.Before, if that is set.
//
// Deprecated: Use OpenLoop, which this method calls.
func (t Typical) CompareBuilds(ctx context.Context, e *Env) ([]Row, error) {
	o := OpenLoopSize()
	o.Typical = t
	return o.CompareBuilds(ctx, e)
}
