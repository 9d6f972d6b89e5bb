package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestTiers_NameExistingFiles guards against a rename, after which a suite would no longer run for changes to that input.
func TestTiers_NameExistingFiles(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sourceFiles(t.Context(), root, "Makefile"); err != nil {
		t.Skipf("this is not a Git clone: %v", err)
	}
	lists, err := readPackageLists(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range slices.Concat(lists.tooling, lists.raceCore, lists.raceSlow) {
		if !slices.Contains(lists.tested, pkg) {
			t.Errorf("the Makefile lists %s, which has no tests", pkg)
		}
	}
	for _, s := range slices.Concat(gateSuites(lists), otherSuites(lists), allSuites(lists)) {
		for _, p := range s.parts {
			for _, path := range p.files {
				if files, err := sourceFiles(t.Context(), root, strings.TrimPrefix(path, ":!")); len(files) == 0 {
					t.Errorf("make %s has the input %s, which matches no file: %v", s.args, path, err)
				}
			}
		}
	}
}

func TestSelectSuites(t *testing.T) {
	all := []suite{{args: "test-race"}, {args: "test"}, {args: "e2e-upgrade PUBLISH="}}
	for targets, want := range map[string][]suite{"": all, "e2e-upgrade test": {all[2], all[1]}} {
		got, err := selectSuites(all, strings.Fields(targets))
		if err != nil || !slices.EqualFunc(got, want, func(a, b suite) bool { return a.args == b.args }) {
			t.Errorf("SUITES=%q selects %v with the error %v, want %v", targets, got, err, want)
		}
	}
	if _, err := selectSuites(all, []string{"test", "race"}); err == nil || !strings.Contains(err.Error(), "test-race test e2e-upgrade") {
		t.Errorf("an unknown suite gives the error %v, want the list of suites", err)
	}
}
