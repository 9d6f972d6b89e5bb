package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"parley/bench/archive"
	"parley/bench/cluster"
	"parley/internal/problem"
)

// Indexing measures the server CPU time needed to index imported messages for search.
type Indexing struct{ Messages int }

// IndexingSize returns the parameters used for the published results.
func IndexingSize() Indexing { return Indexing{Messages: 20_000} }

const indexingChannels = 20

// Run measures server CPU time, alternating with an earlier build if one is configured.
func (i Indexing) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	if i.Messages < indexingChannels {
		return nil, problem.Field("messages", "must be at least %d", indexingChannels)
	}
	dir, remove, err := e.tempDir("indexing")
	if err != nil {
		return nil, err
	}
	defer remove()
	var cells []*cluster.Cluster // the current build, then the earlier one
	defer func() {
		for _, c := range cells {
			c.Stop()
		}
	}()
	for _, binary := range slices.DeleteFunc([]string{e.Parley, e.Before}, func(b string) bool { return b == "" }) {
		c, err := cluster.Start(ctx, cluster.Config{Binary: binary, Dir: filepath.Join(dir, strconv.Itoa(len(cells)))})
		if err != nil {
			return nil, err
		}
		cells = append(cells, c)
	}
	var index, all [2][]float64
	for run := range e.Runs {
		a := archive.Config{Name: fmt.Sprintf("run%d", run+1), Messages: i.Messages, Channels: indexingChannels}
		file := filepath.Join(dir, a.Name+".zip")
		if err := archive.Write(file, a); err != nil {
			return nil, err
		}
		for n, c := range cells {
			e.Say(fmt.Sprintf("run %d of %d: %s", run+1, e.Runs, [...]string{"parley", earlierBuild}[n]))
			s, err := measureImport(ctx, c, a, file, e.Say)
			if err != nil {
				return nil, err
			}
			index[n] = append(index[n], micros(s.indexing)/max(s.left, 1))
			all[n] = append(all[n], micros(s.importing+s.indexing)/float64(i.Messages))
		}
	}
	const measure = "server CPU time per message, µs"
	indexing := Row{Workload: "indexing an import", Measure: measure, Against: earlierBuild}
	indexing.set(index[0], index[1])
	indexing.Notes = []string{fmt.Sprintf("Imports %d messages. Counts only those not yet indexed when the import ends, and measures until search finds the last message of each channel.", i.Messages)}
	whole := Row{Workload: "import and indexing combined", Measure: measure, Against: earlierBuild}
	whole.set(all[0], all[1])
	return []Row{indexing, whole}, nil
}

func micros(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1000 }

// importCost is the server CPU time used by an import.
type importCost struct {
	importing, indexing time.Duration
	left                float64 // messages to be indexed when the import ended
}

// measureImport waits for an empty backlog, imports an export and waits until all of it is
// searchable.
func measureImport(ctx context.Context, c *cluster.Cluster, a archive.Config, file string, progress func(string)) (s importCost, err error) {
	if err := c.Settle(ctx, 0, backlogProgress(progress)); err != nil {
		return s, err
	}
	began, err := c.CPU()
	if err != nil {
		return s, err
	}
	made, err := c.Import(ctx, file)
	if err != nil {
		return s, err
	}
	imported, err := c.CPU()
	if err != nil {
		return s, err
	}
	left, err := c.Behind(ctx)
	if err != nil {
		return s, err
	}
	s.left = left.Search
	if err := c.Settle(ctx, 0, backlogProgress(progress)); err != nil {
		return s, err
	}
	for _, ch := range made {
		if err := c.Find(ctx, ch.ID, a.Last()[ch.Name]); err != nil {
			return s, err
		}
	}
	found, err := c.CPU()
	s.importing, s.indexing = imported-began, found-imported
	return s, err
}
