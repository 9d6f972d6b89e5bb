package command

import (
	"context"
	"fmt"
	"path/filepath"
	"runtime/debug"

	"parley/chaos/drill"
	"parley/chaos/internal/results"
	"parley/internal/problem"
	"parley/internal/testkit/measurement"
	"parley/internal/version"
)

// savedResults adds the drills of one invocation to the file of --rows.
type savedResults struct {
	flags *runFlags
	set   *results.Set
	// skippedFailure means that --resume skipped a drill that had not passed.
	skippedFailure bool
}

// openRows returns the results that this invocation adds to, or nil without --rows.
func (f *runFlags) openRows(ctx context.Context) (*savedResults, error) {
	switch {
	case f.rows == "" && f.resume:
		return nil, problem.Field("--resume", "requires --rows")
	case f.rows == "":
		return nil, nil
	case f.Short:
		return nil, problem.Field("--rows", "cannot save the results of --short, which do not represent the drills")
	}
	commit, err := measurement.Commit(ctx, ownRevision())
	if err != nil {
		return nil, err
	}
	set, err := results.Open(f.rows, results.Setup{Version: version.Number, Commit: commit, CPU: measurement.CPU(), Memory: measurement.Memory()})
	return &savedResults{flags: f, set: set}, err
}

// ownRevision returns the commit that this program was built from, or "" if it records none.
func ownRevision() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				return s.Value
			}
		}
	}
	return ""
}

func (s *savedResults) key(name string) results.Key {
	f := s.flags
	key := results.Key{Drill: name, Engines: f.Engines != "", Machines: f.Machines}
	if f.random {
		key.Length = f.length
	} else if drill.HasLength(name) {
		key.Length = f.Length
	}
	return key
}

// skip reports whether --resume omits a drill.
func (s *savedResults) skip(d drill.Drill) bool {
	key := s.key(d.Name)
	if !s.flags.resume || !s.set.Final(key) {
		return false
	}
	s.skippedFailure = s.skippedFailure || !s.set.Find(key).OK
	return true
}

// add saves the result of a drill that ran in dir, and rewrites the page of --table.
func (s *savedResults) add(ctx context.Context, r drill.Result, dir string) error {
	f := s.flags
	if commit, err := measurement.Commit(ctx); err != nil {
		return err
	} else if commit != s.set.Setup.Commit {
		return problem.New(problem.Conflict, "cannot save the result of %s, because the measured commit changed from %s to %s during the run", r.Drill.Name, s.set.Setup.Commit, commit)
	}
	run := results.NewRun(s.key(r.Drill.Name), r)
	if f.random {
		run.Seed = &f.seed
	} else {
		run.Load = f.describeLoad()
	}
	if err := s.set.Add(run, dir); err != nil {
		return err
	}
	if err := s.set.Save(f.rows); err != nil || f.table == "" {
		return err
	}
	return s.set.WritePage(f.table, f.rows)
}

// verdict returns an error if a skipped drill had not passed.
func (s *savedResults) verdict() error {
	if s == nil || !s.skippedFailure {
		return nil
	}
	return problem.New(problem.Internal, "one or more drills failed in an earlier run; their reports are in %s", s.flags.rows)
}

func (f *runFlags) describeLoad() string {
	load := fmt.Sprintf("%g synthetic messages per second, unless the drill sets its own rate", syntheticRate*f.Speed)
	if f.exportFile != "" {
		load = fmt.Sprintf("%s replayed at %g times its speed", filepath.Base(f.exportFile), f.Speed)
	}
	if f.Away > 0 {
		load += fmt.Sprintf(", with outages of %s", f.Away)
	}
	return load
}

// renderPage writes the page of --table from --rows.
func (f *runFlags) renderPage() error {
	if f.rows == "" || f.table == "" {
		return problem.Field("--render", "requires --rows and --table")
	}
	set, err := results.Read(f.rows)
	if err != nil {
		return err
	}
	return set.WritePage(f.table, f.rows)
}
