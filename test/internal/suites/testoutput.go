package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// testEvent is a line of the output of go test -json.
type testEvent struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// timing is the duration of a top-level test, or of its longest subtest if that is longer. Go does not
// count parallel subtests in their parent's time.
type timing struct {
	name string
	took time.Duration
}

// testOutput turns the output of go test -json into that of a plain go test, and times the tests. It copies all
// other lines unchanged.
type testOutput struct {
	out      io.Writer
	partial  []byte
	packages map[string]*packageRun
	timings  []timing
	failure  *regexp.Regexp // matches a line that reports a failed Go test, drill or browser file
	failed   atomic.Bool
}

// packageRun holds a package's output until it ends, because packages and tests run concurrently.
type packageRun struct {
	running  map[string]*tail // the output of each unfinished test
	failed   tail             // the output of the failed tests
	own      tail             // the output outside of tests
	lastLine string           // of own; go test ends a package with its summary
	took     map[string]time.Duration
}

func newTestOutput(out io.Writer) *testOutput {
	failure := regexp.MustCompile(`"Action":"fail"|^ *--- FAIL|^FAIL\t|: FAILED: [^…]*$|❯.* \S+\.test\.ts .*\d failed`)
	return &testOutput{out: out, packages: map[string]*packageRun{}, failure: failure}
}

func (o *testOutput) Write(p []byte) (int, error) {
	rest := append(o.partial, p...)
	for end := bytes.IndexByte(rest, '\n'); end >= 0; end = bytes.IndexByte(rest, '\n') {
		o.line(rest[:end+1])
		rest = rest[end+1:]
	}
	o.partial = rest
	if len(rest) > tailBytes {
		o.flushPartial()
	}
	return len(p), nil
}

func (o *testOutput) line(line []byte) {
	if o.failure.Match(line) {
		o.failed.Store(true)
	}
	var e testEvent
	switch {
	case !bytes.HasPrefix(line, []byte(`{"`)) || json.Unmarshal(line, &e) != nil || e.Action == "":
		fmt.Fprintf(o.out, "%s", line)
	case e.Package == "": // the compiler's output
		fmt.Fprint(o.out, e.Output)
	default:
		o.event(e)
	}
}

func (o *testOutput) event(e testEvent) {
	run := o.packages[e.Package]
	if run == nil {
		run = &packageRun{running: map[string]*tail{}, took: map[string]time.Duration{}}
		o.packages[e.Package] = run
	}
	ended := e.Action == "pass" || e.Action == "fail" || e.Action == "skip"
	switch {
	case e.Test != "" && ended:
		run.endTest(e)
	case e.Test != "" && e.Action == "output" && !strings.HasPrefix(e.Output, "=== "):
		run.running[e.Test] = cmp.Or(run.running[e.Test], &tail{})
		run.running[e.Test].add(e.Output)
	case e.Test == "" && e.Action == "output":
		run.own.add(e.Output)
		run.lastLine = e.Output
	case ended:
		o.endPackage(e.Package, e.Action == "fail")
	}
}

func (run *packageRun) endTest(e testEvent) {
	if log := run.running[e.Test]; log != nil && e.Action == "fail" {
		// In verbose output the line with the result follows the test's messages.
		messages, after, _ := strings.Cut(string(*log), "--- FAIL: "+e.Test+" (")
		_, after, _ = strings.Cut(after, "\n")
		run.failed.add(fmt.Sprintf("--- FAIL: %s (%.2fs)\n%s%s", e.Test, e.Elapsed, strings.TrimRight(messages, " "), after))
	}
	delete(run.running, e.Test)
	top, _, _ := strings.Cut(e.Test, "/")
	run.took[top] = max(run.took[top], time.Duration(e.Elapsed*float64(time.Second)))
}

func (o *testOutput) endPackage(name string, failed bool) {
	run := o.packages[name]
	delete(o.packages, name)
	if !strings.Contains(run.lastLine, "(cached)") {
		for test, took := range run.took {
			o.timings = append(o.timings, timing{name + " " + test, took})
		}
	}
	if !failed {
		fmt.Fprint(o.out, run.lastLine)
		return
	}
	fmt.Fprintf(o.out, "%s", run.failed)
	for _, test := range slices.Sorted(maps.Keys(run.running)) { // a panic or a timeout ended the process
		fmt.Fprintf(o.out, "--- unfinished: %s\n%s", test, *run.running[test])
	}
	fmt.Fprintf(o.out, "%s", run.own)
}

// flush prints what remains after the command has ended.
func (o *testOutput) flush() {
	o.flushPartial()
	for _, name := range slices.Sorted(maps.Keys(o.packages)) {
		fmt.Fprintf(o.out, "%s", o.packages[name].failed)
	}
}

func (o *testOutput) flushPartial() {
	fmt.Fprintf(o.out, "%s", o.partial)
	o.partial = nil
}
