package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	// The tests' make must not inherit the variables of the make that runs the tests.
	for _, name := range []string{"MAKEFLAGS", "PKG", "DRILLS", "ONLY", "RUN", "SHORT", "TEST_FLAGS", "UNCACHED", "PARLEY_ENGINES_DIR"} {
		if err := os.Unsetenv(name); err != nil {
			panic(err)
		}
	}
	if target := os.Getenv(runnerTarget); target != "" {
		os.Exit(execute(func(ctx context.Context, r runner) ([]result, error) {
			return r.runChanged(ctx, []suite{{args: target}, {args: "second"}}, nil, budget{})
		}))
	}
	m.Run()
}

// repository is a small module with a Makefile whose targets log their names to the file "ran". Its tests cannot
// run in parallel, because the runner stops all children of the process after each suite.
type repository struct {
	runner
	t   *testing.T
	log *strings.Builder
}

func newRepository(t *testing.T, dir records) repository {
	t.Helper()
	for _, program := range []string{"git", "make"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	log := &strings.Builder{}
	r := repository{runner{root: t.TempDir(), temp: t.TempDir(), records: dir, out: log, children: &children{}}, t, log}
	for file, content := range map[string]string{
		".gitignore": "ran\nbroken\n",
		"Makefile": "first second drivers:\n\t@echo $@ $(PKG) >> ran\n\t@if grep -qs $@ broken; then echo '--- FAIL: TestBroken'; echo '    log output'; echo '    a_test.go:7: got 1'; echo '        want 2'; exit 1; fi\n" +
			"edit:\n\t@echo edit >> ran; echo '// edited' >> shared/shared.go\n" +
			"hang:\n\t@echo hang >> ran; echo hanging; sleep 600\n" +
			"unit:\n\t@echo unit $(PKG) >> ran; go test -vet=off $(TEST_FLAGS) $(PKG)\n",
		"go.mod":              "module parley\n\ngo 1.26\n",
		"shared/shared.go":    "package shared\n\nimport _ \"embed\"\n\n//go:embed schema.sql\nvar Schema string\n",
		"shared/schema.sql":   "one",
		"shared/x_test.go":    "package shared\n",
		"fixture/fixture.go":  "package fixture\n",
		"a/a.go":              "package a\n\nimport _ \"parley/shared\"\n",
		"b/b.go":              "package b\n",
		"b/engine_test.go":    "//go:build engines\n\npackage b_test\n\nimport _ \"parley/fixture\"\n\nconst page, root = \"../docs/b.md\", \"../\"\n",
		"b/testdata/data.txt": "one",
		"docs/b.md":           "one",
		"docs/drills.md":      "one",
		"scripts/start.sh":    "one",
	} {
		r.append(file, content)
	}
	r.git("init", "-q")
	return r
}

func (r repository) git(args ...string) {
	r.t.Helper()
	identity := []string{"-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgSign=false"}
	if _, err := output(r.t.Context(), r.root, "git", append(identity, args...)...); err != nil {
		r.t.Fatal(err)
	}
}

func (r repository) commit() {
	r.t.Helper()
	r.git("add", "-A")
	r.git("commit", "-q", "--no-verify", "-m", "Change")
}

// finish prints the report, and returns the error of the run or of the report.
func (r repository) finish(results []result, err error) error {
	return errors.Join(err, report(r.log, results, 0))
}

func (r repository) changed(suites []suite) error {
	return r.finish(r.runChanged(r.t.Context(), suites, nil, budget{}))
}

func (r repository) append(file, text string) {
	r.t.Helper()
	path := filepath.Join(r.root, file)
	old, _ := os.ReadFile(path) // empty for a new file
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, append(old, text...), 0o600)); err != nil {
		r.t.Fatal(err)
	}
}

// expect checks a run's error and the targets that it ran, and repairs the broken targets.
func (r repository) expect(err, wantErr error, want ...string) {
	r.t.Helper()
	ran, _ := os.ReadFile(filepath.Join(r.root, "ran")) // missing if nothing ran
	if got := strings.TrimSpace(string(ran)); !errors.Is(err, wantErr) || got != strings.Join(want, "\n") {
		r.t.Fatalf("ran %q with error %v, want %q with %v; output:\n%s", got, err, want, wantErr, r.log)
	}
	if err := errors.Join(os.RemoveAll(filepath.Join(r.root, "ran")), os.RemoveAll(filepath.Join(r.root, "broken"))); err != nil {
		r.t.Fatal(err)
	}
}

func driverSuite(args string) []suite {
	s := suite{args: args, kind: goPackages()}
	for _, pkg := range []string{"./a", "./b"} {
		s.parts = append(s.parts, part{pkg, []packages{{tags: "engines", patterns: []string{pkg}, tests: true}}, []string{"scripts"}})
	}
	return []suite{s}
}

func TestChanged_RunsThePackagesWhoseInputsChanged(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), driverSuite("drivers")
	r.expect(r.changed(suites), nil, "drivers ./a ./b")
	for _, c := range [][]string{
		{"shared/shared.go", "drivers ./a"},
		{"shared/schema.sql", "drivers ./a"},
		{"fixture/fixture.go", "drivers ./b"},
		{"b/testdata/new.txt", "drivers ./b"},
		{"docs/b.md", "drivers ./b"},
		{"scripts/start.sh", "drivers ./a ./b"},
		{"shared/x_test.go"},
		{"docs/other.md"},
	} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.changed(suites), nil, c[1:]...)
	}
	if !strings.Contains(r.log.String(), "1 of 2 packages") {
		t.Errorf("the output does not count the skipped package:\n%s", r.log)
	}
}

func TestChanged_RunsTheBrowserTestsAfterAChangeToTheBinaryOrTheClients(t *testing.T) {
	r, all := newRepository(t, records(t.TempDir())), gateSuites(partLists{})
	r.append("cmd/parley/main.go", "package main\n\nimport _ \"parley/shared\"\n")
	web := all[slices.IndexFunc(all, func(s suite) bool { return strings.HasPrefix(s.args, "test-browser") })]
	suites := []suite{{args: "first", parts: web.parts}}
	r.expect(r.changed(suites), nil, "first")
	for _, c := range [][]string{
		{"docs/data/drills.json"},
		{"README.md"},
		{"shared/schema.sql", "first"},
		{"shared/x_test.go"},
		{"web/new.ts", "first"},
	} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.changed(suites), nil, c[1:]...)
	}
}

func TestChanged_RecordsApplyToOtherClonesUntilTheyExpire(t *testing.T) {
	dir, suites := records(t.TempDir()), driverSuite("drivers")
	r, clone := newRepository(t, dir), newRepository(t, dir)
	r.expect(r.changed(suites), nil, "drivers ./a ./b")
	clone.expect(errors.Join(dir.prepare(), clone.changed(suites)), nil)
	files, _ := filepath.Glob(filepath.Join(string(dir), "*"))
	for _, file := range files {
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(-recordTTL-time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	clone.expect(errors.Join(dir.prepare(), clone.changed(suites)), nil, "drivers ./a ./b")
}

func TestChanged_ContinuesAfterAFailureAndRepeatsTheFailedSuite(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), append(driverSuite("drivers"), suite{args: "second"})
	r.expect(r.changed(suites), nil, "drivers ./a ./b", "second")
	r.append("broken", "drivers")
	r.uncached = true
	r.expect(r.changed(suites), errFailed, "drivers ./a ./b", "second")
	if _, last, _ := strings.Cut(r.log.String(), "== FAILED: make drivers\n"); !strings.HasPrefix(last, "--- FAIL: TestBroken") ||
		!strings.Contains(last, "a_test.go:7: got 1\n        want 2\n") || strings.Contains(last, "log output") {
		t.Errorf("the output does not end with the failure:\n%s", r.log)
	}
	r.uncached = false
	r.expect(r.changed(suites), nil, "drivers ./a ./b", "second")
}

func TestChanged_DoesNotRecordInputsThatChangedDuringTheRun(t *testing.T) {
	dir, suites := records(t.TempDir()), driverSuite("edit drivers")
	r, clone := newRepository(t, dir), newRepository(t, dir)
	r.expect(r.changed(suites), nil, "edit", "drivers ./a ./b")
	clone.expect(clone.changed(suites), nil, "edit", "drivers ./a")
}

func TestAll_RepeatsOnlyWhatAFixCanAffect(t *testing.T) {
	r := newRepository(t, records(t.TempDir()))
	r.append("cmd/parley/main.go", "package main\n\nimport _ \"parley/a\"\n")
	r.append("test/e2e/e2e_test.go", "package e2e\n")
	all := allSuites(partLists{tested: []string{"./a", "./b", "./test/e2e"}, engines: []string{"./b"}, drills: []string{"move"}})
	partsOf := func(args string) []part {
		return all[slices.IndexFunc(all, func(s suite) bool { return s.args == args })].parts
	}
	suites := []suite{
		{args: "first", parts: partsOf("drills-short")},
		{args: "second", kind: goPackages(), parts: partsOf("test-race")},
		{args: "drivers", kind: goPackages(), parts: partsOf("conformance-engines")},
	}
	everything := []string{"first", "second ./a ./b ./test/e2e", "drivers ./b"}
	r.expect(r.changed(suites), nil, everything...) // these passes must not count
	r.append("broken", "first")
	r.expect(r.finish(r.runAll(t.Context(), suites)), errFailed, everything...)
	for _, c := range [][]string{
		{"README.md", "first"}, // it has failed
		{"docs/drills.md"},
		{"shared/shared.go", "first", "second ./a ./test/e2e"},
		{"test/e2e/e2e_test.go", "second ./test/e2e"},
		{"fixture/fixture.go", "drivers ./b"},
	} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.finish(r.runAll(t.Context(), suites)), nil, c[1:]...)
	}
}

func TestChanged_DependsOnlyOnTheSuitesOwnCommands(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), []suite{{args: "own", parts: whole("b")}}
	r.append("Makefile", "own:\n\t@echo own $(FLAGS) >> ran; : scripts/start.sh\n")
	r.expect(r.changed(suites), nil, "own")
	for _, c := range [][]string{
		{"Makefile", "# a comment\nother:\n\ttrue\n"},
		{"Makefile", "FLAGS = -v\n", "own -v"},
		{"Makefile", "export CGO_ENABLED := 1\n", "own -v"},
		{"scripts/start.sh", "two", "own -v"},
	} {
		t.Logf("appending %q to %s", c[1], c[0])
		r.append(c[0], c[1])
		r.expect(r.changed(suites), nil, c[2:]...)
	}
}

func TestChanged_OwnFilesExcludeDependencies(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), []suite{{args: "first", parts: whole("", ownFiles("engines", "./a", "./b"))}}
	r.expect(r.changed(suites), nil, "first")
	for _, c := range [][]string{{"shared/shared.go"}, {"fixture/fixture.go"}, {"a/a.go", "first"}, {"b/engine_test.go", "first"}, {"docs/b.md", "first"}} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.changed(suites), nil, c[1:]...)
	}
	if err := r.changed([]suite{{args: "first", parts: whole("", code("./renamed"))}}); err == nil || !strings.Contains(err.Error(), "./renamed") {
		t.Errorf("a missing package gave the error %v", err)
	}
}

func TestChanged_SkipsWhatIsTheSameInTheBaseCommit(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), driverSuite("drivers")
	since := func(base string) error {
		r.temp = t.TempDir()
		return r.finish(r.runChangedSince(t.Context(), suites, base, budget{}))
	}
	r.commit()
	r.expect(since(""), nil)

	r.append("shared/schema.sql", "two")
	r.append("c/c.go", "package c\n")
	suites[0].parts = append(suites[0].parts, part{name: "./c", packages: []packages{code("./c")}})
	r.commit()
	r.expect(since("HEAD"), nil)
	r.dryRun = true
	r.expect(since(""), nil)
	if !strings.Contains(r.log.String(), "2 left") {
		t.Errorf("the dry run does not list the suite:\n%s", r.log)
	}
	r.dryRun = false
	r.expect(since(""), nil, "drivers ./c", "drivers ./a")

	r.append("broken", "drivers")
	r.expect(since(noBase), errFailed, "drivers ./b")
	r.expect(since("HEAD"), nil, "drivers ./b") // it is known to fail
	if err := since("misspelled"); err == nil || !strings.Contains(err.Error(), "BASE=misspelled") {
		t.Errorf("an unknown commit gave the error %v", err)
	}
}

func TestChanged_ResumesAfterThePackagesThatPassed(t *testing.T) {
	r, suites := newRepository(t, records(t.TempDir())), driverSuite("unit")
	r.append("a/a_test.go", "package a\n\nimport \"testing\"\n\nfunc TestGood(t *testing.T) { t.Log(\"quiet\") }\n")
	r.append("b/b_test.go", `package b

import "testing"

func TestFine(t *testing.T) { t.Log("quiet") }
func TestBad(t *testing.T)  { t.Run("case", func(t *testing.T) { t.Error("got 1") }) }
func TestPanic(*testing.T)  { go panic("out of range"); select {} }
`)
	r.expect(r.changed(suites), errFailed, "unit ./a ./b")
	out := r.log.String()
	_, slowest, _ := strings.Cut(out, "SLOWEST GO TESTS")
	_, last, _ := strings.Cut(out, "== FAILED: make unit\n")
	for _, c := range [][2]string{
		{slowest, "parley/b TestFine (make unit)"}, {last, "--- FAIL: TestBad/case"}, {last, "b_test.go:6: got 1"}, {last, "panic: out of range"},
	} {
		if !strings.Contains(c[0], c[1]) {
			t.Errorf("the report lacks %q:\n%s", c[1], out)
		}
	}
	if strings.Contains(out, "quiet") || strings.Contains(out, `"Action"`) {
		t.Errorf("the output has JSON or the log of a passed test:\n%s", out)
	}
	r.append("b/broken.go", "package b\n\nvar _ = undeclared\n")
	r.expect(r.changed(suites), errFailed, "unit ./b")
	if out := r.log.String(); !strings.Contains(out[strings.LastIndex(out, "== FAILED"):], "undefined: undeclared") {
		t.Errorf("the output does not end with the compiler's error:\n%s", out)
	}
}

func TestCI_FillsItsBudgetWithTheSuitesThatHaveWaitedLongest(t *testing.T) {
	r := newRepository(t, records(t.TempDir()))
	r.append("Makefile", "short medium long:\n\t@echo $@ >> ran\n")
	gate := []suite{{args: "first", parts: whole("a")}, {args: "second", parts: whole("a")}}
	others := []suite{
		{args: "short", estimate: time.Hour, parts: whole("b")},
		{args: "medium", estimate: 2 * time.Hour, parts: whole("b")},
		{args: "long", estimate: 4 * time.Hour, parts: whole("b")},
	}
	ci := func(available time.Duration) error {
		r.log.Reset()
		end := time.Now().Add(available)
		return r.finish(r.runCI(t.Context(), gate, others, budget{end: end, deadline: end}))
	}
	r.append("broken", "first second")
	r.expect(ci(3*time.Hour), errFailed, "first", "second")
	if out := r.log.String(); strings.Count(out, "== FAILED") != 2 || !strings.Contains(out, "3 left") {
		t.Errorf("the report must have both failures, and leave the other suites:\n%s", out)
	}
	r.expect(ci(3*time.Hour), nil, "first", "second", "medium", "short")
	if !regexp.MustCompile(`make long +left .* 240 min`).MatchString(r.log.String()) {
		t.Errorf("the report does not name the suite that did not fit:\n%s", r.log)
	}

	r.append("b/b.go", "\n")
	if err := os.Chtimes(r.records.path(lastPassKey(others[0])), time.Time{}, time.Now().Add(-time.Hour)); err != nil {
		t.Fatal(err)
	}
	r.expect(ci(5*time.Hour), nil, "long", "short", "medium")
	r.append("b/b.go", "\n")
	r.expect(ci(-time.Minute), nil)
}

func TestCI_LeavesASuiteThatRunsPastTheDeadline(t *testing.T) {
	r := newRepository(t, records(t.TempDir()))
	results, err := r.runCI(t.Context(), nil, []suite{{args: "hang"}}, budget{end: time.Now().Add(time.Hour), deadline: time.Now().Add(time.Second)})
	if err := r.finish(results, err); err != nil || results[0].status != left {
		t.Errorf("the error is %v; output:\n%s", err, r.log)
	}
}

// cancelOn cancels a run when it prints text.
type cancelOn struct {
	text   string
	cancel context.CancelFunc
}

func (c cancelOn) Write(p []byte) (int, error) {
	if strings.Contains(string(p), c.text) {
		c.cancel()
	}
	return len(p), nil
}

func TestAll_ResumesAfterAnInterrupt(t *testing.T) {
	r := newRepository(t, records(t.TempDir()))
	suites := []suite{{args: "first", parts: whole("a")}, {args: "second", parts: whole("a")}, {args: "drivers", parts: whole("a")}}
	r.expect(r.finish(r.runAll(t.Context(), suites)), nil, "first", "second", "drivers")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stopped := r.runner
	stopped.out, stopped.uncached = cancelOn{"== make second", cancel}, true
	r.expect(r.finish(stopped.runAll(ctx, suites)), errFailed, "first")
	r.expect(r.finish(r.runAll(t.Context(), suites)), nil, "second", "drivers")
	if !strings.Contains(r.log.String(), "2 passed, 0 failed, 1 skipped") {
		t.Errorf("the table leaves out the suite that passed before the interrupt:\n%s", r.log)
	}
}

func TestFailures_NameAFailedBrowserTest(t *testing.T) {
	log := tail("\x1b[41m\x1b[1m FAIL \x1b[22m chat.test.ts > reading\n\x1b[31mAssertionError\x1b[22m: expected 58\nother\n")
	if got, want := strings.Join(log.failures(), "\n"), " FAIL  chat.test.ts > reading\nAssertionError: expected 58"; got != want {
		t.Errorf("the failures are %q, want %q", got, want)
	}
}
