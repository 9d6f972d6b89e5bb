package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
	"parley/internal/sleep"
	"parley/internal/textfile"
)

const (
	storesUsage   = "YAML file with the cell's engines; the files that it names are sent with it"
	replicasUsage = "number of processes that should run the cell, up to 64; parley status fails while one is missing"
)

func cellCreate() *cobra.Command {
	cmd := &cobra.Command{
		Use: "create CELL", Short: "Add a cell to a region", Args: cmdutil.ExactArgs("CELL"),
		Long: "Add a cell to a region. With --stores, the cluster keeps the cell's configuration, and the machines that\n" +
			"join with `parley serve --cell CELL` run it. Otherwise you configure and start its processes yourself.",
		Example: `  # Declare a cell on engines, which three machines will run
  parley cell create large --region eu --stores stores.yaml --replicas 3

  # Register a cell whose processes you start yourself
  parley cell create eu-3 --region eu --max-workspaces 500 --label rack=b`,
	}
	f, cell := cmd.Flags(), &controlv1.Cell{}
	f.StringVar(&cell.Region, "region", "", "the cell's region (required)")
	cell.Capacity = capacityFlags(f)
	f.StringToStringVar(&cell.Labels, "label", nil, "labels as key=value pairs, e.g. rack=b")
	f.BoolVar(&cell.Protected, "protected", false, "protect the cell from deletion")
	f.Int32Var(&cell.Replicas, "replicas", 0, replicasUsage+"; 1 by default with --stores")
	file := f.String("stores", "", storesUsage)
	m := cmdutil.AddMutation(cmd)
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, args []string) error {
		stores, err := loadStores(*file)
		if err != nil {
			return err
		}
		cell.Id = args[0]
		create := func(m *controlv1.Mutation) (*controlv1.CreateCellResponse, error) {
			return c.CreateCell(cmd.Context(), &controlv1.CreateCellRequest{Cell: cell, Stores: stores, Mutation: m})
		}
		if stores != nil || cell.GetReplicas() != 0 { // a release before 0.3.0 would ignore them
			if r, err := create(&controlv1.Mutation{DryRun: true}); err != nil {
				return err
			} else if r.GetCell().GetReplicas() == 0 {
				return errUpgradeFirst("declare a cell")
			}
		}
		r, err := create(m)
		if err != nil {
			return err
		}
		cmdutil.PrintChange(cmd, r.GetDone(), "cell "+args[0]+" created")
		if stores != nil && !m.GetDryRun() {
			next := fmt.Sprintf("for the token of its machines, run: parley node token --cell %s --machines %d", args[0], r.GetCell().GetReplicas())
			fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, next))
		}
		return cmdutil.Show(cmd, r, cellTable(r.GetCell()))
	})
	return cmd
}

// loadStores reads a stores file and the files that it names. It returns nil if there is none.
func loadStores(file string) (*controlv1.CellStores, error) {
	if file == "" {
		return nil, nil //nolint:nilnil // the flag is optional
	}
	if info, err := os.Stat(file); err == nil && info.Size() > 2*storesfile.MaxBytes { // UTF-16 has two bytes per character
		return nil, cmdutil.Usagef("--stores: %s has %d bytes; the limit is %d", file, info.Size(), storesfile.MaxBytes)
	}
	text, err := textfile.Read(file)
	if err != nil {
		return nil, cmdutil.Usagef("--stores: %v", err)
	}
	f, err := storesfile.Attach(string(text), filepath.Dir(file))
	return &controlv1.CellStores{Yaml: f.YAML, Files: f.Files}, err
}

// finishCellUpdate waits up to timeout for the rollout that an update has started, and prints the result.
func finishCellUpdate(
	cmd *cobra.Command, c controlv1connect.ControlServiceClient, in *controlv1.UpdateCellRequest, out *controlv1.UpdateCellResponse,
	timeout time.Duration,
) (err error) {
	if in.GetStores() != nil && out.GetCell().GetStoresVersion() == 0 {
		return errUpgradeFirst("change the stores of a cell")
	}
	cmdutil.PrintChange(cmd, out.GetDone(), "cell "+in.GetId()+" updated")
	printWarnings(cmd, out.GetWarnings())
	if out.GetStoresChanged() && !in.GetMutation().GetDryRun() && timeout > 0 && len(out.GetCell().GetMachines()) > 0 {
		if out.Cell, err = waitForRollout(cmd, c, out.GetCell(), timeout); err != nil {
			return err
		}
	}
	return cmdutil.Show(cmd, out, nonEmpty(cellTable(out.GetCell()), replicaTable(out.GetCell()))...)
}

// waitForRollout waits until all replicas of a cell run a version of its stores.
func waitForRollout(cmd *cobra.Command, c controlv1connect.ControlServiceClient, cell *controlv1.Cell, timeout time.Duration) (*controlv1.Cell, error) {
	id, version := cell.GetId(), cell.GetStoresVersion()
	fmt.Fprintf(cmd.ErrOrStderr(), "restarting %d replica(s) with version %d of the stores, one at a time\n", len(cell.GetMachines()), version)
	for deadline := time.Now().Add(timeout); ; {
		switch r, err := c.GetCell(cmd.Context(), &controlv1.GetCellRequest{Id: id}); {
		case err == nil:
			cell = r.GetCell()
		case operator.KindOf(err) != problem.Unavailable && operator.KindOf(err) != problem.Unknown:
			return nil, err
		}
		switch {
		case cell.GetStoresVersion() != version:
			return nil, problem.New(problem.Conflict, "another update of cell %s has replaced this one", id)
		case storesfile.IsOutage(cell.GetStoresError()) && time.Now().After(deadline):
			return nil, problem.New(problem.Unavailable, "the rollout has not finished after %s; it continues once this error ends: %s",
				timeout, cell.GetStoresError())
		case storesfile.IsOutage(cell.GetStoresError()): // the replica retries
		case cell.GetStoresError() != "":
			return nil, problem.New(problem.Conflict, "the rollout stopped at %s; the other replicas keep their version, so correct the file "+
				"and run the command again", cell.GetStoresError())
		case cell.GetAppliedStoresVersion() == version && int(cell.GetReadyReplicas()) >= len(cell.GetMachines()):
			return cell, nil
		case time.Now().After(deadline):
			return nil, problem.New(problem.Unavailable, "the rollout has not finished after %s; it continues once all replicas are ready; "+
				"see: parley status", timeout)
		}
		if err := sleep.For(cmd.Context(), peerPollInterval); err != nil {
			return nil, err
		}
	}
}

// replicaTable shows the expected and the live processes of a cell.
func replicaTable(c *controlv1.Cell) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"REPLICAS", "READY", "MACHINES", "STORES VERSION"}}
	if c.GetReplicas() == 0 && c.GetReadyReplicas() <= 1 {
		return t
	}
	version := "-"
	switch latest := strconv.FormatUint(c.GetStoresVersion(), 10); {
	case c.GetStoresVersion() == 0:
	case c.GetStoresError() != "":
		version = latest + ", stopped at " + c.GetStoresError()
	case c.GetAppliedStoresVersion() != c.GetStoresVersion():
		version = latest + ", rolling out"
	default:
		version = latest
	}
	expected := "-"
	if c.GetReplicas() > 0 {
		expected = strconv.Itoa(int(c.GetReplicas()))
	}
	t.Add(expected, strconv.Itoa(int(c.GetReadyReplicas())), cmdutil.OrDash(strings.Join(c.GetMachines(), ",")), version)
	return t
}
