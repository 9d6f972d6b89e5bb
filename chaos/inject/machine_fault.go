package inject

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/chaos/canary"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/faults"
)

// faultCallTimeout lets a request move on from a control node that a fault has hit.
const faultCallTimeout = 10 * time.Second

// MachineFault is a fault that machines inject into themselves, and end at its deadline.
type MachineFault struct {
	ID       string   `json:"id"`
	Machines []string `json:"machines"`

	began time.Time
	// due means that the deadline is near, so End waits for it.
	due bool
	// evidence is what the machines have reported at the end. It is empty unless the fault has had an effect on one.
	evidence string
	failure  error
}

// NewMachineFault returns a fault that has not begun.
func NewMachineFault(machines ...string) *MachineFault {
	return &MachineFault{ID: strings.ToLower(rand.Text()[:12]), Machines: machines}
}

// request returns the request for f. duration returns how long that lasts on a machine.
func (m *MachineFault) request(f faults.Fault, duration func(machine string) time.Duration) *controlv1.InjectFaultRequest {
	r := &controlv1.InjectFaultRequest{
		Id: m.ID, Kind: string(f.Kind), StallUs: f.Stall.Microseconds(), LatencyUs: f.Latency.Microseconds(),
		Percent: int32(f.Percent), //nolint:gosec // validated
	}
	for _, name := range m.Machines {
		r.Targets = append(r.Targets, &controlv1.FaultTarget{Machine: name, DurationUs: duration(name).Microseconds()})
	}
	return r
}

// Begin injects f, which takes effect after faults.StartDelay. It retries until ctx is done.
func (m *MachineFault) Begin(ctx context.Context, api API, f faults.Fault) error {
	r := m.request(f, func(string) time.Duration { return f.For })
	return canary.Retry(ctx, canary.Recoverable, func() error { return m.send(ctx, api, r) })
}

// send makes one attempt to inject the fault. It succeeds if the outcome is unknown, which End then shows.
func (m *MachineFault) send(ctx context.Context, api API, r *controlv1.InjectFaultRequest) error {
	call, cancel := context.WithTimeout(ctx, faultCallTimeout)
	defer cancel()
	// A read can be repeated, so it finds a control node that responds.
	if _, err := api.ListNodes(call, &controlv1.ListNodesRequest{}); err != nil {
		return err
	}
	m.began = time.Now()
	if _, err := api.InjectFault(call, r); operator.KindOf(err) != problem.Unknown && !operator.Silent(err) {
		return err
	}
	return nil
}

// End ends the fault, and waits until all machines have confirmed that or ctx is done.
func (m *MachineFault) End(ctx context.Context, api API) error {
	var outcomes []*controlv1.EndedFault
	if err := canary.Retry(ctx, canary.Recoverable, func() error {
		call, cancel := context.WithTimeout(ctx, faultCallTimeout)
		defer cancel()
		r, err := api.EndFaults(call, &controlv1.EndFaultsRequest{Id: m.ID, Machines: m.Machines, AtDeadline: m.due})
		if err != nil {
			return err
		}
		outcomes = r.GetFaults()
		if i := slices.IndexFunc(outcomes, func(e *controlv1.EndedFault) bool { return e.GetPending() != "" }); i >= 0 {
			return fmt.Errorf("machine %s has not confirmed the end of the fault: %s", outcomes[i].GetMachine(), outcomes[i].GetPending())
		}
		if r.GetUnrecorded() != "" {
			return fmt.Errorf("the end of the fault is not recorded: %s", r.GetUnrecorded())
		}
		return nil
	}); err != nil {
		return err
	}
	var seen []string
	for _, e := range outcomes {
		switch {
		case e.GetError() != "":
			m.failure = errors.Join(m.failure, fmt.Errorf("machine %s: %s", e.GetMachine(), e.GetError()))
		case e.GetEffect() != "":
			seen = append(seen, "machine "+e.GetMachine()+" "+e.GetEffect())
		case !m.began.IsZero() && e.GetUptimeUs() > 0 && e.GetUptimeUs() < time.Since(m.began).Microseconds(): // as by systemd's watchdog
			seen = append(seen, "machine "+e.GetMachine()+" was restarted during the fault")
		}
	}
	m.evidence = strings.Join(seen, "; ")
	return nil
}

// Failure returns the errors with which machines have failed to inject the fault. It is valid after End.
func (m *MachineFault) Failure() error { return m.failure }

// injectsItself reports whether a target of the step gets the fault from its machines, and not from the runner.
func (s Step) injectsItself(n Node) bool { return s.Do.OnMachines() && len(n.machines) > 0 }

// machinesOf returns the machines that inject the step's fault into some nodes.
func (s Step) machinesOf(nodes []Node) (machines []string) {
	for _, n := range nodes {
		if s.injectsItself(n) {
			machines = append(machines, n.machines...)
		}
	}
	slices.Sort(machines)
	return slices.Compact(machines)
}

// CheckMachines asks the machines of the step's targets whether they would inject its fault. It returns the other targets.
func (s Step) CheckMachines(ctx context.Context, api API) (others []Node, err error) {
	if machines := s.machinesOf(s.Targets); len(machines) > 0 {
		r := NewMachineFault(machines...).request(s.Strength(), func(string) time.Duration { return s.For })
		r.Mutation = &controlv1.Mutation{DryRun: true}
		_, err = api.InjectFault(ctx, r)
	}
	return slices.DeleteFunc(slices.Clone(s.Targets), s.injectsItself), err
}

// injectIntoMachines begins the fault on the targets that are machines, and signals the others.
func (j *injection) injectIntoMachines(ctx context.Context) error {
	if machines := j.machinesOf(j.nodes); len(machines) > 0 {
		j.machineFault = NewMachineFault(machines...)
		broken := fmt.Sprintf("the fault %s (%s) may last until its deadline on %s", j.machineFault.ID, j.Do, strings.Join(machines, ", "))
		if err := j.beforeChange(Undo{Broken: broken, End: j.machineFault}); err != nil {
			return err
		}
		r := j.machineFault.request(j.Strength(), func(machine string) time.Duration {
			return j.For + j.bootDelay(j.nodes[slices.IndexFunc(j.nodes, func(n Node) bool { return slices.Contains(n.machines, machine) })])
		})
		if err := j.await(ctx, func(ctx context.Context) error { return j.machineFault.send(ctx, j.API, r) }); err != nil {
			return err
		}
	}
	return j.signal(ctx)
}

// addMachineOutcome adds the machines' evidence after the revert, and returns their errors.
func (j *injection) addMachineOutcome() error {
	f := j.machineFault
	if f == nil {
		return nil
	}
	if j.evidence = strings.Trim(j.evidence+"; "+f.evidence, "; "); f.failure != nil {
		return fmt.Errorf("cannot inject fault %s: %w", j.Step, f.failure)
	}
	return nil
}
