package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"
)

// data reads the files in docs/data. A lookup fails if it finds no value, so that no page shows a zero instead.
type data struct{ root fs.FS }

type row struct {
	Workload, Measure string
	Parley            struct{ Runs []float64 }
}

type benchmarks struct {
	Setup     []struct{ Name, Value string }
	Workloads map[string]struct{ Rows []row }
}

func (d data) read(name string, into any) error {
	text, err := fs.ReadFile(d.root, "docs/data/"+name+".json")
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// runsOf returns the runs of the rows whose workload and measure, joined by ": ", contain text.
func runsOf(rows []row, source, text string) (runs []float64, _ error) {
	for _, r := range rows {
		if strings.Contains(r.Workload+": "+r.Measure, text) {
			runs = append(runs, r.Parley.Runs...)
		}
	}
	if len(runs) == 0 {
		return nil, fmt.Errorf("%s has no result for %q", source, text)
	}
	return runs, nil
}

// benchmark returns the runs of a workload of `make bench` or `make bench-engines`.
func (d data) benchmark(file, workload, measure string) ([]float64, error) {
	var b benchmarks
	if err := d.read(file, &b); err != nil {
		return nil, err
	}
	return runsOf(b.Workloads[workload].Rows, file+", "+workload, measure)
}

// setup returns a fact about the machine or the build of `make bench`.
func (d data) setup(name string) (string, error) {
	var b benchmarks
	if err := d.read("benchmarks", &b); err != nil {
		return "", err
	}
	for _, s := range b.Setup {
		if s.Name == name {
			return s.Value, nil
		}
	}
	return "", fmt.Errorf("the benchmarks' setup has no %q", name)
}

// capacity returns the runs of a workload of `make bench-capacity`.
func (d data) capacity(workload, measure string) ([]float64, error) {
	var rows []row
	if err := d.read("capacity/"+workload, &rows); err != nil {
		return nil, err
	}
	return runsOf(rows, workload, measure)
}

func (d data) capacityCPU() (string, error) {
	text, err := fs.ReadFile(d.root, "docs/data/capacity/cpu.txt")
	return strings.TrimSpace(string(text)), err
}

// pauses returns the longest pause of each run of the named drills, in seconds.
func (d data) pauses(onEngines bool, drills ...string) (seconds []float64, _ error) {
	var results struct {
		Runs []struct {
			Drill   string
			Engines bool
			Report  *struct{ Pause struct{ Max time.Duration } }
		}
	}
	if err := d.read("drills", &results); err != nil {
		return nil, err
	}
	missing := slices.Clone(drills)
	for _, r := range results.Runs {
		if r.Engines == onEngines && r.Report != nil && slices.Contains(drills, r.Drill) {
			seconds = append(seconds, r.Report.Pause.Max.Seconds())
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == r.Drill })
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("these drills have no result: %s", strings.Join(missing, ", "))
	}
	return seconds, nil
}
