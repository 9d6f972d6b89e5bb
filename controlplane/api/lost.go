package api

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"parley/controlplane/leader"
	"parley/controlplane/lost"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/regions"
)

// ExportLostChanges streams the changes that the primary lacks and that any cell has retained or rewound.
func (a *Server) ExportLostChanges(ctx context.Context, r *controlv1.ExportLostChangesRequest, to *connect.ServerStream[controlv1.ExportLostChangesResponse]) error {
	err := a.n.Linearizable()
	if err != nil {
		return err
	}
	w, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return err
	}
	replaced, err := a.lead.QueryReplaced(ctx, w, r.GetCell())
	if err != nil {
		return err
	}
	copies, notRetained := exportableCopies(w, a.replication(w.ID), replaced, r.GetCell())
	if notRetained != nil && len(copies) > 0 {
		return notRetained
	}
	requests := link.NewRequests(a.n.Deps.Identity.Client(pki.RoleGateway), a.n.Deps.Net)
	defer func() { _ = requests.Close() }() // no requests are in flight
	cells := leader.NewMoveOrders(requests, func() map[topology.CellID][]regions.Gateway {
		_, gateways, _, _ := a.lead.LiveEndpoints()
		return gateways
	})
	rewound, warnings := lost.FindRewound(ctx, a.cellsWithCopy(w, r.GetCell()), func(cell string) lost.Copy {
		return cells.LostCopy(w.ID, cell, 0)
	})
	if len(copies)+len(rewound) == 0 {
		return notRetained
	}
	totals := &controlv1.ExportLostChangesResponse{Warnings: warnings}
	for _, f := range copies {
		totals.RetainedCells = distinct(append(totals.RetainedCells, f.Cell))
	}
	from := distinct(slices.Concat(totals.GetRetainedCells(), rewound))
	note := state.NoteBody{Action: "workspace.export_lost", Object: w.ID + " from " + strings.Join(from, ", ")}
	if totals.AuditId, _, err = a.n.Propose(state.Note, callerOf(ctx), note); err != nil {
		return err
	}
	export := lost.Export{
		Primary: cells.LostCopy(w.ID, w.Cell, w.Generation),
		Emit: func(changes []cellapi.LostChange, channels int64) error {
			totals.Channels = channels
			if err := encodeLost(totals, changes); err != nil {
				return err
			}
			return to.Send(totals)
		},
	}
	read := func(f state.FormerCopy, run func(context.Context) error) error {
		totals.Cell, export.Retained, export.Since = f.Cell, cells.LostCopy(w.ID, f.Cell, f.Generation), f.Loss.From
		if err := export.Emit(nil, totals.GetChannels()); err != nil {
			return err
		}
		return run(ctx)
	}
	for i := 0; i < len(copies) && err == nil; i++ {
		err = read(copies[i], export.Run)
	}
	for i := 0; i < len(rewound) && err == nil; i++ {
		err = read(state.FormerCopy{Cell: rewound[i]}, export.RunRewound)
	}
	return err
}

func distinct(cells []string) []string { return slices.Compact(slices.Sorted(slices.Values(cells))) }

// cellsWithCopy returns the cells that have a copy of a workspace. If only is set, it returns no other cell.
func (a *Server) cellsWithCopy(w state.Workspace, only string) (cells []string) {
	a.n.FSM.Read(func(s *state.State) {
		for _, c := range recordedCopies(s, w) {
			if only == "" || only == c.GetCell() {
				cells = append(cells, c.GetCell())
			}
		}
	})
	return cells
}

// exportableCopies returns a workspace's retained copies in a cell, or in all cells if cell is empty. It returns an error if there
// are none, or if one cannot be compared yet.
func exportableCopies(
	w state.Workspace, r state.Replication, replaced []state.FormerCopy, cell string,
) (found []state.FormerCopy, err error) {
	var retaining []string
	for _, f := range slices.Concat(r.Former, replaced) {
		if f.Retained && !slices.Contains(retaining, f.Cell) {
			retaining = append(retaining, f.Cell)
		}
		if f.Retained && (cell == "" || cell == f.Cell) {
			found = append(found, f)
		}
	}
	switch untold := slices.IndexFunc(found, func(f state.FormerCopy) bool { return !f.Told }); {
	case len(retaining) == 0:
		err = problem.New(problem.NotFound, "workspace %s has no retained copy, and no running cell has discarded unacknowledged changes in the last week", w.Slug)
	case len(found) == 0:
		err = problem.Field("cell", "must be a cell that retains a copy of workspace %s: %s", w.Slug, strings.Join(retaining, ", "))
	case untold >= 0:
		err = problem.New(problem.Conflict, "cell %s has not confirmed that it no longer serves workspace %s, so its copy may still change; start the cell or restore its network, and try again",
			found[untold].Cell, w.Slug)
	case r.Opening():
		err = problem.New(problem.Conflict, "cell %s has not opened workspace %s yet; try again when it has", w.Cell, w.Slug)
	}
	return found, err
}

// encodeLost replaces the lines of a response, and adds them to its totals.
func encodeLost(out *controlv1.ExportLostChangesResponse, changes []cellapi.LostChange) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	for i := range changes {
		changes[i].Cell = out.GetCell()
		if err := e.Encode(&changes[i]); err != nil {
			return err
		}
		switch {
		case changes[i].RetriedAs != "":
			out.RetriedMessages++
		case changes[i].Type == chat.TypeMessage:
			out.Messages++
		default:
			out.OtherChanges++
		}
	}
	out.Lines = b.Bytes()
	return nil
}
