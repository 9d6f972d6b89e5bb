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
	ownKeys  []string // the same without the part's dependencies; set by prioritize
	due      []int    // indexes of parts
	inBase   bool     // a part without a pass was skipped, because the base commit has the same inputs
	lastPass time.Time
	duration time.Duration // expected, of all parts
}

// plan selects the parts that have not passed with their current inputs. If base is not nil, it also omits
// those with the same inputs there, unless they are known to fail.
func (r runner) plan(ctx context.Context, suites []suite, now, base *snapshot) ([]plan, error) {
	plans := make([]plan, len(suites))
	for i, s := range suites {
		keys, err := now.fingerprints(ctx, s)
		if err != nil {
			return nil, err
		}
		p := plan{suite: s, keys: keys, duration: s.estimate}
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
			p.duration = full.took
		}
		plans[i] = p
	}
	return plans, nil
}

// prioritize puts the parts first that have failed, or whose own files differ from those in base and in their last
// pass. The parts that only import changed code or run it in the binary follow. A suite can have both kinds.
func (r runner) prioritize(ctx context.Context, plans []plan, now, base *snapshot) (_ []plan, err error) {
	var direct, indirect []plan
	for _, p := range plans {
		if len(p.due) == 0 {
			indirect = append(indirect, p)
			continue
		}
		own := p.withoutDependencies()
		if p.ownKeys, err = now.fingerprints(ctx, own); err != nil {
			return nil, err
		}
		var old []string
		if base != nil {
			old = base.existingFingerprints(ctx, own)
		}
		first, rest := p, p
		first.due, rest.due = nil, nil
		for _, i := range p.due {
			changed := !slices.Contains(old, p.ownKeys[i]) && !r.records.has(ownFilesKey(p.ownKeys[i]))
			if changed || r.records.has(failureKey(p.keys[i])) {
				first.due = append(first.due, i)
			} else {
				rest.due = append(rest.due, i)
			}
		}
		if len(first.due) > 0 {
			direct = append(direct, first)
		}
		if len(rest.due) > 0 {
			indirect = append(indirect, rest)
		}
	}
	return append(direct, indirect...), nil
}

func (s suite) withoutDependencies() suite {
	s.parts = slices.Clone(s.parts)
	for i := range s.parts {
		s.parts[i].packages = slices.Clone(s.parts[i].packages)
		for j := range s.parts[i].packages {
			s.parts[i].packages[j].shallow = true
		}
	}
	return s
}

// existingFingerprints returns the fingerprints of the parts that an earlier commit has.
func (s *snapshot) existingFingerprints(ctx context.Context, su suite) []string {
	if keys, err := s.fingerprints(ctx, su); err == nil || len(su.parts) < 2 {
		return keys
	}
	if _, err := s.commands(ctx, su); err != nil { // the commit lacks the target
		return nil
	}
	// Halving the parts isolates a package that the commit lacks.
	first, second := su, su
	first.parts, second.parts = su.parts[:len(su.parts)/2], su.parts[len(su.parts)/2:]
	return append(s.existingFingerprints(ctx, first), s.existingFingerprints(ctx, second)...)
}

// skips reports whether nothing of the suite must run.
func (p plan) skips() bool { return len(p.parts) > 0 && len(p.due) == 0 }

// expected returns the expected duration of the due parts.
func (p plan) expected() time.Duration {
	if p.kind.passed == "" || len(p.parts) == 0 { // such a suite has a high fixed cost
		return p.duration
	}
	return p.duration * time.Duration(len(p.due)) / time.Duration(len(p.parts))
}

// dueNames returns the names of the due parts, except those that have passed in res.
func (p plan) dueNames(res result) (names []string) {
	for _, i := range p.due {
		if name := p.parts[i].name; name != "" && !res.passedPart(name) {
			names = append(names, name)
		}
	}
	return names
}

// variables returns the arguments that restrict make to the due parts.
func (p plan) variables() []string {
	if p.kind.variable == "" {
		return nil
	}
	return []string{p.kind.variable + "=" + strings.Join(p.dueNames(result{}), " ")}
}

// record saves the outcome of each part that ran. A part that passed counts even if its suite failed or was
// stopped, so that the next run resumes after it.
func (r runner) record(ctx context.Context, p plan, res result) error {
	if res.took == 0 {
		return nil
	}
	if res.status != passed && len(p.dueNames(res)) == 0 { // no part explains the outcome, so each must run again
		res.parts = nil
	}
	// Recording needs no live context: a suite that passed just before an interrupt counts.
	now, listErr := newSnapshot(r.root).fingerprints(context.WithoutCancel(ctx), p.suite)
	var err error
	for _, i := range p.due {
		key := p.keys[i]
		switch {
		case listErr != nil || now[i] != key: // a file was edited during the run, so it is unknown which version was tested
		case res.status == passed || res.passedPart(p.parts[i].name):
			err = errors.Join(err, r.records.put(key, res.took), r.records.delete(failureKey(key)))
			if p.ownKeys != nil {
				err = errors.Join(err, r.records.put(ownFilesKey(p.ownKeys[i]), res.took))
			}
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
