package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	// The tests' make must not inherit the variables of the make that runs the tests.
	if err := errors.Join(os.Unsetenv("MAKEFLAGS"), os.Unsetenv("PKG")); err != nil {
		panic(err)
	}
	m.Run()
}

// repository is a small module with a Makefile whose targets log their names to the file "ran".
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
	r := repository{runner{root: t.TempDir(), records: dir, out: log}, t, log}
	for file, content := range map[string]string{
		".gitignore": "ran\nbroken\n",
		"Makefile": "first second drivers:\n\t@echo $@ $(PKG) >> ran\n\t@if grep -qs $@ broken; then echo '--- FAIL: TestBroken'; echo '    log output'; echo '    a_test.go:7: got 1'; echo '        want 2'; exit 1; fi\n" +
			"edit:\n\t@echo edit >> ran; echo '// edited' >> shared/shared.go\n",
		"go.mod":              "module example\n\ngo 1.26\n",
		"shared/shared.go":    "package shared\n\nimport _ \"embed\"\n\n//go:embed schema.sql\nvar Schema string\n",
		"shared/schema.sql":   "one",
		"shared/x_test.go":    "package shared\n",
		"fixture/fixture.go":  "package fixture\n",
		"a/a.go":              "package a\n\nimport _ \"example/shared\"\n",
		"b/b.go":              "package b\n",
		"b/engine_test.go":    "//go:build engines\n\npackage b_test\n\nimport _ \"example/fixture\"\n\nconst page, root = \"../docs/b.md\", \"../\"\n",
		"b/testdata/data.txt": "one",
		"docs/b.md":           "one",
		"docs/drills.md":      "one",
		"scripts/start.sh":    "one",
	} {
		r.append(file, content)
	}
	if _, err := output(t.Context(), r.root, "git", "init", "-q"); err != nil {
		t.Fatal(err)
	}
	return r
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
	s := suite{args: args}
	for _, pkg := range []string{"./a", "./b"} {
		s.parts = append(s.parts, part{pkg, []packages{{tags: "engines", patterns: []string{pkg}, tests: true}}, []string{"scripts"}})
	}
	return []suite{s}
}

func TestCI_RunsThePackagesWhoseInputsChanged(t *testing.T) {
	t.Parallel()
	r, suites := newRepository(t, records(t.TempDir())), driverSuite("drivers")
	r.expect(r.runCI(t.Context(), suites), nil, "drivers ./a ./b")
	for _, c := range [][]string{
		{"shared/shared.go", "drivers ./a"},
		{"shared/schema.sql", "drivers ./a"},
		{"fixture/fixture.go", "drivers ./b"},
		{"b/testdata/new.txt", "drivers ./b"},
		{"docs/b.md", "drivers ./b"},
		{"scripts/start.sh", "drivers ./a ./b"},
		{"Makefile", "drivers ./a ./b"},
		{"shared/x_test.go"},
		{"docs/other.md"},
	} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.runCI(t.Context(), suites), nil, c[1:]...)
	}
	if !strings.Contains(r.log.String(), "skipped make drivers ./a") {
		t.Errorf("the output does not name the skipped package:\n%s", r.log)
	}
}

func TestCI_SkipsTheBrowserTestsOnlyAfterAChangeToTheManual(t *testing.T) {
	t.Parallel()
	r, all := newRepository(t, records(t.TempDir())), ciSuites(nil)
	web := all[slices.IndexFunc(all, func(s suite) bool { return strings.HasPrefix(s.args, "test-web") })]
	suites := []suite{{"first", web.parts}}
	r.expect(r.runCI(t.Context(), suites), nil, "first")
	for _, c := range [][]string{
		{"docs/data/drills.json"},
		{"README.md"},
		{"shared/schema.sql", "first"},
		{"shared/x_test.go", "first"},
		{"web/new.ts", "first"},
	} {
		t.Log("changing", c[0])
		r.append(c[0], "\n")
		r.expect(r.runCI(t.Context(), suites), nil, c[1:]...)
	}
}

func TestCI_RecordsApplyToOtherClonesUntilTheyExpire(t *testing.T) {
	t.Parallel()
	dir, suites := records(t.TempDir()), driverSuite("drivers")
	r, clone := newRepository(t, dir), newRepository(t, dir)
	r.expect(r.runCI(t.Context(), suites), nil, "drivers ./a ./b")
	clone.expect(errors.Join(dir.prepare(), clone.runCI(t.Context(), suites)), nil)
	files, _ := filepath.Glob(filepath.Join(string(dir), "*"))
	for _, file := range files {
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(-recordTTL-time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	clone.expect(errors.Join(dir.prepare(), clone.runCI(t.Context(), suites)), nil, "drivers ./a ./b")
}

func TestCI_StopsAtAFailureAndRepeatsTheFailedSuite(t *testing.T) {
	t.Parallel()
	r, suites := newRepository(t, records(t.TempDir())), append(driverSuite("drivers"), suite{args: "second"})
	r.expect(r.runCI(t.Context(), suites), nil, "drivers ./a ./b", "second")
	r.append("broken", "drivers")
	r.uncached = true
	r.expect(r.runCI(t.Context(), suites), errFailed, "drivers ./a ./b")
	if _, last, _ := strings.Cut(r.log.String(), "== FAILED: make drivers\n"); !strings.HasPrefix(last, "--- FAIL: TestBroken") ||
		!strings.Contains(last, "a_test.go:7: got 1\n        want 2\n") || strings.Contains(last, "log output") {
		t.Errorf("the output does not end with the failure:\n%s", r.log)
	}
	r.uncached = false
	r.expect(r.runCI(t.Context(), suites), nil, "drivers ./a ./b", "second")
}

func TestCI_DoesNotRecordInputsThatChangedDuringTheRun(t *testing.T) {
	t.Parallel()
	dir, suites := records(t.TempDir()), driverSuite("edit drivers")
	r, clone := newRepository(t, dir), newRepository(t, dir)
	r.expect(r.runCI(t.Context(), suites), nil, "edit", "drivers ./a ./b")
	clone.expect(clone.runCI(t.Context(), suites), nil, "edit", "drivers ./a")
}

func TestAll_ResumesOnlyAnUnfinishedRunOfTheSameTree(t *testing.T) {
	t.Parallel()
	r, suites := newRepository(t, records(t.TempDir())), []suite{{args: "first"}, {args: "second"}}
	fail := func() {
		r.append("broken", "first")
		r.expect(r.runAll(t.Context(), suites), errFailed, "first", "second")
	}
	fail()
	for _, file := range []string{"docs/drills.md", "docs/data/drills.json", "README.md", "b/README.md"} {
		r.append(file, "a result")
	}
	r.expect(r.runAll(t.Context(), suites), nil, "first")
	fail()
	r.append("b/b.go", "\n")
	fail()
	r.uncached = true
	fail()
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
	t.Parallel()
	r, suites := newRepository(t, records(t.TempDir())), []suite{{args: "first"}, {args: "second"}, {args: "drivers"}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stopped := r.runner
	stopped.out = cancelOn{"== make second", cancel}
	r.expect(stopped.runAll(ctx, suites), errFailed, "first")
	r.expect(r.runAll(t.Context(), suites), nil, "second", "drivers")
	if !strings.Contains(r.log.String(), "3 passed, 0 failed") {
		t.Errorf("the table leaves out the suite that passed before the interrupt:\n%s", r.log)
	}
}
