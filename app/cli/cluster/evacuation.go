package cluster

import (
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

func evacuationCommand() *cobra.Command {
	pause := &cobra.Command{
		Use: "pause", Short: "Stop evacuating slow machines, and return an evacuated one to service", Args: cmdutil.ExactArgs(),
		Long: "Turn automatic evacuation off until `parley evacuation resume`. Verdicts and failovers continue, and\n" +
			"`parley status` warns of the pause. Workspaces that have left a machine stay where they are.",
		Example: `  # Keep workspaces in place during maintenance
  parley evacuation pause --reason maintenance`,
	}
	resume := &cobra.Command{
		Use: "resume", Short: "Evacuate slow machines automatically again", Args: cmdutil.ExactArgs(),
		Example: `  # End a pause
  parley evacuation resume`,
	}
	request := &controlv1.SetEvacuationPauseRequest{Paused: true}
	pause.Flags().StringVar(&request.Reason, "reason", "", "text for the status and the events, up to 80 characters")
	sendPause(pause, request, "paused")
	sendPause(resume, &controlv1.SetEvacuationPauseRequest{}, "resumed")
	return cmdutil.Group("evacuation", "Pause or resume the evacuation of slow machines", pause, resume)
}

// sendPause makes cmd send a request, and report that evacuation is in the given state.
func sendPause(cmd *cobra.Command, request *controlv1.SetEvacuationPauseRequest, state string) {
	request.Mutation = &controlv1.Mutation{}
	cmd.Flags().BoolVar(&request.Mutation.DryRun, "dry-run", false, "preview the change without applying it")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.SetEvacuationPause(cmd.Context(), request)
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), state+" evacuation")
		t := cmdutil.Table{Head: []string{"EVACUATION", "RETURNED TO SERVICE"}}
		t.Add(state, cmdutil.OrDash(strings.Join(r.GetReturned(), ", ")))
		return cmdutil.Show(cmd, r, t)
	})
}
