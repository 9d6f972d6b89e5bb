package cluster

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
)

// followDrain shows the progress of a drain, or of its undoing, while await runs.
func followDrain(
	cmd *cobra.Command, started *controlv1.Drain, await func(progress func(*controlv1.Drain)) (*controlv1.Drain, error),
) (*controlv1.Drain, error) {
	left := func(d *controlv1.Drain) int64 { return int64(d.GetPrimaries() + d.GetStandbys()) }
	total := left(started)
	bar := cmdutil.NewProgress(cmd.ErrOrStderr(), "primaries and standbys moved:", total)
	last, err := await(func(d *controlv1.Drain) {
		total = max(total, left(d))
		bar.Set(total-left(d), total)
		bar.SetStatus(describeRemainder(d))
	})
	bar.Stop()
	if cmd.Context().Err() != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, "the cluster continues; see: parley status"))
		return last, cmd.Context().Err()
	}
	if printWarnings(cmd, last.GetWarnings()); err == nil && last.GetSockets() > 0 {
		printWarnings(cmd, []string{fmt.Sprintf("%d clients are still connected to the drained edges; check that the load balancer "+
			"follows /readyz, or that clients know another edge", last.GetSockets())})
	}
	return last, err
}

// describeRemainder lists what a drain has yet to move.
func describeRemainder(d *controlv1.Drain) string {
	var parts []string
	for _, left := range []struct {
		n    int32
		what string
	}{{d.GetPrimaries(), "primaries"}, {d.GetStandbys(), "standbys"}, {d.GetSockets(), "clients"}} {
		if left.n > 0 {
			parts = append(parts, fmt.Sprint(left.n, " ", left.what))
		}
	}
	if d.GetLeader() {
		parts = append(parts, "the leader")
	}
	if len(parts) == 0 {
		return ""
	}
	return "left: " + strings.Join(parts, ", ")
}

func drainTable(drains ...*controlv1.Drain) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"DRAIN", "PHASE", "PRIMARIES LEFT", "STANDBYS LEFT", "CLIENTS LEFT", "SINCE", "BY", "REASON"}}
	for _, d := range drains {
		phase := d.GetPhase()
		if d.GetStuck() {
			phase += ", stuck"
		}
		count := func(n int32) string { return strconv.Itoa(int(n)) }
		t.Add(operator.DrainName(d), phase, count(d.GetPrimaries()), count(d.GetStandbys()), count(d.GetSockets()),
			cmdutil.FormatTime(max(d.GetBeganUs(), d.GetUndoneUs())), cmdutil.OrDash(d.GetActor()), cmdutil.OrDash(d.GetReason()))
	}
	return t
}
