package serve

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"

	"connectrpc.com/connect"

	"parley/app/serve/internal/program"
	machinev1 "parley/internal/gen/parley/machine/v1"
)

// errUpgrade makes Run execute the installed binary.
var errUpgrade = errors.New("the leader has requested a restart with the installed version")

// execInstalled replaces the process. If that fails, it returns, and the machine starts again with the running version.
// The new ID lets the leader see that.
func execInstalled(p *program.Program, log *slog.Logger) {
	log.Error("failed to restart with the installed version; continuing with the running one", "err", p.Exec())
	p.ID = rand.Text()
}

// upgradeAPI implements UpgradeService.
type upgradeAPI struct{ *server }

// GetProcess implements UpgradeService.
func (u upgradeAPI) GetProcess(context.Context, *machinev1.GetProcessRequest) (*machinev1.GetProcessResponse, error) {
	out := &machinev1.GetProcessResponse{Id: u.program.ID, Version: u.Build, Starting: !u.started.Load(), Stopping: u.stopping.Load()}
	if err := u.checkServing(); err != nil {
		out.NotReady = u.summarize(err)
	}
	return out, nil
}

// GetBuilds implements UpgradeService.
func (u upgradeAPI) GetBuilds(ctx context.Context, r *machinev1.GetBuildsRequest) (*machinev1.GetBuildsResponse, error) {
	running, err := u.program.Running(ctx)
	if err != nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, err)
	}
	out := &machinev1.GetBuildsResponse{Name: u.id.Name, Running: running, Installed: running, Replaced: u.program.Replaced()}
	if out.GetReplaced() {
		out.Installed, err = u.program.Installed(ctx)
	}
	if err == nil && r.GetCheckConfig() && out.GetInstalled().GetVersion() != running.GetVersion() {
		err = u.program.CheckConfig(ctx)
	}
	if err != nil {
		out.Error = err.Error()
	}
	return out, nil
}

// Restart implements UpgradeService. It checks the binary again, which may have changed since the upgrade began.
func (u upgradeAPI) Restart(ctx context.Context, r *machinev1.RestartRequest) (*machinev1.RestartResponse, error) {
	if r.GetProcessId() != u.program.ID {
		return nil, connect.NewError(connect.CodeAborted, errors.New("the machine has restarted already"))
	}
	installed, err := u.program.Installed(ctx)
	switch {
	case err != nil:
	case installed.GetVersion() != r.GetVersion():
		err = fmt.Errorf("%s has version %s, not %s", u.program.Path, installed.GetVersion(), r.GetVersion())
	default:
		err = u.program.CheckConfig(ctx)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	} else if err != nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, err)
	}
	u.log.Warn("restarting with the installed version", "running", u.Build, "installed", r.GetVersion())
	u.stop(errUpgrade)
	return &machinev1.RestartResponse{}, nil
}
