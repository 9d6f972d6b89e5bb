package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

// ifChanged is what a flag says, nil if it was not given: that stays as it is.
func ifChanged[T any](f *pflag.FlagSet, name string, value *T) *T {
	if !f.Changed(name) {
		return nil
	}
	return value
}

// requireAnyFlag refuses a command that changes nothing.
func requireAnyFlag(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return nil
		}
	}
	return usage("nothing is to change; give one of --%s", strings.Join(names, ", --"))
}

func regionUpdate() *cobra.Command {
	cmd := &cobra.Command{Use: "update REGION", Short: "Name other etcd members of a region", Args: exactArgs("REGION")}
	etcd := cmd.Flags().StringSlice("etcd", nil, "host:port of the region's etcd members, all of them")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "etcd"); err != nil {
			return err
		}
		r, err := c.UpdateRegion(cmd.Context(), connect.NewRequest(&controlv1.UpdateRegionRequest{Id: args[0], EtcdEndpoints: *etcd, Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "region "+args[0]+" changed")
		return show(cmd, r.Msg, regionTable(r.Msg.GetRegion()))
	})
	return cmd
}

func capacityFlags(f *pflag.FlagSet) *controlv1.Capacity {
	c := &controlv1.Capacity{}
	f.Int64Var(&c.Workspaces, "max-workspaces", 0, "how many workspaces it was built for (0 = no limit)")
	f.Int64Var(&c.Connections, "max-connections", 0, "how many connections it was built for (0 = no limit)")
	f.Float64Var(&c.PostsPerS, "max-posts-per-s", 0, "how many posts a second it was built for (0 = no limit)")
	return c
}

func cellUpdate() *cobra.Command {
	cmd := &cobra.Command{Use: "update CELL", Short: "Change what is noted about a cell", Args: exactArgs("CELL")}
	f := cmd.Flags()
	to := capacityFlags(f)
	labels := f.StringToString("label", nil, "labels like rack=b, in place of all that it has; --label \"\" takes them away")
	protected := f.Bool("protected", false, "the cell can't be deleted")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "max-workspaces", "max-connections", "max-posts-per-s", "label", "protected"); err != nil {
			return err
		}
		r := &controlv1.UpdateCellRequest{Id: args[0], Protected: ifChanged(f, "protected", protected), Mutation: m}
		if f.Changed("label") {
			r.Labels = &controlv1.Labels{All: *labels}
		}
		if f.Changed("max-workspaces") || f.Changed("max-connections") || f.Changed("max-posts-per-s") {
			current, err := c.GetCell(cmd.Context(), connect.NewRequest(&controlv1.GetCellRequest{Id: args[0]}))
			if err != nil {
				return err
			}
			r.Capacity = mergeCapacity(f, current.Msg.GetCell().GetCapacity(), to)
			m.ExpectedVersion = cmp.Or(m.GetExpectedVersion(), current.Msg.GetCell().GetVersion()) // nobody's change in between is undone
		}
		done, err := c.UpdateCell(cmd.Context(), connect.NewRequest(r))
		if err != nil {
			return err
		}
		printChange(cmd, done.Msg.GetDone(), "cell "+args[0]+" changed")
		return show(cmd, done.Msg, cellTable(done.Msg.GetCell()))
	})
	return cmd
}

// mergeCapacity is a capacity with what the flags say.
func mergeCapacity(f *pflag.FlagSet, current, to *controlv1.Capacity) *controlv1.Capacity {
	if f.Changed("max-workspaces") {
		current.Workspaces = to.GetWorkspaces()
	}
	if f.Changed("max-connections") {
		current.Connections = to.GetConnections()
	}
	if f.Changed("max-posts-per-s") {
		current.PostsPerS = to.GetPostsPerS()
	}
	return current
}

func workspaceUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update WORKSPACE", Short: "Change a workspace's name, and where it may be", Args: exactArgs("WORKSPACE"),
		Long: "update changes what is given. A workspace has to be already where the change wants it: parley workspace move comes first.",
	}
	f := cmd.Flags()
	name := f.String("name", "", "name that people see")
	residency := f.StringSlice("residency", nil, "regions its data may be in, all of them; \"\" = any")
	pin := f.String("pin", "", "the cell it has to be in; \"\" = any")
	group := f.String("anti-affinity", "", "never in a cell with another workspace of this group; \"\" = none")
	protected := f.Bool("protected", false, "the workspace can't be deleted")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "name", "residency", "pin", "anti-affinity", "protected"); err != nil {
			return err
		}
		r := &controlv1.UpdateWorkspaceRequest{
			Workspace: args[0], Name: ifChanged(f, "name", name), Pin: ifChanged(f, "pin", pin), AntiAffinity: ifChanged(f, "anti-affinity", group),
			Protected: ifChanged(f, "protected", protected), Mutation: m,
		}
		if f.Changed("residency") {
			r.Residency = &controlv1.Regions{Ids: *residency}
		}
		done, err := c.UpdateWorkspace(cmd.Context(), connect.NewRequest(r))
		if err != nil {
			return err
		}
		printChange(cmd, done.Msg.GetDone(), "workspace "+args[0]+" changed")
		return show(cmd, done.Msg, workspaceTable(done.Msg.GetWorkspace()))
	})
	return cmd
}

func policyCommand() *cobra.Command {
	get := &cobra.Command{Use: "show", Short: "Show the placement policy", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.GetPlacementPolicy(cmd.Context(), connect.NewRequest(&controlv1.GetPlacementPolicyRequest{}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg.GetPolicy(), policyTable(r.Msg.GetPolicy()))
	})}
	return group("policy", "Whether workspaces move by themselves, and when", get, policySet())
}

func policySet() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set", Short: "Change the placement policy", Args: exactArgs(),
		Long: "set changes what is given. With --automatic workspaces move by themselves when a cell has much more to do than the others of its region, " +
			"as parley rebalance would plan it.\n\nAfter a move that failed, or kept people waiting for too long, no other begins until the policy is set again: parley policy set --automatic.",
	}
	f := cmd.Flags()
	automatic := f.Bool("automatic", false, "spread load by itself")
	perHour := f.Int32("moves-per-hour", 0, "at most so many moves in any hour: 1 to 10000 (0 = 20)")
	headroom := f.Float64("headroom", 0, "share of each cell's capacity that placement leaves free: 0 to 0.9 (default 0.2)")
	windows := f.StringArray("window", nil, "when moves may begin, in UTC, like 22:00-06:00 or \"Sat,Sun 00:00-24:00\"; may be given more than once; \"\" = always")
	maxPause := f.Duration("pause-max", 0, "a workspace whose people would wait for longer stays (0 = 2 s)")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if err := requireAnyFlag(cmd, "automatic", "moves-per-hour", "headroom", "window", "pause-max"); err != nil {
			return err
		}
		current, err := c.GetPlacementPolicy(cmd.Context(), connect.NewRequest(&controlv1.GetPlacementPolicyRequest{}))
		if err != nil {
			return err
		}
		p := current.Msg.GetPolicy()
		if f.Changed("automatic") {
			p.Automatic = *automatic
		}
		if f.Changed("moves-per-hour") {
			p.MovesPerHour = *perHour
		}
		if f.Changed("headroom") {
			p.Headroom = headroom
		}
		if f.Changed("window") {
			p.Windows = slices.DeleteFunc(*windows, func(w string) bool { return w == "" })
		}
		if f.Changed("pause-max") {
			p.PauseMaxUs = maxPause.Microseconds()
		}
		m.ExpectedVersion = cmp.Or(m.GetExpectedVersion(), p.GetVersion()) // nobody's change in between is undone
		r, err := c.SetPlacementPolicy(cmd.Context(), connect.NewRequest(&controlv1.SetPlacementPolicyRequest{Policy: p, Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "placement policy set")
		return show(cmd, r.Msg.GetPolicy(), policyTable(r.Msg.GetPolicy()))
	})
	return cmd
}

func policyTable(p *controlv1.PlacementPolicy) table {
	free, windows := "0.2", "always"
	if p.Headroom != nil {
		free = strconv.FormatFloat(p.GetHeadroom(), 'f', -1, 64)
	}
	if len(p.GetWindows()) > 0 {
		windows = strings.Join(p.GetWindows(), ", ") + " UTC"
	}
	t := table{head: []string{"AUTOMATIC", "MOVES AN HOUR", "HEADROOM", "WINDOWS", "PAUSE MAX", "HALTED"}}
	t.add(map[bool]string{true: "yes", false: "no"}[p.GetAutomatic()], strconv.Itoa(int(p.GetMovesPerHour())), free, windows,
		fmt.Sprint(time.Duration(p.GetPauseMaxUs())*time.Microsecond), orDash(p.GetHalted()))
	return t
}
