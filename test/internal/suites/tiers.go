package main

import "strings"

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
func ciSuites(enginePackages []string) []suite {
	binaries := packages{patterns: []string{"./cmd/parley", "go.etcd.io/etcd/server/v3"}}
	tests := func(tags, pattern string) packages {
		return packages{tags: tags, patterns: []string{pattern}, tests: true}
	}
	var drivers []part
	for _, pkg := range enginePackages {
		p := part{pkg: pkg, packages: []packages{tests("engines", pkg)}, files: []string{"tools/engines"}}
		if strings.HasPrefix(pkg, "./test/") { // these run whole cells
			p.packages = append(p.packages, binaries)
		}
		drivers = append(drivers, p)
	}
	provider := packages{module: "terraform", patterns: []string{"./..."}, tests: true}
	drill := packages{tags: "failpoints", patterns: binaries.patterns}
	return []suite{
		{args: "test"},
		{args: "lint lint-web check-web"},
		{args: "test-race SHORT=1"},
		{args: "e2e-smoke"},
		{args: "test-operations"},
		{args: "test-adoption"},
		{args: "test-web SHORT=1"},
		{"terraform", []part{{
			packages: []packages{tests("e2e", "./test/terraform"), provider, binaries},
			files:    []string{"terraform"},
		}}},
		{"kubernetes RUN=TestChart|TestImage", []part{{
			packages: []packages{tests("e2e", "./test/kubernetes"), binaries},
			files:    []string{"deploy", "Dockerfile", "tools/kubernetes.sh"},
		}}},
		{"conformance-engines", drivers},
		{"e2e-engines-short DRILLS=move", []part{{packages: []packages{drill}, files: []string{"tools/engines"}}}},
	}
}

// allSuites returns the suites of make test-all.
func allSuites() []suite {
	var all []suite
	for _, args := range []string{
		"test", "lint lint-web check-web", "test-race", "sim", "e2e-short", "e2e-upgrade", "test-operations", "test-adoption", "test-web",
		"terraform", "kubernetes", "conformance-engines", "test-engines-three-nodes", "test-engines-secure", "e2e-engines-short",
	} {
		all = append(all, suite{args: args})
	}
	return all
}
