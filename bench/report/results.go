package report

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"parley/bench/workload"
	"parley/internal/measurement"
	"parley/internal/problem"
)

// results holds everything that a page shows. It is also the format of the file Config.Rows.
type results struct {
	Setup       []setting           `json:"setup"`
	Began       time.Time           `json:"began"`
	SyncLatency time.Duration       `json:"sync_latency_ns"` // of the data directory
	Workloads   map[string]measured `json:"workloads"`       // by benchmark name
	TextsCredit string              `json:"texts_credit,omitempty"`
	Ended       time.Time           `json:"ended,omitzero"`
	// Failed holds the attempts that had errors or were aborted, by benchmark name. A later success does not remove them.
	Failed map[string][]measured `json:"failed_attempts,omitempty"`
}

// measured is the outcome of one workload.
type measured struct {
	Rows  []workload.Row `json:"rows"`
	Took  time.Duration  `json:"took_ns"`
	Error string         `json:"error,omitempty"` // what kept the workload from finishing
}

// valid reports whether the workload finished, and all its runs completed without errors.
func (m measured) valid() bool {
	return m.Error == "" && !slices.ContainsFunc(m.Rows, func(r workload.Row) bool { return !r.Valid() })
}

// add records an attempt to measure a workload.
func (r *results) add(name string, m measured) {
	r.Ended, r.Workloads[name] = time.Now(), m
	if m.Error != "" {
		delete(r.Workloads, name)
	}
	if !m.valid() {
		if r.Failed == nil {
			r.Failed = map[string][]measured{}
		}
		r.Failed[name] = append(r.Failed[name], m)
	}
}

// remaining returns the workloads without a valid result. Those that have failed come last, so that
// they do not delay the others in every invocation.
func (r *results) remaining(selected []benchmark) []benchmark {
	var untried, failed []benchmark
	for _, b := range selected {
		switch m, stored := r.Workloads[b.name]; {
		case stored && m.valid():
		case len(r.Failed[b.name]) > 0:
			failed = append(failed, b)
		default:
			untried = append(untried, b)
		}
	}
	return append(untried, failed...)
}

// readResults returns the results in file.
func readResults(file string) (*results, error) {
	var stored results
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, &stored)
	}
	if err != nil || stored.Workloads == nil {
		return nil, problem.Wrap(err, problem.Invalid, "cannot read the results and their commit from %s; delete the file to start over", file)
	}
	return &stored, nil
}

// loadResults returns the results in file, or empty ones if file is "" or does not exist. It
// refuses results that were measured with other settings, except that with replace it returns
// empty ones if the commit or the hardware differs.
func loadResults(file string, setup []setting, replace bool) (*results, error) {
	empty := &results{Setup: setup, Began: time.Now(), Workloads: map[string]measured{}}
	stored, err := readResults(file)
	if file == "" || errors.Is(err, fs.ErrNotExist) {
		return empty, nil
	} else if err != nil {
		return nil, err
	}
	for _, now := range setup { // the commit and the hardware come first
		then := &setting{Value: "not recorded"}
		if i := slices.IndexFunc(stored.Setup, func(s setting) bool { return s.Name == now.Name }); i >= 0 {
			then = &stored.Setup[i]
		}
		switch {
		case *then == now:
		case replace && slices.Contains([]string{commitSetting, cpuSetting, memorySetting}, now.Name):
			return empty, nil
		case replace && now.Name == systemSetting: // a kernel update does not discard hours of results
			if !strings.Contains(then.Value, now.Value) {
				then.Value += " and " + now.Value
			}
		default:
			return nil, problem.New(problem.Conflict, "cannot add to the results in %s: %q was %q and is now %q; delete the file to start over", file, now.Name, then.Value, now.Value)
		}
	}
	return stored, nil
}

// save replaces file atomically, unless it is "".
func (r *results) save(file string) error {
	if file == "" {
		return nil
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return measurement.Write(file, append(b, '\n'))
}
