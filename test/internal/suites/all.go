package main

import (
	"fmt"
	"slices"
	"strings"
)

// allSuites returns the suites of make test-all. Those that CI shortens or omits come first, because they are the most
// likely to fail. Unlike in otherSuites, the inputs include all dependencies, and the whole binary if a suite runs it.
func allSuites(l partLists) []suite {
	const (
		programs = "go.mod tools " // they determine etcd, the engines and the other outside programs
		oldBuild = "chaos/build-old.sh bench/build.sh "
		fixtures = "*/testdata/*" // the web tests share them with Go tests
	)
	provider := packages{module: "terraform", patterns: []string{"./..."}, tests: true}
	browser := each(l.browser, programs+"test/web web deploy/examples "+fixtures, binary(""))
	return []suite{
		{args: "drills-short", kind: drills(), parts: each(l.drills, programs, binary("failpoints"))},
		{args: "drills-upgrade PUBLISH=", parts: whole(programs+oldBuild, binary("failpoints"))},
		{args: "sim", background: true, parts: whole("go.mod", tests("failpoints", "./test/sim", "./controlplane/failover", "./controlplane/state"))},
		{args: "test-models", parts: whole("go.mod", code("./migration/model/..."))},
		{args: "test-package", parts: whole(programs+"Makefile deploy terraform examples test/packaged",
			code("./cmd/..."), provider, tests("e2e", "./test/install", "./test/packaged"))},
		{args: "kubernetes", parts: whole(programs+"deploy Dockerfile .dockerignore terraform", binary(""), provider, tests("e2e", "./test/kubernetes"))},
		{args: "test-engines-three-nodes", parts: whole(programs, testsAndBinary("engines", l.threeNodes...)...)},
		{args: "test-engines-secure", parts: whole(programs+"deploy docs/operations", testsAndBinary("engines,e2e", l.secure...)...)},
		{args: "drills-engines-short", parts: whole(programs, binary("failpoints"))},
		{args: "test-guide-engines", parts: whole(programs+"Makefile deploy docs/guides docs/operations/separate-roles.md", testsAndBinary("engines,e2e", "./test/operations")...)},
		{args: "conformance-opensearch", parts: whole(programs, tests("engines", "./cell/driver/elastic"))},
		{args: "test-engines-addresses", parts: whole(programs, testsAndBinary("engines,e2e", "./test/operations")...)},
		{args: "test-growth", parts: whole(programs+"Makefile terraform", binary(""), provider, tests("engines,e2e", "./test/terraform"))},
		{args: "test-package-engines", parts: whole(programs+"Makefile deploy terraform test/packaged test/terraform/build-previous.sh",
			binary(""), provider, tests("engines,e2e", "./test/packaged"))},
		{args: "test-web", kind: browserFiles(), parts: browser},
		{args: "test-race", kind: goPackages(), parts: eachPackage(programs, "race", l.tested)},
		{args: "test", parts: whole(".")}, // it also checks the manual
		{args: "test-tooling", parts: whole(".")},
		{args: "linters", parts: whole(". :!docs :!*.md")},
		{args: "test-operations", parts: whole(programs+"deploy docs/operations docs/guides", testsAndBinary("e2e", "./test/operations", "./internal/testkit/testcluster")...)},
		{args: "test-adoption", parts: whole(programs+oldBuild+"deploy examples docs/guides README.md", testsAndBinary("e2e", "./test/adoption")...)},
		{args: "terraform", parts: whole(programs+"terraform", binary(""), provider, tests("e2e", "./test/terraform"))},
		{args: "conformance-engines", kind: goPackages(), parts: eachPackage(programs, "engines", l.engines)},
	}
}

// selectSuites returns the suites of the given make targets in that order, or all suites if there are no targets.
func selectSuites(all []suite, targets []string) ([]suite, error) {
	if len(targets) == 0 {
		return all, nil
	}
	known := make([]string, len(all))
	for i, s := range all {
		known[i], _, _ = strings.Cut(s.args, " ")
	}
	selected := make([]suite, len(targets))
	for i, target := range targets {
		found := slices.Index(known, target)
		if found < 0 {
			return nil, fmt.Errorf("SUITES names the unknown suite %q; choose from: %s", target, strings.Join(known, " "))
		}
		selected[i] = all[found]
	}
	return selected, nil
}

// testsAndBinary selects the tests of packages, and the binary if one of them runs it.
func testsAndBinary(tags string, dirs ...string) []packages {
	if slices.ContainsFunc(dirs, runsBinary) {
		return []packages{tests(tags, dirs...), binary("")}
	}
	return []packages{tests(tags, dirs...)}
}

// eachPackage returns one part for the tests of each package. files is separated by spaces.
func eachPackage(files, tags string, dirs []string) []part {
	parts := make([]part, len(dirs))
	for i, dir := range dirs {
		parts[i] = part{dir, testsAndBinary(tags, dir), strings.Fields(files)}
	}
	return parts
}
