package scaling_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
)

// step is one measured run of an operation. Its strings can have placeholders, such as {channel_id}, for the values in site.vars.
type step struct {
	// operation is a route's ID, "parley" and a command, or "job" and a job's name.
	operation string
	variant   string
	// run returns the result. It fails if the operation is refused.
	run func(*site, step) ([]byte, error)

	caller, query, content string // of a route
	headers                []string
	args                   string // of a command

	vars    map[string]string // override those of the site
	saves   map[string]string // paths in the result, by the placeholder that later steps use
	prepare func(*site)
	derived bool
}

func (p step) name() string {
	name := p.operation
	if p.caller != "" {
		name += " as " + p.caller
	}
	return strings.TrimSpace(name + " " + p.variant)
}

// job returns a step that runs a background job once.
func job(name string) step {
	return step{operation: "job " + name, run: func(s *site, _ step) ([]byte, error) { return nil, s.runJob(name) }}
}

// command returns a step that runs a command, which gets --workspace if it has that flag.
func command(name, args string) step {
	return step{operation: "parley " + name, args: args, run: runCommand}
}

// named distinguishes the step from others of its operation and caller.
func (p step) named(variant string) step {
	p.variant = variant
	return p
}

// with sets a placeholder for this step.
func (p step) with(name, value string) step {
	p.vars = withEntry(p.vars, name, value)
	return p
}

// save sets a placeholder for later steps to a part of the result, such as "users.0.id".
func (p step) save(name, path string) step {
	p.saves = withEntry(p.saves, name, path)
	return p
}

// after makes the step call prepare first, which is not measured.
func (p step) after(prepare func(*site)) step {
	p.prepare = prepare
	return p
}

// withDerived includes the reads of history's writer and the workers. Waiting for them takes too long for every step.
func (p step) withDerived() step {
	p.derived = true
	return p
}

// beside runs a job repeatedly during a step that waits for it. Only the step's own reads count.
func (p step) beside(job string) step {
	run := p.run
	p.run = func(s *site, p step) ([]byte, error) {
		ctx, stop := context.WithCancel(s.t.Context())
		var repeating sync.WaitGroup
		defer repeating.Wait()
		defer stop()
		repeating.Go(func() { s.repeatJob(ctx, job) })
		return run(s, p)
	}
	return p
}

// until waits for the tasks that a job has started, which increment a metric.
func (p step) until(metric string) step {
	run := p.run
	p.run = func(s *site, p step) ([]byte, error) {
		before := s.metric(metric)
		result, err := run(s, p)
		testutil.Eventually(s.t, metric+" has increased", func() bool { return err != nil || s.metric(metric) > before })
		return result, err
	}
	return p
}

func withEntry(m map[string]string, key, value string) map[string]string {
	out := map[string]string{key: value}
	maps.Insert(out, maps.All(m))
	return out
}

// outcome is what a step has cost.
type outcome struct {
	reads       reads
	resultBytes int
	err         error
}

func (o outcome) String() string {
	return fmt.Sprint(o.reads.total(), " for ", o.resultBytes, " bytes")
}

// maxAttempts limits the repetitions of a step that an overloaded machine refuses.
const maxAttempts = 20

// measure runs a step with empty directory caches, because their entries expire with time.
func (s *site) measure(p step) (o outcome) {
	if p.prepare != nil {
		p.prepare(s)
	}
	var result []byte
	for range maxAttempts {
		if p.derived {
			s.settle()
		}
		s.directory.Load().Invalidate(directory.Invalidation{All: true})
		o.reads = s.meter.record(func() {
			if result, o.err = p.run(s, p); p.derived {
				s.settle()
			}
		})
		if !problem.Is(o.err, problem.Exhausted) || sleep.For(s.t.Context(), retryDelay) != nil {
			break
		}
	}
	if o.reads.omit(periodicLoops()); !p.derived {
		o.reads.omit(derivedWork())
	}
	for name, path := range p.saves {
		if o.err == nil {
			s.vars[name], o.err = extract(result, path)
		}
	}
	o.resultBytes = len(result)
	return o
}

// periodicLoops returns the functions that read the stores at times that no step controls. The first starts each component's main loop.
func periodicLoops() []string {
	return []string{
		"lifecycle.start", "gateway.recheckAll", "accounts.drain", "notify.plan", "notify.saveCursors", "worker.Collect",
		"scaling_test.repeatJob",
	}
}

// derivedWork returns the functions that process a change after its request has returned.
func derivedWork() []string {
	return []string{"worker.", "channel.deriveLoop", "channel.runRounds", "channel.redactLog", "msglog.Redact", "roster.sweepChannels"}
}

// fill replaces the placeholders that have a value.
func (s *site) fill(p step, text string) string {
	return regexp.MustCompile(`\{[a-z][a-z0-9_-]*\}`).ReplaceAllStringFunc(text, func(match string) string {
		name := strings.Trim(match, "{}")
		if value, ok := p.vars[name]; ok {
			return s.fill(step{}, value)
		}
		if value, ok := s.vars[name]; ok {
			return value
		}
		return match
	})
}

// extract returns the value at a path in a JSON document.
func extract(document []byte, path string) (string, error) {
	var at any
	if err := json.Unmarshal(document, &at); err != nil {
		return "", err
	}
	for key := range strings.SplitSeq(path, ".") {
		list, _ := at.([]any)
		object, _ := at.(map[string]any)
		if i, err := strconv.Atoi(key); err == nil && i < len(list) {
			at = list[i]
		} else if at = object[key]; at == nil {
			return "", fmt.Errorf("the result has no %s: %.300s", path, document)
		}
	}
	return fmt.Sprint(at), nil
}

// runCommand returns a command's output. If the command writes the file {out}, that is its result.
func runCommand(s *site, p step) ([]byte, error) {
	out := s.dir + "/out.zip"
	args := slices.Concat(strings.Fields(p.operation)[1:], strings.Fields(s.fill(p.with("out", out), p.args)))
	if hasWorkspaceFlag(p.operation) && !slices.Contains(args, "--workspace") {
		args = append(args, "--workspace", slug)
	}
	result, err := s.run(args...)
	if err != nil || !strings.Contains(p.args, "{out}") {
		return result, err
	}
	if result, err = os.ReadFile(out); err != nil {
		return nil, err
	}
	return result, os.Remove(out)
}
