package regions

import (
	"cmp"
	"maps"
	"slices"

	"parley/internal/topology"
)

// sumLoads merges per-process reports into one report per cell, sorted by cell ID. Every process
// reports the whole cell's workspace count and stored bytes, so those use the maximum; the other
// values are summed.
func sumLoads(parts []Load) []Load {
	cells := map[topology.CellID]Load{}
	for _, p := range parts {
		sum, more := cells[p.Cell]
		if !more {
			p.Top = slices.Clone(p.Top)
			sum = p
		} else {
			sum = addLoad(sum, p)
		}
		if p.StoreFault != "" {
			sum.Refusing = append(sum.Refusing, cmp.Or(p.Process, string(p.Cell)))
		} else {
			sum.Processes = append(sum.Processes, cmp.Or(p.Process, string(p.Cell)))
		}
		sum.Process = ""
		cells[p.Cell] = sum
	}
	out := make([]Load, 0, len(cells))
	for _, l := range cells {
		out = append(out, l)
	}
	slices.SortFunc(out, func(a, b Load) int { return cmp.Compare(a.Cell, b.Cell) })
	return out
}

func addLoad(sum, p Load) Load {
	if len(p.Locked) > len(sum.Locked) { // every process reports those of the whole cell
		sum.Locked = p.Locked
	}
	if len(p.Replaced) > len(sum.Replaced) {
		sum.Replaced = p.Replaced
	}
	if len(p.Offboarding) > len(sum.Offboarding) {
		sum.Offboarding = p.Offboarding
	}
	sum.MixedVersions = sum.MixedVersions || p.Version != sum.Version
	sum.Connections += p.Connections
	sum.PostsPerS += p.PostsPerS
	sum.DeliveriesPerS += p.DeliveriesPerS
	sum.SearchesPerS += p.SearchesPerS
	sum.BytesPerS += p.BytesPerS
	sum.Usage, sum.Cores, sum.PeriodS = sum.Usage.Plus(p.Usage), sum.Cores+p.Cores, max(sum.PeriodS, p.PeriodS)
	sum.Workspaces = max(sum.Workspaces, p.Workspaces)
	sum.BytesStored = max(sum.BytesStored, p.BytesStored)
	sum.Whole, sum.Embedded = sum.Whole && p.Whole, sum.Embedded && p.Embedded
	sum.UnhealthyEngines = slices.Compact(slices.Sorted(slices.Values(slices.Concat(sum.UnhealthyEngines, p.UnhealthyEngines))))
	sum.EngineErrors = mergeMaps(sum.EngineErrors, p.EngineErrors, firstError)
	sum.FailingJobs = mergeMaps(sum.FailingJobs, p.FailingJobs, firstError)
	sum.FileStoreRefusal = cmp.Or(sum.FileStoreRefusal, p.FileStoreRefusal)
	sum.Protections = mergeMaps(sum.Protections, p.Protections, func(a, b bool) bool { return a && b })
	sum.BackupMarker, sum.Repaired = cmp.Or(sum.BackupMarker, p.BackupMarker), max(sum.Repaired, p.Repaired)
	// One misconfigured process must not make a serving cell appear lost.
	if p.StoreFault == "" && (sum.StoreFault != "" || sum.Store == "") {
		sum.Store, sum.StoreFault, sum.Rollback = p.Store, "", p.Rollback
	}
	if p.At.After(sum.At) {
		sum.At = p.At
	}
	for _, t := range p.Top {
		i := slices.IndexFunc(sum.Top, func(o TopWorkspace) bool { return o.Workspace == t.Workspace })
		if i < 0 {
			sum.Top = append(sum.Top, t)
			continue
		}
		o := &sum.Top[i]
		o.Connections += t.Connections
		o.PostsPerS += t.PostsPerS
		o.BytesPerS += t.BytesPerS
		o.SearchesPerS += t.SearchesPerS
		o.DeliveriesPerS += t.DeliveriesPerS
		o.Usage = o.Usage.Plus(t.Usage)
		o.BytesStored = max(o.BytesStored, t.BytesStored)
	}
	sum.Top = Busiest(sum.Top)
	return sum
}

// mergeMaps returns the union of a and b without modifying them. It calls combine for the keys that both have.
func mergeMaps[V any](a, b map[string]V, combine func(a, b V) V) map[string]V {
	if len(b) == 0 {
		return a
	}
	out := maps.Clone(b)
	for key, value := range a {
		if other, ok := b[key]; ok {
			value = combine(value, other)
		}
		out[key] = value
	}
	return out
}

// firstError chooses between the errors of two processes, independently of the order of their reports.
func firstError(a, b string) string { return min(a, b) }

// Busiest returns the workspaces to include in a report, sorted by descending post and search rate.
// If there are too many, it keeps the top workspaces for each load metric.
func Busiest(all []TopWorkspace) []TopWorkspace {
	byPosts := func(a, b TopWorkspace) int {
		return cmp.Or(cmp.Compare(b.PostsPerS+b.SearchesPerS, a.PostsPerS+a.SearchesPerS), cmp.Compare(b.Usage.Cost.Total(), a.Usage.Cost.Total()),
			cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Workspace, b.Workspace))
	}
	if len(all) > maxTop {
		all = slices.Clone(all)
		by := []func(a, b TopWorkspace) int{
			func(a, b TopWorkspace) int { return cmp.Compare(b.Usage.Cost.Total(), a.Usage.Cost.Total()) },
			func(a, b TopWorkspace) int {
				return cmp.Or(cmp.Compare(b.Usage.Throttled, a.Usage.Throttled), cmp.Compare(b.Usage.ShedPerS+b.Usage.LimitedPerS, a.Usage.ShedPerS+a.Usage.LimitedPerS))
			},
			byPosts,
			func(a, b TopWorkspace) int { return cmp.Compare(b.Connections, a.Connections) },
			func(a, b TopWorkspace) int { return cmp.Compare(b.DeliveriesPerS, a.DeliveriesPerS) },
			func(a, b TopWorkspace) int { return cmp.Compare(b.BytesStored, a.BytesStored) },
		}
		first := 0
		for i, order := range by { // each metric fills an equal share from the remaining workspaces
			slices.SortFunc(all[first:], func(a, b TopWorkspace) int { return cmp.Or(order(a, b), byPosts(a, b)) })
			first = maxTop * (i + 1) / len(by)
		}
		all = all[:maxTop]
	}
	slices.SortFunc(all, byPosts)
	return all
}
