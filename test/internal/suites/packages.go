package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// listed is a package as go list prints it.
type listed struct {
	ImportPath, Dir, ForTest    string
	Imports                     []string
	GoFiles, SFiles, EmbedFiles []string
	Module                      *struct{ Path, Version, Sum string }
}

// isTestMain reports whether the package is the generated main package of a test binary.
func (p listed) isTestMain() bool { return strings.HasSuffix(p.ImportPath, ".test") }

// listing has a module's packages, their test variants and their dependencies, by import path.
type listing map[string]listed

type listingKey struct{ module, tags string }

// list tolerates broken packages, because the suite that compiles them reports their errors.
func (s *snapshot) list(ctx context.Context, key listingKey) (listing, error) {
	if all, ok := s.listings[key]; ok {
		return all, nil
	}
	lines, err := output(ctx, filepath.Join(s.root, key.module), "go", "list", "-e", "-deps", "-test", "-tags", key.tags,
		"-json=ImportPath,Dir,ForTest,Imports,GoFiles,SFiles,EmbedFiles,Module", "./...")
	if err != nil {
		return nil, err
	}
	all := listing{}
	for d := json.NewDecoder(strings.NewReader(strings.Join(lines, "\n"))); d.More(); {
		var p listed
		if err := d.Decode(&p); err != nil {
			return nil, fmt.Errorf("decode the output of go list: %w", err)
		}
		all[p.ImportPath] = p
	}
	s.listings[key] = all
	return all, nil
}

// addPackages adds the source files of the selected packages and their dependencies, the downloaded modules that
// they use, and the testdata directories of their tests.
func (s *snapshot) addPackages(ctx context.Context, in *inputs, sel packages) error {
	all, err := s.list(ctx, listingKey{sel.module, sel.tags})
	if err != nil {
		return err
	}
	queue, err := all.match(filepath.Join(s.root, sel.module), sel)
	if err != nil {
		return err
	}
	selected, seen := map[string]bool{}, map[string]bool{}
	for _, name := range queue {
		selected[all[name].Dir] = true
	}
	for ; len(queue) > 0; queue = queue[1:] {
		p := all[queue[0]]
		if seen[p.ImportPath] || sel.shallow && !selected[p.Dir] {
			continue
		}
		seen[p.ImportPath], queue = true, append(queue, p.Imports...)
		switch {
		case p.Module == nil: // the standard library
		case p.isTestMain():
			in.paths = append(in.paths, filepath.Join(p.Dir, "testdata"))
		case !strings.HasPrefix(p.Dir+"/", s.root+"/"):
			in.modules = append(in.modules, fmt.Sprint(*p.Module))
		default:
			for _, file := range slices.Concat(p.GoFiles, p.SFiles, p.EmbedFiles) {
				in.files = append(in.files, filepath.Join(p.Dir, file))
			}
		}
	}
	return nil
}

// match returns the packages that the patterns select in the module at dir. It refuses a pattern that selects
// none, which would silently remove an input after a package was renamed.
func (all listing) match(dir string, sel packages) ([]string, error) {
	var names []string
	for _, pattern := range sel.patterns {
		path, recursive := strings.CutSuffix(pattern, "/...")
		path, before := filepath.Join(dir, path), len(names)
		for name, p := range all {
			inside := p.Dir == path || recursive && strings.HasPrefix(p.Dir, path+"/")
			if inside && p.ForTest == "" && (sel.tests || !p.isTestMain()) {
				names = append(names, name)
			}
		}
		if len(names) == before {
			return nil, fmt.Errorf("list test inputs: no package matches %s; correct test/internal/suites/tiers.go", pattern)
		}
	}
	return names, nil
}

// testedPackages returns the import paths of the main module's packages that have tests without a build tag.
func (s *snapshot) testedPackages(ctx context.Context) ([]string, error) {
	all, err := s.list(ctx, listingKey{})
	var names []string
	for name, p := range all {
		if p.isTestMain() {
			names = append(names, strings.TrimSuffix(name, ".test"))
		}
	}
	slices.Sort(names)
	return names, err
}
