package serve

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"connectrpc.com/connect"

	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/faults"
	"parley/internal/transport/impair"
)

// errFault makes Run replace the process once the roles have stopped.
var errFault = errors.New("a drill has terminated this machine")

// processFaults outlives the restarts of the roles.
type processFaults struct {
	*faults.Injector

	lifetime func() context.Context
	started  time.Time
}

// startFaults prepares the process for faults. If one has restarted it, startFaults waits until that ends.
func (c Config) startFaults(ctx context.Context, in *faults.Injector) *processFaults {
	if c.AllowFaults {
		impair.Enable()
	}
	p := &processFaults{Injector: in, lifetime: func() context.Context { return ctx }, started: time.Now()}
	in.AwaitDowntime(ctx)
	return p
}

// faultAPI implements FaultService.
type faultAPI struct{ *server }

// BeginFault implements FaultService.
func (a faultAPI) BeginFault(_ context.Context, r *machinev1.BeginFaultRequest) (*machinev1.BeginFaultResponse, error) {
	f := faults.Fault{
		ID: r.GetId(), Kind: faults.Kind(r.GetKind()), For: time.Duration(r.GetDurationUs()) * time.Microsecond, Percent: int(r.GetPercent()),
		Stall: time.Duration(r.GetStallUs()) * time.Microsecond, Latency: time.Duration(r.GetLatencyUs()) * time.Microsecond, Side: r.GetSide(),
	}
	m := faults.Machine{Host: a.Advertise, ClusterPort: a.ClusterPort, Shutdown: func() { a.stop(errFault) }}
	for _, l := range a.publicListeners() {
		_, port, _ := net.SplitHostPort(l.Addr) // the configuration is valid
		number, _ := strconv.Atoi(port)
		m.PublicPorts = append(m.PublicPorts, number)
	}
	var err error
	switch {
	case !a.AllowFaults:
		err = problem.New(problem.Denied, "its configuration does not allow faults; restart it with allow_faults")
	case a.stopping.Load():
		err = problem.New(problem.Unavailable, "it is stopping")
	default:
		err = a.faults.Inject(a.faults.lifetime(), m, f, r.GetDryRun()) //nolint:contextcheck // the fault outlives the request
	}
	if err != nil {
		return nil, connect.NewError(operator.Code(problem.KindOf(err)), errors.New(summarize(err)))
	}
	return &machinev1.BeginFaultResponse{}, nil
}

// GetFault implements FaultService.
func (a faultAPI) GetFault(context.Context, *machinev1.GetFaultRequest) (*machinev1.GetFaultResponse, error) {
	r := a.faults.Result()
	out := &machinev1.GetFaultResponse{Id: r.ID, Active: r.Active, Effect: r.Effect, UptimeUs: time.Since(a.faults.started).Microseconds()}
	if r.Err != nil {
		out.Error = summarize(r.Err)
	}
	return out, nil
}

// listenDelayable is a network.Network.Listen whose connections a fault can delay.
func listenDelayable(ctx context.Context, addr string) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return impair.Listener(l), nil
}
