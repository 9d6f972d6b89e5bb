package api

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/placement"
)

// sortKey is the position of a workspace in an ordered list. The ID breaks ties.
type sortKey struct {
	text   string
	number float64
	id     string
}

func (k sortKey) compare(other sortKey) int {
	return cmp.Or(cmp.Compare(k.number, other.number), cmp.Compare(k.text, other.text), cmp.Compare(k.id, other.id))
}

// sortKeyOf returns the key of w for a field of order_by. ok is false if the list cannot be ordered by that field.
func sortKeyOf(field string, w state.Workspace, load placement.Load) (key sortKey, ok bool) {
	key.id = w.ID
	switch field {
	case "name":
		key.text = strings.ToLower(w.Name)
	case "cell":
		key.text = w.Cell
	case "connections":
		key.number = float64(load.Connections)
	case "deliveries_per_s":
		key.number = load.DeliveriesPerS
	case "created_us":
		key.number = float64(w.Created)
	default:
		return key, false
	}
	return key, true
}

// orderedWorkspaces returns a page of the workspaces in the requested order, and the token of the next page. A token is an offset.
func (a *Server) orderedWorkspaces(
	r *controlv1.ListWorkspacesRequest, loads map[topology.WorkspaceID]placement.Load, token string, size int,
) (rows []state.Workspace, next string, err error) {
	field, descending := strings.CutSuffix(r.GetOrderBy(), " desc")
	if _, ok := sortKeyOf(field, state.Workspace{}, placement.Load{}); !ok {
		return nil, "", problem.Field("order_by", "must be name, cell, connections, deliveries_per_s or created_us, with an optional desc")
	}
	offset, err := strconv.Atoi(cmp.Or(token, "0"))
	if err != nil || offset < 0 {
		return nil, "", problem.Field("page.token", "must be a token returned with a previous page")
	}
	var keys []sortKey
	a.n.FSM.Read(func(s *state.State) {
		for id, w := range filterWorkspaces(s.Workspaces, r) {
			key, _ := sortKeyOf(field, w, loads[topology.WorkspaceID(id)])
			keys = append(keys, key)
		}
	})
	slices.SortFunc(keys, sortKey.compare) // outside the lock, which would delay the Raft log
	if descending {
		slices.Reverse(keys)
	}
	keys, next = trimPage(keys[min(offset, len(keys)):], size, func(sortKey) string { return strconv.Itoa(offset + size) })
	a.n.FSM.Read(func(s *state.State) {
		for _, key := range keys {
			if w, ok := s.Workspaces[key.id]; ok {
				rows = append(rows, w)
			}
		}
	})
	return rows, next, nil
}
