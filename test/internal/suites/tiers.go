package main

import (
	"slices"
	"strings"

	"parley/internal/measurement"
)

// suite is one call of make.
type suite struct {
	args string // the targets and variables, separated by spaces
	// parts is empty for a suite that always runs. Otherwise the suite runs if the inputs of a part have changed.
	parts []part
}

// part is a group of tests that is skipped while its inputs stay the same.
type part struct {
	pkg      string // if set, make receives it in PKG when the part must run
	packages []packages
	files    []string // files and directories that go list cannot find, relative to the root
}

// packages selects Go packages together with their dependencies.
type packages struct {
	module   string // the module's directory, relative to the root
	tags     string
	patterns []string
	tests    bool
}

// ciSuites returns the suites of .ci/run. enginePackages are the packages with tests on real engines.
//
// The last four suites take only the packages that they test as inputs, although they run the binary. With the
// whole binary as an input, every change would rerun them.
func ciSuites(enginePackages []string) []suite {
	code := func(patterns ...string) packages { return packages{patterns: patterns} }
	tests := func(tags, pattern string) packages {
		return packages{tags: tags, patterns: []string{pattern}, tests: true}
	}
	runsBinary := func(pkg string) bool { return strings.HasPrefix(pkg, "./test/") }
	drivers := code(slices.DeleteFunc(slices.Clone(enginePackages), runsBinary)...)
	var conformance []part
	for _, pkg := range enginePackages {
		p := part{pkg: pkg, packages: []packages{tests("engines", pkg)}, files: []string{"tools/engines"}}
		if runsBinary(pkg) {
			p.packages, p.files = append(p.packages, drivers), append(p.files, "app/engineset")
		}
		conformance = append(conformance, p)
	}
	provider := packages{module: "terraform", patterns: []string{"./..."}, tests: true}
	// The suites with these inputs must contain no test that reads the manual.
	allCode := []part{{files: measurement.CodePaths()}}
	return []suite{
		{args: "test"},
		{"-j2 -O e2e-smoke linters", allCode}, // the drills mostly wait
		{args: "test-operations SHORT=1"},
		{args: "test-adoption SHORT=1"},
		{"test-web SHORT=1", allCode},
		{"test-race SHORT=1", allCode}, // late, because make ci compiles it in the background
		{"terraform", []part{{
			packages: []packages{tests("e2e", "./test/terraform"), provider, code("./controlplane")},
			files:    []string{"terraform"},
		}}},
		{"kubernetes RUN=TestChart|TestImage", []part{{
			packages: []packages{tests("e2e", "./test/kubernetes"), code("./app/kubernetes")},
			files:    []string{"deploy", "Dockerfile", "tools/kubernetes.sh"},
		}}},
		{"conformance-engines", conformance},
		{"e2e-engines-short DRILLS=move", []part{{
			packages: []packages{drivers, code("./migration")},
			files:    []string{"tools/engines", "app/engineset", "chaos/drill"},
		}}},
	}
}

// allSuites returns the suites of make test-all. Those that CI shortens or omits come first, because
// they are the most likely to fail.
func allSuites() []suite {
	var all []suite
	for _, args := range []string{
		"e2e-short", "e2e-upgrade PUBLISH=", "test-package", "sim", "kubernetes", "test-engines-three-nodes", "test-engines-secure", "e2e-engines-short",
		"test-guide-engines", "test-web", "test-race", "test", "linters", "test-operations", "test-adoption", "terraform", "conformance-engines",
	} {
		all = append(all, suite{args: args})
	}
	return all
}
