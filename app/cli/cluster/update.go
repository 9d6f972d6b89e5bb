package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/problem"
)

// ifChanged returns value if the named flag was set. Otherwise it returns nil, which leaves the
// field unchanged in an update request.
func ifChanged[T any](f *pflag.FlagSet, name string, value *T) *T {
	if !f.Changed(name) {
		return nil
	}
	return value
}

// requireAnyFlag returns a usage error unless at least one of the named flags was set.
func requireAnyFlag(cmd *cobra.Command, names ...string) error {
	for _, name := range names {
		if cmd.Flags().Changed(name) {
			return nil
		}
	}
	return cmdutil.Usagef("nothing to update; set at least one of --%s", strings.Join(names, ", --"))
}

func regionUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update REGION", Short: "Update the etcd endpoints of a region", Args: cmdutil.ExactArgs("REGION"),
		Example: `  # Replace the list of etcd endpoints
  parley region update ap --etcd 10.2.1.1:2379,10.2.1.2:2379,10.2.1.4:2379`,
	}
	etcd := cmd.Flags().StringSlice("etcd", nil, "comma-separated etcd endpoints, as host:port; replaces the current list")
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "etcd"); err != nil {
			return err
		}
		r, err := c.UpdateRegion(cmd.Context(), &controlv1.UpdateRegionRequest{Id: args[0], EtcdEndpoints: *etcd, Mutation: m})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "region "+args[0]+" updated")
		return cmdutil.Show(cmd, r, regionTable(r.GetRegion()))
	})
	return cmd
}

func capacityFlags(f *pflag.FlagSet) *controlv1.Capacity {
	c := &controlv1.Capacity{}
	f.Int64Var(&c.Workspaces, "max-workspaces", 0, "capacity of the cell in workspaces (0 = no limit)")
	f.Int64Var(&c.Connections, "max-connections", 0, "capacity of the cell in connections (0 = no limit)")
	f.Float64Var(&c.PostsPerS, "max-posts-per-s", 0, "capacity of the cell in posts per second (0 = no limit)")
	return c
}

func cellUpdate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "update CELL", Short: "Update the stores, replicas, capacity, labels or deletion protection of a cell",
		Args: cmdutil.ExactArgs("CELL"),
		Long: "Update a cell. A replica checks new --stores against the engines before anything stops, also in a dry\n" +
			"run. The replicas then restart one at a time, and the rollout stops at the first one that fails.",
		Example: `  # Check new stores against the engines, and roll them out
  parley cell update large --stores stores.yaml

  # Set the connection capacity
  parley cell update eu-1 --max-connections 100000

  # Turn off deletion protection
  parley cell update eu-1 --protected=false`,
	}
	f := cmd.Flags()
	file := f.String("stores", "", storesUsage)
	replicas := f.Int32("replicas", 0, replicasUsage)
	timeout := f.Duration("timeout", 30*time.Minute, "how long to wait for the rollout of new stores; 0 does not wait")
	to := capacityFlags(f)
	labels := f.StringToString("label", nil, "replace all labels with these key=value pairs, e.g. rack=b; --label \"\" removes all labels")
	protected := f.Bool("protected", false, "protect the cell from deletion")
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "max-workspaces", "max-connections", "max-posts-per-s", "label", "protected", "stores", "replicas"); err != nil {
			return err
		}
		stores, err := loadStores(*file)
		if err != nil {
			return err
		}
		r := &controlv1.UpdateCellRequest{
			Id: args[0], Protected: ifChanged(f, "protected", protected), Mutation: m, Stores: stores, Replicas: ifChanged(f, "replicas", replicas),
		}
		if f.Changed("label") {
			r.Labels = &controlv1.Labels{All: *labels}
		}
		if f.Changed("max-workspaces") || f.Changed("max-connections") || f.Changed("max-posts-per-s") {
			current, err := c.GetCell(cmd.Context(), &controlv1.GetCellRequest{Id: args[0]})
			if err != nil {
				return err
			}
			r.Capacity = mergeCapacity(f, current.GetCell().GetCapacity(), to)
			m.ExpectedVersion = cmp.Or(m.GetExpectedVersion(), current.GetCell().GetVersion()) // do not overwrite a concurrent update
		}
		done, err := c.UpdateCell(cmd.Context(), r)
		if err != nil {
			return err
		}
		return finishCellUpdate(cmd, c, r, done, *timeout)
	})
	return cmd
}

// mergeCapacity copies the capacity flags that were set into current and returns it.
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
		Use: "update WORKSPACE", Short: "Update the name, placement constraints, limits or standby of a workspace", Args: cmdutil.ExactArgs("WORKSPACE"),
		Long: "Update only the fields whose flags are set. The workspace's current cell must satisfy the new\n" +
			"constraints; if it does not, run `parley workspace move` first.\n\n" +
			"The weight sets the workspace's share of a busy cell. Each process of the cell applies the rate\n" +
			"limits separately, with bursts of twice the rate, and refuses requests above them with 429.\n\n" +
			"With --standby, a second cell keeps a synchronous copy of the workspace and takes over automatically\n" +
			"if the primary fails. `auto` prefers a cell in another region, and leaves an existing standby where it\n" +
			"is. The command waits until the standby is ready; Ctrl-C stops the wait, not the seeding.",
		Example: `  # Rename a workspace
  parley workspace update acme --name 'Acme Inc.'

  # Give it four times the share of a busy cell, and limit its request rates
  parley workspace update acme --weight 4 --max-posts-per-s 200 --max-requests-per-s 500

  # Keep a standby in the best other cell
  parley workspace update acme --standby auto

  # Unpin it from its cell
  parley workspace update acme --pin ''`,
	}
	f := cmd.Flags()
	name := f.String("name", "", "display name")
	residency := f.StringSlice("residency", nil, "replace the list of regions allowed to store the workspace's data (\"\" = any)")
	pin := f.String("pin", "", "pin the workspace to this cell (\"\" = unpin)")
	group := f.String("anti-affinity", "", "anti-affinity group; workspaces in the same group never share a cell (\"\" = none)")
	protected := f.Bool("protected", false, "protect the workspace from deletion")
	weight := f.Int32("weight", 0, "share of a busy cell relative to other workspaces, 1 to 100; a new workspace has 1")
	maxPosts := f.Float64("max-posts-per-s", 0, "rate limit for posts, edits, deletions, reactions and pins (0 = no limit)")
	maxRequests := f.Float64("max-requests-per-s", 0, "rate limit for all other requests (0 = no limit)")
	standby := f.String("standby", "", standbyUsage)
	allowQuorumLoss := f.Bool("allow-quorum-loss", false, allowQuorumLossUsage)
	wait := f.Duration("wait", defaultStandbyWait, "with --standby, time to wait for the standby to become ready (0 = do not wait)")
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		if err := requireAnyFlag(cmd, "name", "residency", "pin", "anti-affinity", "protected", "weight", "max-posts-per-s", "max-requests-per-s", "standby", "allow-quorum-loss"); err != nil {
			return err
		}
		r := &controlv1.UpdateWorkspaceRequest{
			Workspace: args[0], Name: ifChanged(f, "name", name), Pin: ifChanged(f, "pin", pin), AntiAffinity: ifChanged(f, "anti-affinity", group),
			Protected: ifChanged(f, "protected", protected), Mutation: m,
			StandbyPolicy: ifChanged(f, "standby", standby), AllowQuorumLoss: ifChanged(f, "allow-quorum-loss", allowQuorumLoss),
			Weight: ifChanged(f, "weight", weight), MaxPostsPerS: ifChanged(f, "max-posts-per-s", maxPosts), MaxRequestsPerS: ifChanged(f, "max-requests-per-s", maxRequests),
		}
		if f.Changed("residency") {
			r.Residency = &controlv1.Regions{Ids: *residency}
		}
		if f.Changed("standby") && *standby == "" {
			return cmdutil.Usagef("--standby: must be a cell, auto or none")
		}
		return updateWorkspace(cmd, c, r, *wait)
	})
	return cmd
}

// updateWorkspace sends r and, if it sets a standby, waits for that to become ready.
func updateWorkspace(cmd *cobra.Command, c controlv1connect.ControlServiceClient, r *controlv1.UpdateWorkspaceRequest, wait time.Duration) error {
	done, err := c.UpdateWorkspace(cmd.Context(), r)
	if err != nil {
		return err
	}
	var limits cmdutil.Table
	if r.Weight != nil || r.MaxPostsPerS != nil || r.MaxRequestsPerS != nil {
		if done.GetWorkspace().GetWeight() == 0 {
			return problem.New(problem.Unsupported, "the weight and rate limits were not set, because the control plane leader's version does not support them; upgrade it first")
		}
		limits = limitsTable(done.GetWorkspace())
	}
	cmdutil.PrintChange(cmd, done.GetDone(), "workspace "+r.GetWorkspace()+" updated")
	printWarnings(cmd, done.GetWarnings())
	if r.GetMutation().GetDryRun() {
		return cmdutil.Show(cmd, done,
			nonEmpty(workspaceTable(done.GetWorkspace()), limits, standbyVerdictTable("", done.GetStandbyVerdicts()))...)
	}
	if r.StandbyPolicy != nil {
		if done.Workspace, err = waitStandby(cmd, c, done.GetWorkspace(), wait); err != nil {
			return err
		}
	}
	return cmdutil.Show(cmd, done, nonEmpty(workspaceTable(done.GetWorkspace()), limits)...)
}

func policyCommand() *cobra.Command {
	get := &cobra.Command{
		Use: "show", Short: "Show the placement policy", Args: cmdutil.ExactArgs(),
		Example: "  parley policy show",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			r, err := c.GetPlacementPolicy(cmd.Context(), &controlv1.GetPlacementPolicyRequest{})
			if err != nil {
				return err
			}
			return cmdutil.Show(cmd, r.GetPolicy(), policyTable(r.GetPolicy()))
		}),
	}
	return cmdutil.Group("policy", "Manage the placement and automatic rebalancing policy", get, policySet())
}

func policySet() *cobra.Command {
	cmd := &cobra.Command{
		Use: "set", Short: "Update the placement policy", Args: cmdutil.ExactArgs(),
		Long: "Update only the fields whose flags are set.\n\n" +
			"Unless you set --automatic=false, the control plane moves workspaces and standbys out of cells that\n" +
			"are much busier than the rest of their region or that keep throttling a workspace. Unlike\n" +
			"`parley rebalance`, it leaves lightly loaded cells alone. It retries a move that fails or would exceed\n" +
			"--max-pause, and `parley status` fails if the moves out of a cell keep failing.",
		Example: `  # Rebalance automatically only at night (UTC)
  parley policy set --window 22:00-06:00 --moves-per-hour 10

  # Turn off automatic rebalancing
  parley policy set --automatic=false`,
	}
	f := cmd.Flags()
	automatic := f.Bool("automatic", false, "rebalance automatically; on in a new cluster")
	perHour := f.Int32("moves-per-hour", 0, "maximum number of moves in any hour, 1 to 10000 (0 = 20)")
	headroom := f.Float64("headroom", 0, "fraction of each cell's capacity that placement keeps free, 0 to 0.9 (default 0.2)")
	windows := f.StringArray("window", nil, "UTC time window in which moves may start, e.g. 22:00-06:00 or \"Sat,Sun 00:00-24:00\"; can be repeated (\"\" = always)")
	maxPause := f.Duration("max-pause", 0, "abort a move if its write pause would exceed this duration (0 = 2s)")
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		if err := requireAnyFlag(cmd, "automatic", "moves-per-hour", "headroom", "window", "max-pause"); err != nil {
			return err
		}
		current, err := c.GetPlacementPolicy(cmd.Context(), &controlv1.GetPlacementPolicyRequest{})
		if err != nil {
			return err
		}
		p := current.GetPolicy()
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
		if f.Changed("max-pause") {
			p.PauseMaxUs = maxPause.Microseconds()
		}
		m.ExpectedVersion = cmp.Or(m.GetExpectedVersion(), p.GetVersion()) // do not overwrite a concurrent update
		r, err := c.SetPlacementPolicy(cmd.Context(), &controlv1.SetPlacementPolicyRequest{Policy: p, Mutation: m})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "placement policy set")
		return cmdutil.Show(cmd, r.GetPolicy(), policyTable(r.GetPolicy()))
	})
	return cmd
}

func policyTable(p *controlv1.PlacementPolicy) cmdutil.Table {
	free, windows := "0.2", "always"
	if p.Headroom != nil {
		free = strconv.FormatFloat(p.GetHeadroom(), 'f', -1, 64)
	}
	if len(p.GetWindows()) > 0 {
		windows = strings.Join(p.GetWindows(), ", ") + " UTC"
	}
	t := cmdutil.Table{Head: []string{"AUTOMATIC", "MOVES/HOUR", "HEADROOM", "WINDOWS", "MAX PAUSE", "PAUSED BECAUSE"}}
	t.Add(map[bool]string{true: "yes", false: "no"}[p.GetAutomatic()], strconv.Itoa(int(p.GetMovesPerHour())), free, windows,
		fmt.Sprint(time.Duration(p.GetPauseMaxUs())*time.Microsecond), cmdutil.OrDash(p.GetPaused()))
	return t
}
