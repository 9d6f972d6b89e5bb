package regions

import (
	"encoding/json"
	"sync"

	"parley/internal/topology"
)

// Limits are an operator's settings for a workspace's admission to its cell. The zero value means a
// weight of 1 and no rate limits, and is not published.
type Limits struct {
	Weight       int     `json:"weight,omitempty"`
	PostsPerS    float64 `json:"posts_per_s,omitempty"`
	RequestsPerS float64 `json:"requests_per_s,omitempty"`
}

// PutLimits publishes a workspace's limits, or withdraws them if l is the zero value.
func PutLimits(ws topology.WorkspaceID, l Limits) Change {
	if err := checkIDs("workspace", string(ws)); err != nil || l == (Limits{}) {
		return Change{key: limitsPrefix + string(ws), delete: true, err: err}
	}
	return putJSON(limitsPrefix+string(ws), l)
}

// Limits returns a workspace's limits. It does not block.
func (t *Table) Limits(ws topology.WorkspaceID) Limits {
	e, _ := t.limits.get(ws)
	return e.Limits
}

// limitsTable holds the published limits. They are not part of the view, because every load report
// rebuilds that. Writers hold Table.mu.
type limitsTable struct {
	m sync.Map // topology.WorkspaceID → limitsEntry
}

type limitsEntry struct {
	Limits
	round uint16 // the full load in which it was last seen
}

func (t *limitsTable) get(ws topology.WorkspaceID) (limitsEntry, bool) {
	v, _ := t.m.Load(ws)
	e, ok := v.(limitsEntry)
	return e, ok
}

func (t *limitsTable) each(yield func(topology.WorkspaceID, limitsEntry) bool) {
	t.m.Range(func(k, v any) bool { return yield(k.(topology.WorkspaceID), v.(limitsEntry)) })
}

// apply stores an update from etcd. If the value is invalid, it keeps the previous one and returns an
// error.
func (t *limitsTable) apply(ws topology.WorkspaceID, u update, round uint16) (changed bool, err error) {
	old, _ := t.get(ws)
	var l Limits
	if !u.deleted {
		if err = json.Unmarshal(u.value, &l); err != nil {
			l = old.Limits
		}
	}
	t.put(ws, l, round)
	return l != old.Limits, err
}

func (t *limitsTable) put(ws topology.WorkspaceID, l Limits, round uint16) {
	if l == (Limits{}) {
		t.m.Delete(ws)
		return
	}
	t.m.Store(ws, limitsEntry{l, round})
}

// sweep removes the limits that were not seen in the given load round, and returns their number.
func (t *limitsTable) sweep(round uint16) (n int) {
	for ws, e := range t.each {
		if e.round != round {
			t.m.Delete(ws)
			n++
		}
	}
	return n
}

func (t *limitsTable) all() map[topology.WorkspaceID]Limits {
	out := map[topology.WorkspaceID]Limits{}
	for ws, e := range t.each {
		out[ws] = e.Limits
	}
	return out
}
