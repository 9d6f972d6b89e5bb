package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"
)

const modulePath = "parley"

// suite is one call of make.
type suite struct {
	args string // the targets and variables, separated by spaces
	// estimate is its duration on two cores, including what it installs and compiles after the gate. Once the
	// suite has passed on a machine, the duration of that run replaces it.
	estimate time.Duration
	// parts is empty for a suite that always runs. Otherwise the suite runs if the inputs of a part have changed.
	parts []part
}

// perPackage reports whether make receives the packages that must run in PKG.
func (s suite) perPackage() bool { return len(s.parts) > 0 && s.parts[0].pkg != "" }

// part is a group of tests that is skipped while its inputs stay the same.
type part struct {
	pkg      string // a directory such as ./edge, or empty if the part is the whole suite
	packages []packages
	files    []string // Git pathspecs of the inputs that go list cannot find
}

// packages selects Go packages together with their dependencies.
type packages struct {
	module   string // the module's directory, relative to the root
	tags     string
	patterns []string // directories such as ./edge or ./cell/...
	tests    bool
	shallow  bool // without the dependencies
}

func code(patterns ...string) packages { return packages{patterns: patterns} }

func tests(tags string, patterns ...string) packages {
	return packages{tags: tags, patterns: patterns, tests: true}
}

// ownFiles selects packages and their tests without their dependencies.
func ownFiles(tags string, patterns ...string) packages {
	return packages{tags: tags, patterns: patterns, tests: true, shallow: true}
}

func binary(tags string) packages { return packages{tags: tags, patterns: []string{"./cmd/parley"}} }

// runsBinary reports whether the tests in a directory may run the parley binary.
func runsBinary(dir string) bool { return strings.HasPrefix(dir, "./test/") }

// whole returns the single part of a suite. files is separated by spaces.
func whole(files string, selected ...packages) []part {
	return []part{{packages: selected, files: strings.Fields(files)}}
}

// packageLists has directories such as ./edge.
type packageLists struct {
	tested                      []string // all packages with tests
	tooling, raceCore, raceSlow []string // the Makefile's variables
	engines, threeNodes, secure []string // the packages with tests on each set of engines
}

func readPackageLists(ctx context.Context, root string) (l packageLists, err error) {
	dirs := func(lines []string, listErr error) []string {
		err = errors.Join(err, listErr)
		names := strings.Fields(strings.Join(lines, " "))
		for i, name := range names {
			if dir, ok := strings.CutPrefix(name, modulePath+"/"); ok {
				names[i] = "./" + dir
			}
		}
		return names
	}
	variable := func(name string) []string {
		return dirs(output(ctx, root, "make", "--no-print-directory", "print-"+name))
	}
	set := func(name string) []string {
		return dirs(output(ctx, root, "bash", "tools/engines/test.sh", "--list", name))
	}
	l.tested = dirs(newSnapshot(root).testedPackages(ctx))
	l.tooling, l.raceCore, l.raceSlow = variable("TOOLING"), variable("RACE_CORE"), variable("RACE_SLOW")
	l.engines, l.threeNodes, l.secure = set("suite"), set("suite3"), set("secure")
	return l, err
}

// gateSuites returns the checks that every change must pass. They run one after another, so that nothing
// CPU-bound runs beside a real cluster.
func gateSuites(l packageLists) []suite {
	const lintConfig = ".golangci.yml go.mod go.sum "
	return []suite{
		{args: "compile"},
		{args: "test", parts: whole(".")}, // it also checks the manual
		{args: "e2e-gate", parts: whole("", binary("failpoints"))},
		{args: "test-browser ONLY=chat.test", parts: whole("test/web web", binary(""))},
		{args: "test-race-core", parts: whole("", tests("race", l.raceCore...))},
		{args: "lint-main", parts: whole(lintConfig + "*.go")},
		{args: "lint-untagged", parts: whole(lintConfig + "internal/failpoint app/roles/drill_off.go cell/msglog/breakable_off.go")},
		{args: "lint-modules", parts: whole(lintConfig+"terraform examples", packages{module: "terraform", patterns: []string{"./..."}}, code("./client"))},
		{args: "lint-web test-web-unit check-web", parts: whole("web internal/blockkit/testdata internal/mrkdwn/testdata")},
	}
}

// otherSuites returns the suites of make test-changed, the cheapest first.
func otherSuites(l packageLists) []suite {
	return slices.Concat(packageSuites(l), binarySuites(), deploymentSuites(), engineSuites(l))
}

// packageSuites returns the Go tests that the gate omits or shortens.
func packageSuites(l packageLists) []suite {
	// These tests compare files of the repository with the package's output.
	checked := map[string][]string{
		"./app/roles/configdoc": {"app/roles"},
		"./test/monitoring":     {"deploy/monitoring", "docs/runbooks", "*/metrics.go"},
	}
	var tooling, race []part
	for _, pkg := range l.tested {
		p := part{pkg: pkg, packages: []packages{tests("race", pkg)}}
		if slices.Contains(l.tooling, pkg) || slices.Contains(l.raceSlow, pkg) {
			p.packages = []packages{ownFiles("race", pkg)}
		}
		if !slices.Contains(l.raceCore, pkg) {
			race = append(race, p)
		}
	}
	for _, pkg := range l.tooling {
		tooling = append(tooling, part{pkg, []packages{ownFiles("", pkg)}, checked[pkg]})
	}
	protocols := code("./migration", "./controlplane/failover", "./cell/channel", "./cell/msglog", "./cell/replica", "./cell/standby")
	protocols.shallow = true
	return []suite{
		{"test-tooling", 2 * time.Minute, tooling},
		{"test-race SHORT=1", 25 * time.Minute, race},
		{"sim", 7 * time.Minute, whole("", ownFiles("failpoints", "./test/sim"), protocols)},
	}
}

// binarySuites returns the tests of the binary on embedded stores.
func binarySuites() []suite {
	const browser = "test/web web/package-lock.json tools/engines"
	return []suite{
		{"e2e-smoke", 6 * time.Minute, whole("", binary("failpoints"))},
		{"test-operations SHORT=1", 7 * time.Minute, whole("deploy docs/operations", binary(""), tests("e2e", "./test/operations", "./internal/testcluster"))},
		{"test-tools test-adoption SHORT=1", 10 * time.Minute, whole("deploy examples tools/engines", binary(""), tests("e2e", "./test/adoption"))},
		{"test-tools test-browser SHORT=1", 8 * time.Minute, whole(browser, binary(""))},
		{"test-tools test-browser SLOW=1", 7 * time.Minute, whole(browser + " web/dist cell/internal/ldapapi cell/internal/provision internal/mattermost")},
		{"e2e-upgrade PUBLISH=", 4 * time.Minute, whole("bench/build.sh", binary("failpoints"))},
		{"e2e-short", 33 * time.Minute, whole("chaos/drill chaos/inject chaos/swarm :!*_test.go")},
	}
}

// deploymentSuites returns the tests of Terraform, Helm and the packages. Like engineSuites, they take only what they
// test as inputs, although they run the binary. With the whole binary as an input, every change would rerun them.
func deploymentSuites() []suite {
	provider := packages{module: "terraform", patterns: []string{"./..."}, tests: true}
	const chart = "deploy/helm Dockerfile tools/kubernetes.sh"
	return []suite{
		{"terraform", 4 * time.Minute, whole("terraform", tests("e2e", "./test/terraform"), provider, code("./controlplane"))},
		{"kubernetes", 12 * time.Minute, whole(chart+" terraform/modules", ownFiles("e2e", "./test/kubernetes", "./app/kubernetes"))},
		{"test-package", 20 * time.Minute, whole("deploy :!deploy/helm :!deploy/monitoring", ownFiles("e2e", "./test/install", "./test/packaged", "./app/serve"))},
	}
}

// engineSuites returns the tests on real engines.
func engineSuites(l packageLists) []suite {
	drivers := code(slices.DeleteFunc(slices.Clone(l.engines), runsBinary)...)
	var conformance []part
	for _, pkg := range l.engines {
		p := part{pkg: pkg, packages: []packages{tests("engines", pkg)}, files: []string{"tools/engines"}}
		if runsBinary(pkg) {
			p.packages, p.files = append(p.packages, drivers), append(p.files, "app/engineset")
		}
		conformance = append(conformance, p)
	}
	const wiring = "tools/engines app/engineset"
	return []suite{
		{"conformance-engines", 9 * time.Minute, conformance},
		{"e2e-engines-short DRILLS=move", 6 * time.Minute, whole(wiring+" chaos/drill", drivers, code("./migration"))},
		{"test-engines-secure", 3 * time.Minute, whole(wiring, ownFiles("engines,e2e", slices.Concat(l.secure, drivers.patterns)...))},
		{"test-guide-engines", 3 * time.Minute, whole(wiring + " docs/guides/large-installation.md test/operations/guide*")},
		{"test-engines-three-nodes", 8 * time.Minute, whole(wiring, ownFiles("engines", l.threeNodes...))},
		{"e2e-engines-short", 10 * time.Minute, whole(wiring + " cell/cassandra cell/kafka cell/redisdb cell/search/elastic :!*_test.go")},
	}
}
