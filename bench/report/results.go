package report

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"parley/bench/workload"
	"parley/internal/disk"
	"parley/internal/problem"
)

// results holds everything that a page shows. It is also the format of the file Config.Rows.
type results struct {
	Setup       []setting           `json:"setup"`
	Began       time.Time           `json:"began"`
	SyncLatency time.Duration       `json:"sync_latency_ns"` // of the data directory
	Workloads   map[string]measured `json:"workloads"`       // by benchmark name
	TextsCredit string              `json:"texts_credit,omitempty"`
}

// measured is the outcome of one workload.
type measured struct {
	Rows []workload.Row `json:"rows"`
	Took time.Duration  `json:"took_ns"`
}

// loadResults returns the results in file, or empty ones if file is "" or does not exist. It
// refuses results that were measured with other settings.
func loadResults(file string, setup []setting) (*results, error) {
	r := &results{Setup: setup, Began: time.Now(), Workloads: map[string]measured{}}
	b, err := os.ReadFile(file)
	if file == "" || errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	var stored results
	if err == nil {
		err = json.Unmarshal(b, &stored)
	}
	if err != nil || stored.Workloads == nil {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read the results and their commit from %s; delete the file to start over", file)
	}
	for _, now := range setup {
		then := setting{Value: "not recorded"}
		if i := slices.IndexFunc(stored.Setup, func(s setting) bool { return s.Name == now.Name }); i >= 0 {
			then = stored.Setup[i]
		}
		if then != now {
			return nil, problem.New(problem.Conflict, "cannot add to the results in %s: %q was %q and is now %q; delete the file to start over", file, now.Name, then.Value, now.Value)
		}
	}
	return &stored, nil
}

// save replaces file atomically, unless it is "".
func (r *results) save(file string) error {
	if file == "" {
		return nil
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err == nil {
		err = disk.Replace(file, b, 0o644)
	}
	return err
}
