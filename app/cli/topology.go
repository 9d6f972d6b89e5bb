package cli

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/ids"
	"parley/internal/listing"
	"parley/internal/problem"
)

// withControl is a command's run with a client of the control plane.
func withControl(do func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		s, err := loadSession(cmd)
		if err != nil {
			return err
		}
		c, err := s.control()
		if err != nil {
			return err
		}
		return do(cmd, c, args)
	}
}

// group is a command that only holds others.
func group(use, short string, cmds ...*cobra.Command) *cobra.Command {
	g := &cobra.Command{
		Use: use, Short: short, Args: rejectUnknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	g.AddCommand(cmds...)
	return g
}

// addMutation adds the flags that every change takes.
func addMutation(cmd *cobra.Command) *controlv1.Mutation {
	m := &controlv1.Mutation{}
	cmd.Flags().BoolVar(&m.DryRun, "dry-run", false, "only say what would happen")
	cmd.Flags().Uint64Var(&m.ExpectedVersion, "if-version", 0, "refuse unless the object is at this version (0 = any)")
	return m
}

// printChange says how a change went, on standard error.
func printChange(cmd *cobra.Command, d *controlv1.Done, msg string) {
	if d.GetAuditId() == "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "dry run:", withProgramName(cmd, msg))
		return
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s (audit %s)\n", withProgramName(cmd, msg), d.GetAuditId())
}

func regionCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "List the regions", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		rows, err := listing.All(func(p *controlv1.Page) ([]*controlv1.Region, string, error) {
			r, err := c.ListRegions(cmd.Context(), connect.NewRequest(&controlv1.ListRegionsRequest{Page: p}))
			if err != nil {
				return nil, "", err
			}
			return r.Msg.GetRegions(), r.Msg.GetNextPageToken(), nil
		})
		if err != nil {
			return err
		}
		return show(cmd, &controlv1.ListRegionsResponse{Regions: rows}, regionTable(rows...))
	})}
	get := &cobra.Command{Use: "show REGION", Short: "Show a region", Args: exactArgs("REGION"), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.GetRegion(cmd.Context(), connect.NewRequest(&controlv1.GetRegionRequest{Id: args[0]}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg.GetRegion(), regionTable(r.Msg.GetRegion()))
	})}
	create := &cobra.Command{Use: "create REGION", Short: "Add a region", Args: exactArgs("REGION")}
	etcd := create.Flags().StringSlice("etcd", nil, "host:port of the region's etcd members (required)")
	m := addMutation(create)
	create.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.CreateRegion(cmd.Context(), connect.NewRequest(&controlv1.CreateRegionRequest{
			Region: &controlv1.Region{Id: args[0], EtcdEndpoints: *etcd}, Mutation: m,
		}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "region "+args[0]+" created")
		return show(cmd, r.Msg, regionTable(r.Msg.GetRegion()))
	})
	remove := &cobra.Command{Use: "delete REGION", Short: "Forget a region without cells, workspaces and edges", Args: exactArgs("REGION")}
	rm := addMutation(remove)
	remove.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DeleteRegion(cmd.Context(), connect.NewRequest(&controlv1.DeleteRegionRequest{Id: args[0], Mutation: rm}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "region "+args[0]+" deleted")
		return show(cmd, r.Msg, table{})
	})
	return group("region", "Regions", list, get, create, regionUpdate(), remove, regionDrain(), regionUndrain(), regionGuard())
}

func regionTable(rows ...*controlv1.Region) table {
	t := table{head: []string{"REGION", "ETCD", "CREATED", "VERSION"}}
	for _, r := range rows {
		t.add(r.GetId(), strings.Join(r.GetEtcdEndpoints(), ","), formatTime(r.GetCreatedUs()), strconv.FormatUint(r.GetVersion(), 10))
	}
	return t
}

// cellCommands are the operators' commands about cells.
func cellCommands() []*cobra.Command {
	list := &cobra.Command{Use: "list", Short: "List the cells with their load", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		rows, err := listing.Cells(cmd.Context(), c)
		if err != nil {
			return err
		}
		return show(cmd, &controlv1.ListCellsResponse{Cells: rows}, cellTable(rows...))
	})}
	get := &cobra.Command{Use: "show CELL", Short: "Show a cell", Args: exactArgs("CELL"), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.GetCell(cmd.Context(), connect.NewRequest(&controlv1.GetCellRequest{Id: args[0]}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg.GetCell(), cellTable(r.Msg.GetCell()))
	})}
	create := &cobra.Command{Use: "create CELL", Short: "Add a cell to a region", Args: exactArgs("CELL")}
	region := create.Flags().String("region", "", "the cell's region (required)")
	capacity := capacityFlags(create.Flags())
	labels := create.Flags().StringToString("label", nil, "what operators note about it, like rack=b")
	protected := create.Flags().Bool("protected", false, "the cell can't be deleted")
	m := addMutation(create)
	create.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.CreateCell(cmd.Context(), connect.NewRequest(&controlv1.CreateCellRequest{
			Cell: &controlv1.Cell{Id: args[0], Region: *region, Capacity: capacity, Labels: *labels, Protected: *protected}, Mutation: m,
		}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "cell "+args[0]+" created")
		return show(cmd, r.Msg, cellTable(r.Msg.GetCell()))
	})
	return []*cobra.Command{
		list, get, cellWhy(), create, cellUpdate(),
		cellState("cordon CELL", "Keep new workspaces away from a cell", "cordoned"),
		cellState("uncordon CELL", "Let new workspaces into a cell again", "active"),
		cellDrain(), cellUndrain(), cellDelete(),
		group("search", "The search index", rebuildCommand()),
	}
}

func cellState(use, short, to string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: exactArgs("CELL")}
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.SetCellState(cmd.Context(), connect.NewRequest(&controlv1.SetCellStateRequest{Id: args[0], State: to, Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "cell "+args[0]+" is "+to)
		return show(cmd, r.Msg, cellTable(r.Msg.GetCell()))
	})
	return cmd
}

func cellDelete() *cobra.Command {
	cmd := &cobra.Command{Use: "delete CELL", Short: "Forget a cell without workspaces", Args: exactArgs("CELL")}
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DeleteCell(cmd.Context(), connect.NewRequest(&controlv1.DeleteCellRequest{Id: args[0], Mutation: m}))
		if err != nil {
			return err
		}
		printChange(cmd, r.Msg.GetDone(), "cell "+args[0]+" deleted")
		return show(cmd, r.Msg, table{})
	})
	return cmd
}

func cellTable(rows ...*controlv1.Cell) table {
	t := table{head: []string{"CELL", "REGION", "STATE", "WORKSPACES", "BUILT FOR", "CONNECTIONS", "POSTS/S", "REPORTED", "VERSION"}}
	for _, c := range rows {
		conns, posts, at := "-", "-", "silent"
		if l := c.GetLoad(); l != nil {
			conns, posts, at = strconv.FormatInt(l.GetConnections(), 10), fmt.Sprintf("%.1f", l.GetPostsPerS()), formatTime(l.GetReportedUs())
		}
		t.add(c.GetId(), c.GetRegion(), c.GetState(), strconv.FormatInt(c.GetWorkspaces(), 10), formatLimit(c.GetCapacity().GetWorkspaces()), conns, posts, at, strconv.FormatUint(c.GetVersion(), 10))
	}
	return t
}

func workspaceCommand() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "List the workspaces", Args: exactArgs(), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		rows, err := listing.Workspaces(cmd.Context(), c)
		if err != nil {
			return err
		}
		return show(cmd, &controlv1.ListWorkspacesResponse{Workspaces: rows}, workspaceTable(rows...))
	})}
	get := &cobra.Command{Use: "show WORKSPACE", Short: "Show a workspace, by id or slug", Args: exactArgs("WORKSPACE"), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.GetWorkspace(cmd.Context(), connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: args[0]}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg.GetWorkspace(), workspaceTable(r.Msg.GetWorkspace()))
	})}
	why := &cobra.Command{Use: "why WORKSPACE", Short: "Tell every cell's verdict about a workspace", Args: exactArgs("WORKSPACE"), RunE: withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.ExplainPlacement(cmd.Context(), connect.NewRequest(&controlv1.ExplainPlacementRequest{Workspace: args[0]}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg, verdictTable(r.Msg.GetWorkspace().GetCell(), r.Msg.GetVerdicts()))
	})}
	return group("workspace", "Workspaces and where they are placed", list, get, workspaceCreate(), workspaceUpdate(), workspaceMove(), workspaceDelete(), why, workspaceToken())
}

func workspaceCreate() *cobra.Command {
	cmd := &cobra.Command{Use: "create", Short: "Create a workspace and place it", Args: exactArgs()}
	w := &controlv1.Workspace{}
	f := cmd.Flags()
	f.StringVar(&w.Slug, "slug", "", "short name: lower-case letters, digits and - (required)")
	f.StringVar(&w.Name, "name", "", "name that people see (default: the slug)")
	f.StringVar(&w.HomeRegion, "region", "", "home region (required)")
	f.StringSliceVar(&w.Residency, "residency", nil, "regions its data may be in (default: any)")
	f.StringVar(&w.Pin, "pin", "", "the cell it has to be in")
	f.StringVar(&w.AntiAffinity, "anti-affinity", "", "never in a cell with another workspace of this group")
	f.BoolVar(&w.Protected, "protected", false, "the workspace can't be deleted")
	wait := f.Duration("wait", 30*time.Second, "how long to wait until its cell serves it (0 = not at all)")
	m := addMutation(cmd)
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.CreateWorkspace(cmd.Context(), connect.NewRequest(&controlv1.CreateWorkspaceRequest{Workspace: w, Mutation: m}))
		if err != nil {
			return err
		}
		created := r.Msg.GetWorkspace()
		printChange(cmd, r.Msg.GetDone(), fmt.Sprintf("workspace %s placed in %s", created.GetSlug(), created.GetCell()))
		if !m.GetDryRun() && *wait > 0 {
			if created, err = waitActive(cmd.Context(), c, created.GetId(), *wait); err != nil {
				return err
			}
			r.Msg.Workspace = created
			fmt.Fprintf(cmd.ErrOrStderr(), "nobody is in it yet; somebody in a first channel: %s user create NAME --workspace %s --channel general\n", programName(cmd), created.GetSlug())
		}
		return show(cmd, r.Msg, workspaceTable(created))
	})
	return cmd
}

// pollInterval is how often a wait looks.
const pollInterval = 100 * time.Millisecond

// waitActive waits until a workspace's cell serves it.
func waitActive(ctx context.Context, c controlv1connect.ControlServiceClient, id string, timeout time.Duration) (*controlv1.Workspace, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		r, err := c.GetWorkspace(ctx, connect.NewRequest(&controlv1.GetWorkspaceRequest{Workspace: id}))
		if err == nil && r.Msg.GetWorkspace().GetState() == "active" {
			return r.Msg.GetWorkspace(), nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, problem.New(problem.Unavailable, "workspace %s is placed, but its cell has not opened it within %s; it goes on by itself: parley workspace show %s", id, timeout, id)
		}
	}
}

func workspaceTable(rows ...*controlv1.Workspace) table {
	t := table{head: []string{"ID", "SLUG", "NAME", "HOME", "CELL", "EPOCH", "STATE", "PIN", "CREATED", "VERSION"}}
	for _, w := range rows {
		t.add(w.GetId(), w.GetSlug(), w.GetName(), w.GetHomeRegion(), w.GetCell(), strconv.FormatUint(w.GetEpoch(), 10), w.GetState(),
			orDash(w.GetPin()), formatTime(w.GetCreatedUs()), strconv.FormatUint(w.GetVersion(), 10))
	}
	return t
}

func verdictTable(currentCell string, vs []*controlv1.Verdict) table {
	t := table{head: []string{"CELL", "VERDICT", "SCORE", "REASONS"}}
	for _, v := range vs {
		verdict := "no"
		if v.GetAllowed() {
			verdict = "allowed"
		}
		if v.GetChosen() {
			verdict = "best"
		}
		if v.GetCell() == currentCell {
			verdict += ", it is here"
		}
		t.add(v.GetCell(), verdict, fmt.Sprintf("%.3f", v.GetScore()), orDash(strings.Join(v.GetReasons(), "; ")))
	}
	return t
}

func workspaceToken() *cobra.Command {
	cmd := &cobra.Command{Use: "token WORKSPACE", Short: "Sign a token for a user of a workspace, or for a tool of its admins", Args: exactArgs("WORKSPACE")}
	user := cmd.Flags().String("user", "", "the user's id or name (may be empty for --role admin)")
	role := cmd.Flags().String("role", "member", "member or admin")
	ttl := cmd.Flags().Duration("ttl", 24*time.Hour, "how long it is good")
	cmd.RunE = withControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		id, err := resolveUserID(cmd, c, args[0], *user)
		if err != nil {
			return err
		}
		r, err := c.IssueToken(cmd.Context(), connect.NewRequest(&controlv1.IssueTokenRequest{
			Workspace: args[0], UserId: id, Role: *role, TtlSeconds: int64(ttl.Seconds()),
		}))
		if err != nil {
			return err
		}
		return show(cmd, r.Msg, table{rows: [][]string{{r.Msg.GetToken()}}})
	})
	return cmd
}

// resolveUserID is the id of a user who is given by id or name, and may come in. An id is taken as it is if
// the workspace's cell can't say.
func resolveUserID(cmd *cobra.Command, c controlv1connect.ControlServiceClient, workspace, user string) (string, error) {
	if user == "" {
		return "", nil
	}
	isID := ids.Valid(ids.User, user)
	s, err := loadSession(cmd)
	if err != nil {
		return "", err
	}
	if len(s.info.Edges) == 0 {
		if isID {
			return user, nil
		}
		return "", usage("--user: %q is no id, and to find a name an edge has to be known: --edge", user)
	}
	admin, err := s.serviceClient(cmd.Context(), c, workspace)
	if err != nil {
		return "", err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), lookupTimeout)
	defer cancel()
	u, err := findUser(ctx, admin, user)
	switch {
	case problem.Is(err, problem.NotFound):
		return "", problem.New(problem.NotFound, "there is nobody called %q in workspace %s", user, workspace)
	case err != nil && isID:
		return user, nil
	case err == nil && u.Inactive:
		return "", problem.New(problem.Conflict, "%s is deactivated; first: parley user restore %s --workspace %s", u.Name, u.ID, workspace)
	}
	return string(u.ID), err
}
