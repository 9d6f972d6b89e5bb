package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

// plan is a suite with the parts that must run.
type plan struct {
	suite
	keys     []string // the fingerprint of each part
	due      []int    // indexes of parts
	inBase   bool     // a part without a pass was skipped, because the base commit has the same inputs
	lastPass time.Time
	expected time.Duration
}

// plan selects the parts that have not passed with their current inputs. If base is not nil, it also omits
// those with the same inputs there, unless they are known to fail.
func (r runner) plan(ctx context.Context, suites []suite, base *snapshot) ([]plan, error) {
	now, plans := newSnapshot(r.root), make([]plan, len(suites))
	for i, s := range suites {
		keys, err := now.fingerprints(ctx, s)
		if err != nil {
			return nil, err
		}
		p := plan{suite: s, keys: keys, expected: s.estimate}
		for j, key := range keys {
			if r.uncached || !r.records.has(key) {
				p.due = append(p.due, j)
			}
		}
		if before := len(p.due); base != nil && before > 0 {
			old := base.existingFingerprints(ctx, s)
			p.due = slices.DeleteFunc(p.due, func(j int) bool { return slices.Contains(old, keys[j]) && !r.records.has(failureKey(keys[j])) })
			p.inBase = len(p.due) < before
		}
		if last, ok := r.records.get(lastPassKey(s)); ok {
			p.lastPass = last.at
		}
		if full, ok := r.records.get(fullPassKey(s)); ok {
			p.expected = full.took
		}
		plans[i] = p
	}
	return plans, nil
}

// existingFingerprints returns the fingerprints of the parts that an earlier commit has.
func (s *snapshot) existingFingerprints(ctx context.Context, su suite) []string {
	if keys, err := s.fingerprints(ctx, su); err == nil || len(su.parts) < 2 {
		return keys
	}
	// The commit lacks a target or a package. Halving the parts isolates a missing package in a few calls of make.
	first, second := su, su
	first.parts, second.parts = su.parts[:len(su.parts)/2], su.parts[len(su.parts)/2:]
	return append(s.existingFingerprints(ctx, first), s.existingFingerprints(ctx, second)...)
}

// skips reports whether nothing of the suite must run.
func (p plan) skips() bool { return len(p.parts) > 0 && len(p.due) == 0 }

// variables returns the arguments that restrict make to the packages that must run.
func (p plan) variables() []string {
	if !p.perPackage() {
		return nil
	}
	var selected []string
	for _, i := range p.due {
		selected = append(selected, p.parts[i].pkg)
	}
	return []string{"PKG=" + strings.Join(selected, " ")}
}

// record saves the outcome of each part that ran. A package that passed counts even if its suite failed or was
// interrupted, so that the next run resumes after it.
func (r runner) record(ctx context.Context, p plan, res result) error {
	// Recording needs no live context: a suite that passed just before an interrupt counts.
	now, listErr := newSnapshot(r.root).fingerprints(context.WithoutCancel(ctx), p.suite)
	var err error
	for _, i := range p.due {
		key := p.keys[i]
		switch {
		case listErr != nil || now[i] != key: // a file was edited during the run, so it is unknown which version was tested
		case res.status == passed || res.passedPackage(p.parts[i].pkg):
			err = errors.Join(err, r.records.put(key, res.took), r.records.delete(failureKey(key)))
		case res.status == failed:
			err = errors.Join(err, r.records.put(failureKey(key), res.took), r.records.delete(key))
		}
	}
	if res.status == passed {
		err = errors.Join(err, r.records.put(lastPassKey(p.suite), res.took))
		if len(p.due) == len(p.parts) {
			err = errors.Join(err, r.records.put(fullPassKey(p.suite), res.took))
		}
	}
	return err
}
