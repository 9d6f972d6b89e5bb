package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"connectrpc.com/connect"
	"golang.org/x/sync/errgroup"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/controlplane/upgrade"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
)

const (
	// buildCheckTimeout covers a machine's runs of its installed binary, and is below the timeout of an operator's call.
	buildCheckTimeout = 25 * time.Second
	maxBuildChecks    = 128
)

func (a *Server) upgradeClient(m state.Machine) machinev1connect.UpgradeServiceClient { //nolint:ireturn // it is generated
	const maxResponse = 64 << 10
	web, url := a.n.LocalEndpoint(m)
	return machinev1connect.NewUpgradeServiceClient(web, url, connect.WithReadMaxBytes(maxResponse))
}

// inspectForUpgrade collects the input for the plan of an upgrade.
func (a *Server) inspectForUpgrade(ctx context.Context, r *controlv1.StartUpgradeRequest) (c upgrade.Cluster, err error) {
	survey := a.n.SurveyMachines(ctx)
	only, onlyErr := machineNames(survey, r.GetOnly())
	excluded, err := machineNames(survey, r.GetExclude())
	if err = cmp.Or(onlyErr, err, a.checkReconciled()); err != nil {
		return c, err
	}
	c.Machines, c.Layout = a.surveyBuilds(ctx, survey, true), a.upgradeLayout()
	for i, m := range c.Machines {
		c.Machines[i].Excluded = slices.Contains(excluded, m.Name) || len(only) > 0 && !slices.Contains(only, m.Name)
	}
	if c.Health, err = a.GetHealth(ctx, &controlv1.GetHealthRequest{}); err != nil {
		return c, err
	}
	backups, err := a.GetBackupStatus(ctx, &controlv1.GetBackupStatusRequest{ProblemsOnly: true, PageSize: 1})
	c.Backups = backups.GetCells()
	return c, err
}

func machineNames(survey node.MachineSurvey, refs []string) (names []string, _ error) {
	for _, ref := range refs {
		m, err := survey.Find(ref)
		if err != nil {
			return nil, err
		}
		names = append(names, m.Name)
	}
	return names, nil
}

func (a *Server) upgradeLayout() (l upgrade.Layout) {
	a.n.FSM.Read(func(s *state.State) { l = upgrade.LayoutOf(s, a.n.Config.ID) })
	return l
}

// surveyBuilds asks the machines for their running and installed builds. A machine that advertises no address has no record, so
// an empty survey stands for this one.
func (a *Server) surveyBuilds(ctx context.Context, survey node.MachineSurvey, checkConfig bool) []upgrade.Machine {
	if len(survey) == 0 {
		survey = node.MachineSurvey{{Machine: a.soleMachine(a.n.Config.ID), Status: node.Status{ID: a.n.Config.ID}}}
	}
	out := make([]upgrade.Machine, len(survey))
	var all errgroup.Group
	all.SetLimit(maxBuildChecks)
	for i, m := range survey {
		all.Go(func() error {
			out[i] = a.askForBuilds(ctx, m, checkConfig)
			return nil
		})
	}
	_ = all.Wait() // each machine has its own error
	return out
}

func (a *Server) soleMachine(name string) state.Machine {
	return state.Machine{Name: name, Control: a.n.Config.ID}
}

func (a *Server) askForBuilds(ctx context.Context, m node.MachineStatus, checkConfig bool) upgrade.Machine {
	out := upgrade.Machine{Machine: m.Machine}
	if m.Health() != node.MachineUp {
		out.Unavailable = "it is " + m.Health()
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, buildCheckTimeout)
	defer cancel()
	builds, err := a.upgradeClient(m.Machine).GetBuilds(ctx, &machinev1.GetBuildsRequest{CheckConfig: checkConfig})
	switch {
	case err == nil && m.Version == 0: // it has no record
		out.Name, out.Builds = builds.GetName(), builds
	case err == nil:
		out.Builds = builds
	default: // release 0.3.0 passes an unknown path to the console
		out.Unsupported = connect.CodeOf(err) == connect.CodeUnimplemented || connect.CodeOf(err) == connect.CodeUnknown
		out.Unavailable = "it has not reported its versions (" + rpcMessage(err) + ")"
	}
	return out
}
