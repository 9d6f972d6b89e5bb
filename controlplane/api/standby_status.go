package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"parley/controlplane/failover"
	"parley/controlplane/leader"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/placement"
)

// describeWorkspace returns w with its standby and retained copies.
func (a *Server) describeWorkspace(w state.Workspace) *controlv1.Workspace {
	out := workspaceProto(w)
	a.addReplication(out, a.replication(w.ID), a.lead.CellHealth())
	return out
}

// addReplication sets the standby fields of w from r and the cells' latest reports.
func (a *Server) addReplication(w *controlv1.Workspace, r state.Replication, health map[string]failover.Health) {
	w.StandbyPolicy, w.AllowQuorumLoss, w.Timeline, w.Promoting = policyName(r.Policy), r.Policy.AllowQuorumLoss, r.Timeline, r.Opening()
	w.Locked = r.Timeline > 0 && slices.Contains(a.lead.Loads()[topology.CellID(w.GetCell())].Locked, topology.WorkspaceID(w.GetId()))
	w.Standby, w.RetainedCopies, w.UnplacedReason = nil, nil, ""
	a.n.FSM.Read(func(s *state.State) {
		w.StandbyDefault = r.Policy.Default || r.Policy.Mode == state.StandbyNone && !s.Workspaces[w.GetId()].NoStandby
	})
	for _, f := range slices.Concat(r.Former, a.lead.ReportedReplaced(w.GetId())) {
		if f.Retained {
			w.RetainedCopies = append(w.RetainedCopies, &controlv1.RetainedCopy{Cell: f.Cell, SinceUs: f.At})
		}
	}
	if r.Policy.Mode == state.StandbyNone {
		return
	}
	progress := a.lead.StandbyProgress(w.GetId())
	if r.Standby.Cell == "" {
		w.UnplacedReason = progress.Error
		return
	}
	replaces := ""
	if r.Replacement.Cell != "" { // clients wait for the new standby to be ready
		replaces, r.Standby, r.Unready = r.Standby.Cell, r.Replacement, r.Replacement.Since
	}
	cell, _ := a.cell(r.Standby.Cell) // a cell with a standby cannot be deleted
	s := &controlv1.Standby{Id: r.Standby.ID, Cell: r.Standby.Cell, Region: cell.Region, Status: string(r.Standby.Status), NotReadySinceUs: r.Unready, ReplacesCell: replaces}
	w.Standby = s
	if r.Standby.Ready() {
		link, _ := health[w.GetCell()].Partner(s.GetCell()) // zero until the primary has reported
		s.Seeded, s.LagUs = true, link.LagUS
		return
	}
	progress.State = reportOf(r.Standby, progress.State)
	s.Seeded, s.CompleteUntilUs, s.Error = progress.State.Seeded, completeUntil(r.Standby, progress.State), cmp.Or(progress.Error, progress.State.Error)
	if c := progress.State.Copy; c != nil {
		s.ChangesCopied, s.ChangesBehind, s.BytesCopied, s.Error = c.Changes, c.Behind, c.Bytes, cmp.Or(s.GetError(), c.Trouble)
	}
	if s.Error = cmp.Or(s.GetError(), r.Standby.Why); s.GetCompleteUntilUs() != 0 {
		s.LagUs = max(0, a.n.Deps.Now().UnixMicro()-s.GetCompleteUntilUs())
	}
}

// reportOf returns got, the latest response of a workspace's standby cell, unless it is from a standby before b.
func reportOf(b state.Standby, got cellapi.AssignmentState) cellapi.AssignmentState {
	if got.Version < b.ID {
		return cellapi.AssignmentState{}
	}
	return got
}

// completeUntil returns the time (µs) before which a standby that is not ready has every acknowledged
// change, or 0 if that is unknown. got is its cell's latest response, if any. A cell reports no time
// between a restart and its next copy pass, so the time when the standby was last ready counts too.
func completeUntil(b state.Standby, got cellapi.AssignmentState) int64 {
	if b.Diverged || got.Diverged || got.Version != 0 && !got.Seeded {
		return got.AsOf
	}
	return max(got.AsOf, b.ReadyUntil, b.Rewound)
}

// describeCells returns cells with their load, standbys and partners.
func (a *Server) describeCells(rows ...state.Cell) []*controlv1.Cell {
	out, reserved := make([]*controlv1.Cell, len(rows)), make([]placement.Cell, len(rows))
	byID := make(map[string]*controlv1.Cell, len(rows))
	for i, c := range rows {
		out[i], reserved[i] = a.cellLoadProto(c), leader.PlacementCell(c)
		byID[c.ID] = out[i]
	}
	replaced := a.lead.ReplacedCopies()
	a.n.FSM.Read(func(s *state.State) {
		a.lead.CountStandbys(s, reserved)
		for cell, n := range leader.RetainedByCell(s, replaced) {
			if c := byID[cell]; c != nil {
				c.RetainedCopies = int64(n)
			}
		}
		for standby, groups := range leader.StandbyGroups(s) {
			for primary, ids := range groups {
				partnerOf(byID[standby], primary).StandbysHere = int64(len(ids))
				partnerOf(byID[primary], standby).StandbysThere = int64(len(ids))
			}
		}
	})
	health := a.lead.CellHealth()
	for i, c := range out {
		slices.SortFunc(c.GetPartners(), func(a, b *controlv1.Partner) int { return cmp.Compare(a.GetCell(), b.GetCell()) })
		for _, p := range c.GetPartners() {
			lag, _ := health[c.GetId()].Partner(p.GetCell()) // zero until the cell has reported
			p.LagUs, p.FailingUs = lag.LagUS, lag.FailingUS
			c.Standbys += p.GetStandbysHere()
		}
		c.Workspaces, c.ReservedConnections = max(0, c.GetWorkspaces()-c.GetStandbys()), int64(reserved[i].Reserved())
	}
	return out
}

// partnerOf returns c's record of a partner, adding it if necessary. For a nil c, it returns a
// record that is not stored.
func partnerOf(c *controlv1.Cell, partner string) *controlv1.Partner {
	if i := slices.IndexFunc(c.GetPartners(), func(p *controlv1.Partner) bool { return p.GetCell() == partner }); i >= 0 {
		return c.GetPartners()[i]
	}
	p := &controlv1.Partner{Cell: partner}
	if c != nil {
		c.Partners = append(c.Partners, p)
	}
	return p
}

// unprotectedMax limits the unprotected workspaces that a health report names.
const unprotectedMax = 1000

// addProtection adds the unprotected workspaces and the warnings about them and the quorum to a
// health report. An unready standby becomes a problem only if it stalls; see standbyFindings.
func (a *Server) addProtection(out *controlv1.GetHealthResponse, regions []state.Region) {
	var notReady, none []*controlv1.UnprotectedWorkspace
	var retained map[string]int
	p, crossRegion, replaced := &controlv1.Protection{}, false, a.lead.ReplacedCopies()
	a.n.FSM.Read(func(s *state.State) {
		retained = leader.RetainedByCell(s, replaced)
		byDefault := s.CellMachines() > 1
		for id, w := range s.Workspaces {
			r := s.Replication[id]
			crossRegion = crossRegion || r.Standby.Cell != "" && s.Cells[r.Standby.Cell].Region != s.Cells[w.Cell].Region
			switch {
			case w.State == state.WorkspaceDeleting:
			case r.Standby.Ready():
				p.Ready++
			case r.Policy.Mode == state.StandbyNone && (w.NoStandby || !byDefault):
				none = append(none, unprotectedProto(w, r))
			default:
				r.Policy.Mode = cmp.Or(r.Policy.Mode, state.StandbyAuto) // the leader is about to apply the default
				notReady = append(notReady, unprotectedProto(w, r))
			}
		}
	})
	for _, list := range [][]*controlv1.UnprotectedWorkspace{notReady, none} {
		slices.SortFunc(list, func(a, b *controlv1.UnprotectedWorkspace) int { return cmp.Compare(a.GetSlug(), b.GetSlug()) })
		p.Unprotected = append(p.Unprotected, list[:min(len(list), unprotectedMax-len(p.GetUnprotected()))]...)
	}
	for _, w := range p.GetUnprotected() {
		if w.GetStatus() == string(cellapi.StandbyDegraded) {
			w.Seeding = !reportOf(a.replication(w.GetId()).Standby, a.lead.StandbyProgress(w.GetId()).State).Seeded
		}
	}
	p.NotReady, p.WithoutStandby, out.Protection = count32(notReady), count32(none), p
	if a.n.Config.Machine == nil { // for machines, the report on fault tolerance names the remedy
		out.Warnings = append(out.Warnings, quorumWarnings(a.lead.VoterSites(), regions, crossRegion)...)
	}
	if len(notReady) > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%d workspace(s) cannot fail over automatically, because their standby is not ready; see: parley workspace show %s",
			len(notReady), notReady[0].GetSlug()))
	}
	for _, n := range retained {
		p.RetainedCopies += int32(min(n, 1<<20)) //nolint:gosec // the value is limited to the int32 range
	}
	if len(retained) > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("copies with changes that their primary may lack are retained in %s; see: parley workspace discard-copy --help",
			strings.Join(slices.Sorted(maps.Keys(retained)), ", ")))
	}
}

func unprotectedProto(w state.Workspace, r state.Replication) *controlv1.UnprotectedWorkspace {
	return &controlv1.UnprotectedWorkspace{Id: w.ID, Slug: w.Slug, Cell: w.Cell, Status: leader.StandbyStatus(r), StandbyCell: r.Standby.Cell, SinceUs: r.Unready}
}

// quorumRemedy tells an operator how to make the quorum survive the loss of a region.
const quorumRemedy = "run control nodes in three sites, and set site in each node's config"

// quorumWarnings returns a warning for each site whose loss would stop the control plane, and one if
// that cannot be determined. A cluster with a single region cannot survive its loss anyway.
func quorumWarnings(voters placement.Voters, regions []state.Region, crossRegionStandbys bool) (out []string) {
	if len(regions) < 2 {
		return nil
	}
	sites := slices.Clone(voters)
	for _, r := range regions {
		sites = append(sites, topology.RegionID(r.ID))
	}
	slices.Sort(sites)
	uncertain := ""
	for _, site := range slices.Compact(sites) {
		switch q := voters.Losing(site); {
		case site == "":
		case q == placement.QuorumLost:
			out = append(out, voters.Describe(site)+", and no workspace could fail over automatically; "+quorumRemedy)
		case q == placement.QuorumUncertain && uncertain == "":
			uncertain = voters.Describe(site) + "; " + quorumRemedy
		}
	}
	if len(out) == 0 && uncertain != "" && (crossRegionStandbys || len(voters) > 1) {
		out = append(out, uncertain)
	}
	return out
}
