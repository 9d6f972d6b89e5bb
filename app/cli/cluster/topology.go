package cluster

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
)

func regionCommand() *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List regions", Args: cmdutil.ExactArgs(),
		Example: "  parley region list",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			rows, err := operator.AllPages(func(p *controlv1.Page) ([]*controlv1.Region, string, error) {
				r, err := c.ListRegions(cmd.Context(), &controlv1.ListRegionsRequest{Page: p})
				if err != nil {
					return nil, "", err
				}
				return r.GetRegions(), r.GetNextPageToken(), nil
			})
			if err != nil {
				return err
			}
			return cmdutil.Show(cmd, &controlv1.ListRegionsResponse{Regions: rows}, regionTable(rows...))
		}),
	}
	get := &cobra.Command{
		Use: "show REGION", Short: "Show a region", Args: cmdutil.ExactArgs("REGION"),
		Example: "  parley region show eu",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
			r, err := c.GetRegion(cmd.Context(), &controlv1.GetRegionRequest{Id: args[0]})
			if err != nil {
				return err
			}
			return cmdutil.Show(cmd, r.GetRegion(), regionTable(r.GetRegion()))
		}),
	}
	create := &cobra.Command{
		Use: "create REGION", Short: "Add a region", Args: cmdutil.ExactArgs("REGION"),
		Example: "  parley region create ap --etcd 10.2.1.1:2379,10.2.1.2:2379,10.2.1.3:2379",
	}
	etcd := create.Flags().StringSlice("etcd", nil, "comma-separated etcd endpoints of the region, as host:port (required)")
	m := cmdutil.AddMutation(create)
	create.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.CreateRegion(cmd.Context(), &controlv1.CreateRegionRequest{
			Region: &controlv1.Region{Id: args[0], EtcdEndpoints: *etcd}, Mutation: m,
		})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "region "+args[0]+" created")
		return cmdutil.Show(cmd, r, regionTable(r.GetRegion()))
	})
	remove := &cobra.Command{
		Use: "delete REGION", Short: "Delete a region that has no cells, workspaces or edges", Args: cmdutil.ExactArgs("REGION"),
		Example: "  parley region delete ap",
	}
	rm := cmdutil.AddMutation(remove)
	remove.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DeleteRegion(cmd.Context(), &controlv1.DeleteRegionRequest{Id: args[0], Mutation: rm})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "region "+args[0]+" deleted")
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmdutil.Group("region", "Manage regions", list, get, create, regionUpdate(), remove, regionDrain(), regionUndrain(), regionFailover(), regionGuard(), regionEtcd())
}

func regionTable(rows ...*controlv1.Region) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"REGION", "ETCD", "CREATED", "VERSION"}}
	for _, r := range rows {
		t.Add(r.GetId(), strings.Join(r.GetEtcdEndpoints(), ","), cmdutil.FormatTime(r.GetCreatedUs()),
			strconv.FormatUint(r.GetVersion(), 10))
	}
	return t
}

// CellCommands returns the subcommands that manage cells.
func CellCommands() []*cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List cells and their load", Args: cmdutil.ExactArgs(),
		Example: "  parley cell list",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			rows, err := operator.Cells(cmd.Context(), c)
			if err != nil {
				return err
			}
			defer warnLostCells(cmd, rows...)
			return cmdutil.Show(cmd, &controlv1.ListCellsResponse{Cells: rows}, cellTable(rows...))
		}),
	}
	get := &cobra.Command{
		Use: "show CELL", Short: "Show a cell", Args: cmdutil.ExactArgs("CELL"),
		Example: "  parley cell show eu-1 -o json",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
			r, err := c.GetCell(cmd.Context(), &controlv1.GetCellRequest{Id: args[0]})
			if err != nil {
				return err
			}
			defer warnLostCells(cmd, r.GetCell())
			t := cellTable(r.GetCell())
			t.Head, t.Rows[0] = append(t.Head, "STORE"), append(t.Rows[0], cmdutil.OrDash(r.GetCell().GetStoreId()))
			return cmdutil.Show(cmd, r.GetCell(), nonEmpty(t, replicaTable(r.GetCell()), partnerTable(r.GetCell()))...)
		}),
	}
	return []*cobra.Command{
		list, get, cellTop(), cellWhy(), cellCreate(), cellUpdate(),
		cellState("cordon CELL", "Stop placing new workspaces in a cell", "  parley cell cordon eu-1", "cordoned"),
		cellState("uncordon CELL", "Resume placing new workspaces in a cell", "  parley cell uncordon eu-1", "active"),
		cellDrain(), cellUndrain(), cellFailover(), cellDelete(), cellRemoveLost(),
	}
}

func cellState(use, short, example, to string) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Example: example, Args: cmdutil.ExactArgs("CELL")}
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.SetCellState(cmd.Context(), &controlv1.SetCellStateRequest{Id: args[0], State: to, Mutation: m})
		if err != nil {
			return err
		}
		if to == "active" && r.GetCell().GetDrain() != "" {
			if r.Cell, err = endOwnDrain(cmd, c, r.GetCell(), m.GetDryRun()); err != nil {
				return err
			}
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "cell "+args[0]+" is "+to)
		return cmdutil.Show(cmd, r, cellTable(r.GetCell()))
	})
	return cmd
}

// endOwnDrain ends the drain of a cell or of its machine, without moving workspaces back. It fails if a wider drain covers the cell.
func endOwnDrain(cmd *cobra.Command, c controlv1connect.ControlServiceClient, cell *controlv1.Cell, dryRun bool) (*controlv1.Cell, error) {
	if kind, _, _ := strings.Cut(cell.GetDrain(), " "); kind == "cell" || kind == "machine" {
		req := &controlv1.UndrainRequest{Cell: cell.GetId(), KeepWorkspaces: true, Mutation: &controlv1.Mutation{DryRun: dryRun}}
		if _, err := c.Undrain(cmd.Context(), req); err != nil || dryRun {
			return cell, err
		}
		r, err := c.GetCell(cmd.Context(), &controlv1.GetCellRequest{Id: cell.GetId()})
		if cell = r.GetCell(); err != nil || cell.GetDrain() == "" {
			return cell, err
		}
	}
	return nil, problem.New(problem.Conflict, "cell %s accepts no workspaces while %s is drained; see: parley status",
		cell.GetId(), cell.GetDrain())
}

func cellDelete() *cobra.Command {
	cmd := &cobra.Command{
		Use: "delete CELL", Short: "Delete a cell that has no workspaces", Args: cmdutil.ExactArgs("CELL"),
		Example: "  parley cell delete eu-3",
	}
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		r, err := c.DeleteCell(cmd.Context(), &controlv1.DeleteCellRequest{Id: args[0], Mutation: m})
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "cell "+args[0]+" deleted")
		if why := r.GetNotAsked(); why != "" {
			fmt.Fprintf(cmd.ErrOrStderr(), "the cell is empty according to the control plane, but could not be asked itself: %s\n", why)
		}
		return cmdutil.Show(cmd, r, cmdutil.Table{})
	})
	return cmd
}

func cellTable(rows ...*controlv1.Cell) cmdutil.Table {
	t := cmdutil.Table{Head: []string{
		"CELL", "REGION", "STATE", "WORKSPACES", "CAPACITY", "CONNECTIONS", "POSTS/S", "LAST REPORT", "VERSION",
	}}
	for _, c := range rows {
		conns, posts, at := "-", "-", "not reporting"
		if l := c.GetLoad(); l != nil {
			conns, posts, at = strconv.FormatInt(l.GetConnections(), 10), fmt.Sprintf("%.1f", l.GetPostsPerS()), cmdutil.FormatTime(l.GetReportedUs())
		}
		state := c.GetState()
		if c.GetStoreFault() != "" {
			state = "lost"
		}
		t.Add(c.GetId(), c.GetRegion(), state, strconv.FormatInt(c.GetWorkspaces(), 10), cmdutil.FormatLimit(c.GetCapacity().GetWorkspaces()), conns, posts, at, strconv.FormatUint(c.GetVersion(), 10))
	}
	addCellStandbyColumns(&t, rows)
	return t
}

// WorkspaceCommand returns `parley workspace`, with the subcommands that use the control API.
func WorkspaceCommand() *cobra.Command {
	list := &cobra.Command{
		Use: "list", Short: "List workspaces", Args: cmdutil.ExactArgs(),
		Example: "  parley workspace list",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
			rows, err := operator.Workspaces(cmd.Context(), c)
			if err != nil {
				return err
			}
			return cmdutil.Show(cmd, &controlv1.ListWorkspacesResponse{Workspaces: rows}, workspaceTable(rows...))
		}),
	}
	get := &cobra.Command{
		Use: "show WORKSPACE", Short: "Show a workspace, by slug or ID", Args: cmdutil.ExactArgs("WORKSPACE"),
		Example: "  parley workspace show acme",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
			r, err := c.GetWorkspace(cmd.Context(), &controlv1.GetWorkspaceRequest{Workspace: args[0]})
			if err != nil {
				return err
			}
			w := r.GetWorkspace()
			return cmdutil.Show(cmd, w, append([]cmdutil.Table{workspaceTable(w), limitsTable(w)}, standbyTables(w)...)...)
		}),
	}
	why := &cobra.Command{
		Use: "why WORKSPACE", Short: "Explain which cells are eligible to host a workspace", Args: cmdutil.ExactArgs("WORKSPACE"),
		Example: "  parley workspace why acme",
		RunE: cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
			r, err := c.ExplainPlacement(cmd.Context(), &controlv1.ExplainPlacementRequest{Workspace: args[0]})
			if err != nil {
				return err
			}
			w := r.GetWorkspace()
			return cmdutil.Show(cmd, r, nonEmpty(verdictTable(w.GetCell(), r.GetVerdicts()), standbyVerdictTable(w.GetStandby().GetCell(), r.GetStandbyVerdicts()))...)
		}),
	}
	return cmdutil.Group("workspace", "Manage workspaces and their placement", list, get, workspaceCreate(), workspaceUpdate(), workspaceMove(), workspaceDelete(), why, workspaceToken(),
		workspaceFailover(), workspaceCopies(), workspaceDiscardCopy(), workspaceExportLost())
}

func workspaceCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create", Short: "Create a workspace and place it in a cell", Args: cmdutil.ExactArgs(),
		Example: `  # Create a workspace whose data must stay in region eu
  parley workspace create --slug initech --name Initech --region eu --residency eu`,
	}
	w := &controlv1.Workspace{}
	f := cmd.Flags()
	f.StringVar(&w.Slug, "slug", "", "short name: lower-case letters, digits and - (required)")
	f.StringVar(&w.Name, "name", "", "display name (default: the slug)")
	f.StringVar(&w.HomeRegion, "region", "", "home region (required)")
	f.StringSliceVar(&w.Residency, "residency", nil, "regions allowed to store the workspace's data (default: any)")
	f.StringVar(&w.Pin, "pin", "", "pin the workspace to this cell")
	f.StringVar(&w.AntiAffinity, "anti-affinity", "", "anti-affinity group; workspaces in the same group never share a cell")
	f.BoolVar(&w.Protected, "protected", false, "protect the workspace from deletion")
	f.StringVar(&w.StandbyPolicy, "standby", "", standbyUsage)
	f.BoolVar(&w.AllowQuorumLoss, "allow-quorum-loss", false, allowQuorumLossUsage)
	wait := f.Duration("wait", 30*time.Second, "time to wait for the workspace to become active, and then for its standby to become ready (0 = do not wait)")
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		r, err := c.CreateWorkspace(cmd.Context(), &controlv1.CreateWorkspaceRequest{Workspace: w, Mutation: m})
		if err != nil {
			return err
		}
		created := r.GetWorkspace()
		cmdutil.PrintChange(cmd, r.GetDone(), fmt.Sprintf("workspace %s placed in %s", created.GetSlug(), created.GetCell()))
		printWarnings(cmd, r.GetWarnings())
		if !m.GetDryRun() && *wait > 0 {
			if created, err = waitActive(cmd.Context(), c, created.GetId(), *wait); err != nil {
				return err
			}
			if created, err = waitStandby(cmd, c, created, *wait); err != nil {
				return err
			}
			r.Workspace = created
			fmt.Fprintf(cmd.ErrOrStderr(), "to add the first user and channel, run: %s user create NAME --workspace %s --channel general\n", cmdutil.ProgramName(cmd), created.GetSlug())
		}
		return cmdutil.Show(cmd, r, workspaceTable(created))
	})
	return cmd
}

// pollInterval is how often commands poll the control plane while waiting for an operation.
const pollInterval = 100 * time.Millisecond

// waitActive waits until a workspace's cell serves it.
func waitActive(ctx context.Context, c controlv1connect.ControlServiceClient, id string, timeout time.Duration) (*controlv1.Workspace, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for {
		r, err := c.GetWorkspace(ctx, &controlv1.GetWorkspaceRequest{Workspace: id})
		if err == nil && r.GetWorkspace().GetState() == "active" {
			return r.GetWorkspace(), nil
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, problem.New(problem.Unavailable, "workspace %s was placed but is not active after %s; creation continues in the background, check it with: parley workspace show %s", id, timeout, id)
		}
	}
}

func workspaceTable(rows ...*controlv1.Workspace) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"ID", "SLUG", "NAME", "HOME", "CELL", "EPOCH", "STATE", "PIN", "CREATED", "VERSION"}}
	for _, w := range rows {
		state := w.GetState()
		if w.GetLocked() && state == "active" {
			state = "locked"
		}
		t.Add(w.GetId(), w.GetSlug(), w.GetName(), w.GetHomeRegion(), w.GetCell(), strconv.FormatUint(w.GetEpoch(), 10), state,
			cmdutil.OrDash(w.GetPin()), cmdutil.FormatTime(w.GetCreatedUs()), strconv.FormatUint(w.GetVersion(), 10))
	}
	addStandbyColumns(&t, rows)
	return t
}

func verdictTable(currentCell string, vs []*controlv1.Verdict) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"CELL", "PLACEMENT", "SCORE", "REASONS"}}
	for _, v := range vs {
		verdict := "rejected"
		if v.GetAllowed() {
			verdict = "allowed"
		}
		if v.GetChosen() {
			verdict = "best"
		}
		if v.GetCell() == currentCell {
			verdict += " (current)"
		}
		t.Add(v.GetCell(), verdict, fmt.Sprintf("%.3f", v.GetScore()), cmdutil.OrDash(strings.Join(v.GetReasons(), "; ")))
	}
	return t
}

func workspaceToken() *cobra.Command {
	cmd := &cobra.Command{
		Use: "token WORKSPACE", Short: "Issue a user token or a service token for a workspace", Args: cmdutil.ExactArgs("WORKSPACE"),
		Example: `  # Issue a token for user ann
  parley workspace token acme --user ann

  # Issue a service token for a script
  parley workspace token acme --role admin --ttl 1h`,
	}
	user := cmd.Flags().String("user", "", "user name or ID (omit with --role admin to issue a service token)")
	role := cmd.Flags().String("role", "member", "role granted by the token: member or admin")
	ttl := cmd.Flags().Duration("ttl", 24*time.Hour, "time until the token expires")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		id, err := cmdutil.ResolveUserID(cmd, c, args[0], *user)
		if err != nil {
			return err
		}
		r, err := c.IssueToken(cmd.Context(), &controlv1.IssueTokenRequest{
			Workspace: args[0], UserId: id, Role: *role, TtlSeconds: int64(ttl.Seconds()),
		})
		if err != nil {
			return err
		}
		return cmdutil.Show(cmd, r, cmdutil.Table{Rows: [][]string{{r.GetToken()}}})
	})
	return cmd
}
