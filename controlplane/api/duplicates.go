package api

import (
	"context"
	"fmt"
	"strings"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
)

// duplicateNotice is how long the status names a machine whose data directory has run twice.
const duplicateNotice = 24 * time.Hour

// checkSoleProcess refuses a machine's new address while a process with its identity may serve at the recorded one. An Invalid error
// makes the caller stop. A process that is still starting does not cause that, because it may turn out to have an outdated copy.
func (a *Server) checkSoleProcess(ctx context.Context, recorded, announced state.Machine) error {
	other := a.probeMachine(ctx, recorded)
	switch responds := other != nil; {
	case responds && other.GetControlAddr() == announced.ControlAddr: // the caller itself, which has changed between a name and an IP address
		return nil
	case responds && !other.GetStarting():
		record := []state.SharedChange{{Key: state.DuplicatePrefix + recorded.Name, Value: []byte(announced.Address)}}
		if _, _, err := a.n.Propose(state.PutShared, node.CallerInfo{}, record); err != nil {
			return err
		}
		return problem.New(problem.Invalid, "machine %s is running at %s", recorded.Name, recorded.Address)
	case responds, recorded.IsAgent() && recorded.HasCell() && !recorded.Stopping && !a.lead.IsDown(recorded.Name):
		return problem.New(problem.Unavailable, "machine %s may still run at %s", recorded.Name, recorded.Address)
	default:
		return nil
	}
}

// machineProcess is the process that responds for a machine.
type machineProcess interface {
	GetControlAddr() string
	GetStarting() bool
}

// probeMachine returns the process that runs as a machine at its recorded address, or nil.
func (a *Server) probeMachine(ctx context.Context, m state.Machine) machineProcess { //nolint:ireturn // it has two types
	if m.IsAgent() {
		if r := a.n.ProbeAgent(ctx, m.ControlAddr); r.GetName() == m.Name {
			return r
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, node.ProbeTimeout)
	defer cancel()
	if r, err := a.n.MachineClient(m).Describe(ctx, &machinev1.DescribeRequest{}); err == nil && r.GetControlId() == m.Control {
		return r
	}
	return nil
}

// duplicateFindings names the machines whose data directories have run twice.
func (a *Server) duplicateFindings(survey node.MachineSurvey) (findings []string) {
	for _, v := range a.n.SharedValues(state.DuplicatePrefix) {
		m, err := survey.Find(strings.TrimPrefix(v.GetKey(), state.DuplicatePrefix))
		if at := time.UnixMicro(v.GetModifiedUs()); err == nil && a.n.Deps.Now().Sub(at) < duplicateNotice {
			findings = append(findings, fmt.Sprintf("machine %s has a duplicate: a process with a copy of its data directory ran at %s, "+
				"and was stopped at %s; keep that one from starting again", m.Name, v.GetValue(), at.UTC().Format(time.RFC3339)))
		}
	}
	return findings
}
