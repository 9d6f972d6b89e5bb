package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/internal/status"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

const cellHealthHelp = "Health values of cells:\n\n" +
	"  healthy      serves all its workspaces\n" +
	"  degraded     running, but it is slow, or a workspace or a process has a problem\n" +
	"  lost         running without its data\n" +
	"  unreachable  not registered and not responding\n" +
	"  stopped      cordoned, empty and not running; needs no attention"

func statusCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show the health of control nodes, cells, edges, etcd and workspaces", Args: cmdutil.ExactArgs(),
		Long: "Say which single machine, zone or region can be lost, with a wait of seconds. Then show the health of the\n" +
			"control nodes, the cells, the edges and each region's etcd, and list the workspaces that no cell\n" +
			"serves. Exits with code 1 and a summary if anything is unhealthy, and with 5 if no control node\n" +
			"responds. Without a leader, it shows only the machines and the control nodes.\n\n" +
			"It also fails if a machine is slow, users keep waiting, a standby stays unready without progress,\n" +
			"backups have stopped, a workspace is locked, a drain is stuck, or a background job keeps failing. It only warns if\n" +
			"a drained machine is down, packets are being lost, evacuation is paused, backups were never configured, a standby is still being\n" +
			"seeded, or losing one region would lose the control plane's quorum.\n\n" + healthHelp + "\n\n" + cellHealthHelp,
		Example: `  # Check the local development cluster
  parley status

  # Check a remote cluster
  parley status --control https://10.0.0.1:8403 --ca ca.pem --token @operator-token`,
	}
	controlOnly := cmd.Flags().Bool("control-only", false, "check only the control nodes")
	cmd.RunE = cmdutil.WithControl(func(cmd *cobra.Command, c controlv1connect.ControlServiceClient, _ []string) error {
		out, err := checkStatus(cmd.Context(), c, *controlOnly)
		if err != nil {
			return err
		}
		if isJSON, _ := cmdutil.AsJSON(cmd); !isJSON { // loadSession has checked --output
			printFaultTolerance(cmd, out.health.GetFaultTolerance())
		}
		if err := cmdutil.ShowJSON(cmd, out, out.tables()...); err != nil {
			return err
		}
		printWarnings(cmd, out.health.GetWarnings())
		return cmdutil.SummarizeProblems(out.health.GetProblems())
	})
	return cmd
}

func checkStatus(ctx context.Context, c controlv1connect.ControlServiceClient, controlOnly bool) (*statusOutput, error) {
	r, err := status.Check(ctx, c, controlOnly)
	if err != nil {
		return nil, err
	}
	out := &statusOutput{GetStatusResponse: r.Node, peers: r.Peers, health: r.Health, backups: r.Backups}
	if !controlOnly && r.OnMachines() && out.health.GetFaultTolerance() == nil {
		nodes, _ := listNodes(ctx, c) // the control nodes' health explains a failure
		out.health.Nodes, out.health.FaultTolerance = nodes.GetNodes(), nodes.GetFaultTolerance()
	}
	return out, nil
}

// statusOutput combines the status, the peer list and the health report in one JSON object.
type statusOutput struct {
	*controlv1.GetStatusResponse

	peers   []*controlv1.Peer
	health  *controlv1.GetHealthResponse
	backups []*controlv1.CellBackup
}

// MarshalJSON implements json.Marshaler.
func (s *statusOutput) MarshalJSON() ([]byte, error) {
	merged, err := cmdutil.MarshalMerged(&controlv1.ListPeersResponse{Peers: s.peers, Published: s.GetPublished()}, s.GetStatusResponse,
		s.health)
	if err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(merged, &fields); err != nil {
		return nil, err
	}
	if fields["backups"], err = json.Marshal(cmdutil.Messages(s.backups)); err != nil {
		return nil, err
	}
	return json.Marshal(fields)
}

func (s *statusOutput) tables() []cmdutil.Table {
	var published []string
	for _, region := range slices.Sorted(maps.Keys(s.GetPublished())) {
		published = append(published, fmt.Sprintf("%s@%d", region, s.GetPublished()[region]))
	}
	node := cmdutil.Table{Head: []string{"NODE", "ROLE", "LEADER", "APPLIED", "PUBLISHED", "CLUSTER"}}
	node.Add(s.GetNode(), s.GetRole(), cmdutil.OrDash(s.GetLeader()), strconv.FormatUint(s.GetAppliedIndex(), 10), cmdutil.OrDash(strings.Join(published, " ")), cmdutil.OrDash(s.GetClusterId()))
	cells := cmdutil.Table{Head: []string{"CELL", "REGION", "HEALTH", "WORKSPACES", "UNSERVED", "FREE"}}
	for _, c := range s.health.GetCells() {
		free := "-"
		if c.FreeBytes != nil {
			free = fmt.Sprintf("%.1f GB", float64(c.GetFreeBytes())/1e9)
		}
		cells.Add(c.GetId(), c.GetRegion(), c.GetHealth(), strconv.Itoa(int(c.GetWorkspaces())), strconv.Itoa(int(c.GetUnserved())), free)
	}
	edges := cmdutil.Table{Head: []string{"EDGE", "REGION", "HEALTH", "URL"}}
	for _, e := range s.health.GetEdges() {
		edges.Add(e.GetId(), e.GetRegion(), e.GetHealth(), e.GetUrl())
	}
	cellZones := func(c *controlv1.CellHealth) string { return strings.Join(c.GetZones(), ",") }
	cells = withZones(cells, "REGION", collect.Map(s.health.GetCells(), cellZones))
	edges = withZones(edges, "REGION", collect.Map(s.health.GetEdges(), (*controlv1.EdgeHealth).GetZone))
	all := []cmdutil.Table{node, peerTable(s.peers), etcdHealthTable(s.health.GetEtcd()), cells, edges, unservedTable(s.health)}
	if nodes := s.health.GetNodes(); len(nodes) > 1 { // a machine's row covers its control node and its etcd
		all = []cmdutil.Table{nodeTable(nodes, s.health.GetFaultTolerance()), cells, edges, unservedTable(s.health)}
	}
	all = append(all, drainTable(s.health.GetDrains()...))
	if slices.ContainsFunc(s.backups, func(c *controlv1.CellBackup) bool { return c.GetDestination() != "" }) {
		all = append(all, cmdutil.CellBackupTable(s.backups))
	}
	return nonEmpty(append(all, protectionTables(s.health.GetProtection())...)...)
}

func etcdHealthTable(all []*controlv1.EtcdStatus) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"ETCD OF REGION", "HEALTH", "HEALTHY MEMBERS"}}
	for _, e := range all {
		health, healthy := "healthy", 0
		switch {
		case !e.GetHasQuorum():
			health = "unavailable"
		case len(e.GetProblems()) > 0:
			health = "degraded"
		}
		for _, m := range e.GetMembers() {
			if m.GetHealthy() {
				healthy++
			}
		}
		t.Add(e.GetRegion(), health, fmt.Sprintf("%d of %d", healthy, len(e.GetMembers())))
	}
	return t
}

func unservedTable(h *controlv1.GetHealthResponse) cmdutil.Table {
	t := cmdutil.Table{Head: []string{"UNSERVED WORKSPACE", "CELL", "REASON"}}
	for _, w := range h.GetUnserved()[:min(len(h.GetUnserved()), cmdutil.StatusRowsMax)] {
		t.Add(w.GetSlug(), w.GetCell(), w.GetReason())
	}
	if more := int(h.GetUnservedCount()) - len(t.Rows); more > 0 {
		t.Add(fmt.Sprintf("and %d more", more))
	}
	return t
}

// nonEmpty returns the tables that have rows.
func nonEmpty(tables ...cmdutil.Table) []cmdutil.Table {
	return slices.DeleteFunc(tables, func(t cmdutil.Table) bool { return len(t.Rows) == 0 })
}
