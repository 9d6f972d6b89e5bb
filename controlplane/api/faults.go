package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/faults"
)

const (
	// faultPrefix begins the shared keys that list the faults, by ID. Only the machines enforce a fault's end.
	faultPrefix      = "faults/"
	faultCallTimeout = 4 * time.Second
)

// faultRecord is a shared value below faultPrefix.
type faultRecord struct {
	ID       string   `json:"id"`
	Kind     string   `json:"kind"`
	Machines []string `json:"machines"`
	Until    int64    `json:"until"`
	Actor    string   `json:"actor"`

	stored []byte
}

func (f faultRecord) String() string {
	return fmt.Sprintf("%s (%s) on %s", f.ID, f.Kind, strings.Join(f.Machines, ", "))
}

// activeFaults returns the faults that were not ended, and whose deadline has not passed.
func (a *Server) activeFaults() (all []faultRecord) {
	for _, v := range a.n.SharedValues(faultPrefix) {
		if f := (faultRecord{stored: v.GetValue()}); json.Unmarshal(f.stored, &f) == nil && f.Until > a.n.Deps.Now().UnixMicro() {
			all = append(all, f)
		}
	}
	return all
}

// addFaults adds the active faults to a health report.
func (a *Server) addFaults(out *controlv1.GetHealthResponse) {
	for _, f := range a.activeFaults() {
		out.Faults = append(out.Faults, &controlv1.Fault{Id: f.ID, Kind: f.Kind, Machines: f.Machines, UntilUs: f.Until, Actor: f.Actor})
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s has injected the fault %s until %s; to end it now, run: parley chaos stop",
			f.Actor, f, time.UnixMicro(f.Until).UTC().Format(time.RFC3339)))
	}
}

// faultTarget is a machine with its part of a fault.
type faultTarget struct {
	state.Machine

	request *machinev1.BeginFaultRequest
}

// InjectFault implements ControlService. An error of kind Unknown means that some machines may have the fault.
func (a *Server) InjectFault(ctx context.Context, r *controlv1.InjectFaultRequest) (*controlv1.InjectFaultResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	targets, err := a.faultTargets(r)
	if err == nil {
		err = a.beginFault(ctx, targets, true)
	}
	if err != nil || r.GetMutation().GetDryRun() {
		return &controlv1.InjectFaultResponse{Done: &controlv1.Done{}}, err
	}
	done, err := a.recordFault(ctx, r)
	if err != nil {
		return nil, err
	}
	// This machine comes last, because it needs the others' responses.
	others := slices.DeleteFunc(slices.Clone(targets), func(t faultTarget) bool { return t.Control == a.n.Config.ID })
	own := slices.DeleteFunc(targets, func(t faultTarget) bool { return t.Control != a.n.Config.ID })
	if err := errors.Join(a.beginFault(ctx, others, false), a.beginFault(ctx, own, false)); err != nil {
		return nil, problem.New(problem.Unknown, "%s; other targets may have the fault", problem.Show(err))
	}
	return &controlv1.InjectFaultResponse{Done: done}, nil
}

// faultTargets validates a request, and returns its machines.
func (a *Server) faultTargets(r *controlv1.InjectFaultRequest) (targets []faultTarget, _ error) {
	var machines []state.Machine
	a.n.FSM.Read(func(s *state.State) { machines = s.SortedMachines() })
	var side []string
	for _, t := range r.GetTargets() {
		i := slices.IndexFunc(machines, func(m state.Machine) bool { return m.Name == t.GetMachine() && m.Address != "" })
		if i < 0 {
			return nil, problem.New(problem.NotFound, "targets: machine %.80q is named twice, or is not in the cluster", t.GetMachine())
		}
		if t.GetDurationUs() < 0 || t.GetDurationUs() > faults.MaxDuration.Microseconds() {
			return nil, problem.Field("duration_us", "must be between 0s and %s", faults.MaxDuration)
		}
		targets = append(targets, faultTarget{machines[i], &machinev1.BeginFaultRequest{
			Id: r.GetId(), Kind: r.GetKind(), DurationUs: t.GetDurationUs(),
			Percent: r.GetPercent(), StallUs: r.GetStallUs(), LatencyUs: r.GetLatencyUs(),
		}})
		side, machines = append(side, node.HostOf(machines[i].Address)), slices.Delete(machines, i, i+1)
	}
	if len(targets) == 0 {
		return nil, problem.Field("targets", "name at least one machine")
	}
	for _, t := range targets {
		t.request.Side = side
	}
	for _, m := range machines {
		if faults.Kind(r.GetKind()).OfNetwork() && slices.Contains(side, node.HostOf(m.Address)) {
			return nil, problem.New(problem.Unsupported,
				"machine %s has the IP address of a target, so a network fault cannot separate them", m.Name)
		}
	}
	return targets, nil
}

// beginFault calls the targets concurrently, and returns the first error.
func (a *Server) beginFault(ctx context.Context, targets []faultTarget, dryRun bool) error {
	ctx, cancel := context.WithTimeout(ctx, faultCallTimeout)
	defer cancel()
	errs := make([]error, len(targets))
	var calls sync.WaitGroup
	for i, t := range targets {
		calls.Go(func() {
			t.request.DryRun = dryRun
			_, err := machinev1connect.NewFaultServiceClient(a.n.LocalEndpoint(t.Machine)).BeginFault(ctx, t.request)
			switch refusal, _ := errors.AsType[*connect.Error](err); {
			case err == nil && dryRun:
				if _, err := faults.End(ctx, faultEndAddr(t.Machine), ""); err != nil {
					errs[i] = problem.New(problem.Precond,
						"a fault on machine %s could not be ended early: %s; open it in the firewall", t.Name, problem.Show(err))
				}
			case err == nil:
			case connect.IsWireError(err):
				errs[i] = problem.New(operator.KindOf(err), "machine %s refuses the fault: %s", t.Name, refusal.Message())
			case operator.KindOf(err) == problem.Unavailable:
				errs[i] = problem.Wrap(err, problem.Unavailable, "machine %s does not respond", t.Name)
			default:
				errs[i] = problem.Wrap(err, problem.Unsupported, "machine %s runs Parley %s, which cannot inject faults; upgrade it", t.Name, t.Build)
			}
		})
	}
	calls.Wait()
	return cmp.Or(errs...)
}

// recordFault audits a fault, and lists it until its deadline.
func (a *Server) recordFault(ctx context.Context, r *controlv1.InjectFaultRequest) (*controlv1.Done, error) {
	longest := time.Duration(slices.Max(collect.Map(r.GetTargets(), (*controlv1.FaultTarget).GetDurationUs))) * time.Microsecond
	// The machines begin a little later.
	listed := longest + faults.StartDelay + faultCallTimeout
	if faults.Kind(r.GetKind()) == faults.Terminate {
		listed += time.Minute // for the handover
	}
	f := faultRecord{
		ID: r.GetId(), Kind: r.GetKind(), Machines: collect.Map(r.GetTargets(), (*controlv1.FaultTarget).GetMachine),
		Until: a.n.Deps.Now().Add(listed).UnixMicro(), Actor: callerOf(ctx).Actor,
	}
	done, err := a.mutate(ctx, nil, state.Note, state.NoteBody{Action: "fault.inject", Object: fmt.Sprintf("%s for %s", f, longest)})
	if err != nil {
		return nil, err
	}
	value, _ := json.Marshal(f) // cannot fail for this type
	change := state.SharedChange{Key: faultPrefix + f.ID, Value: value, Lease: listed.Microseconds()}
	_, _, err = a.n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{change})
	return done, err
}

// EndFaults implements ControlService. It also works without a leader, because a fault may be what prevents one.
func (a *Server) EndFaults(ctx context.Context, r *controlv1.EndFaultsRequest) (*controlv1.EndFaultsResponse, error) {
	all, out := r.GetId() == "", &controlv1.EndFaultsResponse{}
	records := slices.DeleteFunc(a.activeFaults(), func(f faultRecord) bool { return !all && f.ID != r.GetId() })
	if all {
		for _, f := range records {
			for _, m := range f.Machines {
				out.Faults = append(out.Faults, &controlv1.EndedFault{Id: f.ID, Machine: m, Kind: f.Kind})
			}
		}
	} else {
		for _, m := range slices.Compact(slices.Sorted(slices.Values(r.GetMachines()))) {
			out.Faults = append(out.Faults, &controlv1.EndedFault{Id: r.GetId(), Machine: m})
		}
	}
	if r.GetMutation().GetDryRun() {
		return out, nil
	}
	var calls sync.WaitGroup
	for _, e := range out.GetFaults() {
		var m state.Machine
		if a.n.FSM.Read(func(s *state.State) { m = s.Machines[e.GetMachine()] }); m.Address != "" { // or else it was removed
			calls.Go(func() { a.endFault(ctx, m, r, e) })
		}
	}
	calls.Wait()
	if err := a.recordEnd(ctx, records, out, all); err != nil {
		out.Unrecorded = problem.Show(err)
	}
	return out, nil
}

// endFault ends a fault on a machine, and completes the outcome. For a single fault, it also asks for the effect.
func (a *Server) endFault(ctx context.Context, m state.Machine, request *controlv1.EndFaultsRequest, out *controlv1.EndedFault) {
	ctx, cancel := context.WithTimeout(ctx, faultCallTimeout)
	defer cancel()
	if request.GetId() == "" || !request.GetAtDeadline() {
		if received, err := faults.End(ctx, faultEndAddr(m), out.GetId()); err != nil {
			out.Pending = problem.Show(err)
		} else if received && request.GetId() == "" {
			return
		}
	}
	switch r, err := machinev1connect.NewFaultServiceClient(a.n.LocalEndpoint(m)).GetFault(ctx, &machinev1.GetFaultRequest{}); {
	case err != nil:
		out.Pending = cmp.Or(out.GetPending(), "it does not respond")
	case r.GetId() == out.GetId() && r.GetActive():
		out.Pending = cmp.Or(out.GetPending(), "the fault is still in effect")
	case r.GetId() == out.GetId():
		out.Pending, out.Effect, out.Error, out.UptimeUs = "", r.GetEffect(), r.GetError(), r.GetUptimeUs()
	default:
		out.Pending, out.UptimeUs = "", r.GetUptimeUs()
	}
}

func faultEndAddr(m state.Machine) string {
	host, port, _ := net.SplitHostPort(m.Address) // the machine has joined them
	first, _ := strconv.Atoi(port)
	return net.JoinHostPort(host, strconv.Itoa(first+faults.EndPortOffset))
}

// recordEnd stops listing the faults that have ended on all of their machines, and audits that. A drill watches for fault.stop.
func (a *Server) recordEnd(ctx context.Context, records []faultRecord, out *controlv1.EndFaultsResponse, all bool) error {
	if all {
		ids := collect.Map(records, func(f faultRecord) string { return f.ID })
		note := state.NoteBody{Action: operator.AuditStopFaults, Object: strings.Join(ids, " ")}
		if _, err := a.mutate(ctx, nil, state.Note, note); err != nil {
			return err
		}
	}
	for _, f := range records {
		if slices.ContainsFunc(out.GetFaults(), func(e *controlv1.EndedFault) bool { return e.GetId() == f.ID && e.GetPending() != "" }) {
			continue
		}
		if _, err := a.mutate(ctx, nil, state.Note, state.NoteBody{Action: "fault.end", Object: f.String()}); err != nil {
			return err
		}
		change := state.SharedChange{Key: faultPrefix + f.ID, Value: f.stored, Delete: true}
		if _, _, err := a.n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{change}); err != nil {
			return err
		}
	}
	return nil
}
