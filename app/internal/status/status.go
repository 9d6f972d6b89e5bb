// Package status runs the checks of `parley status`, which alerts use too.
package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
)

// Report is the result of Check.
type Report struct {
	Node    *controlv1.GetStatusResponse
	Peers   []*controlv1.Peer
	Health  *controlv1.GetHealthResponse // its problems and warnings include those of the other fields
	Backups []*controlv1.CellBackup
}

// OnMachines reports whether the cluster consists of joined machines.
func (r *Report) OnMachines() bool {
	return slices.ContainsFunc(r.Peers, func(p *controlv1.Peer) bool { return p.GetMachine() != "" })
}

// Check examines a cluster. Without a leader, or with controlOnly, it checks only the control nodes.
func Check(ctx context.Context, c controlv1connect.ControlServiceClient, controlOnly bool) (Report, error) {
	node, err := c.GetStatus(ctx, &controlv1.GetStatusRequest{})
	if err != nil {
		return Report{}, err
	}
	peers, err := c.ListPeers(ctx, &controlv1.ListPeersRequest{})
	if err != nil {
		return Report{}, err
	}
	if len(peers.GetPublished()) > 0 { // a follower's status lacks the published indexes
		node.Published = peers.GetPublished()
	}
	r := Report{Node: node, Peers: peers.GetPeers(), Health: &controlv1.GetHealthResponse{}}
	if !controlOnly && slices.ContainsFunc(r.Peers, (*controlv1.Peer).GetLeader) {
		r.addHealth(ctx, c)
		r.addBackups(ctx, c)
	}
	if text := PeerProblem(slices.DeleteFunc(slices.Clone(r.Peers), r.isExcused)); text != "" {
		r.Health.Problems = slices.Insert(r.Health.GetProblems(), 0, text)
	}
	return r, nil
}

// isExcused reports whether a control node may be down, because an operator has drained it.
func (r *Report) isExcused(p *controlv1.Peer) bool {
	return !p.GetLeader() && slices.ContainsFunc(r.Health.GetDrains(), func(d *controlv1.Drain) bool {
		return (d.GetKind() == "zone" || d.GetKind() == "machine") && slices.Contains(d.GetMembers(), cmp.Or(p.GetMachine(), p.GetId()))
	})
}

func (r *Report) addHealth(ctx context.Context, c controlv1connect.ControlServiceClient) {
	health, err := c.GetHealth(ctx, &controlv1.GetHealthRequest{})
	if err != nil {
		r.Health.Problems = []string{"cannot check cells, edges and etcd: " + err.Error()}
		return
	}
	r.Health = health
}

func (r *Report) addBackups(ctx context.Context, c controlv1connect.ControlServiceClient) {
	res, err := c.GetBackupStatus(ctx, &controlv1.GetBackupStatusRequest{ProblemsOnly: true, PageSize: 1})
	if err != nil { // the health report names an unavailable leader
		return
	}
	r.Backups = res.GetCells()
	r.Health.Problems = append(r.Health.Problems, BackupProblems(r.Backups, "late", "failing")...)
	other := slices.IndexFunc(r.Backups, func(c *controlv1.CellBackup) bool { return c.GetDestination() != "" })
	var off []string
	for _, cell := range r.Backups {
		cause := cell.GetError()
		if cause == "" && other >= 0 {
			cause = "continuous backup is off there, but on in cell " + r.Backups[other].GetCell() +
				"; set backup.to for cell " + cell.GetCell() + ", or move its workspaces"
		}
		switch {
		case cell.GetState() != "off" || cell.GetWorkspaces() == 0:
		case cause == "": // the installation has never had backups
			off = append(off, cell.GetCell())
		default:
			r.Health.Problems = append(r.Health.Problems, "the workspaces of cell "+cell.GetCell()+" are not backed up: "+cause)
		}
	}
	if len(off) > 0 {
		r.Health.Warnings = append(r.Health.Warnings, "continuous backup is off in "+strings.Join(off, ", ")+"; see: parley backup --help")
	}
}

// BackupProblems describes the cells that are in one of the given states.
func BackupProblems(cells []*controlv1.CellBackup, states ...string) (problems []string) {
	for _, c := range cells {
		switch {
		case !slices.Contains(states, c.GetState()):
		case c.GetState() == "unknown":
			problems = append(problems, fmt.Sprintf("the state of cell %s's backups is unknown: %s", c.GetCell(), c.GetError()))
		case c.GetError() != "":
			problems = append(problems, fmt.Sprintf("backups of cell %s are failing: %s", c.GetCell(), c.GetError()))
		default:
			lag := (time.Duration(c.GetLagUs()) * time.Microsecond).Round(time.Second)
			problems = append(problems, fmt.Sprintf("backups of cell %s are late: %s behind", c.GetCell(), lag))
		}
	}
	return problems
}

// PeerProblem describes the unhealthy control nodes and a missing leader, or returns "".
func PeerProblem(peers []*controlv1.Peer) string {
	var bad []string
	for _, p := range peers {
		if h := p.GetHealth(); h != "" && h != "well" {
			text := p.GetId() + " is " + h
			if h == "silent" && p.GetSinceUs() > 0 {
				text += " since " + time.UnixMicro(p.GetSinceUs()).Local().Format("2006-01-02 15:04:05 MST")
			}
			bad = append(bad, text)
		} else if !p.GetVoter() && p.GetMachine() == "" {
			bad = append(bad, p.GetId()+" is not a voter yet")
		}
	}
	if !slices.ContainsFunc(peers, (*controlv1.Peer).GetLeader) {
		bad = append(bad, "there is no leader")
	}
	if len(bad) == 0 {
		return ""
	}
	return "control plane is unhealthy: " + strings.Join(bad, "; ")
}
