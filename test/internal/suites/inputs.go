package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"parley/internal/measurement"
)

// listed is a package as go list prints it.
type listed struct {
	ImportPath, Dir, ForTest    string
	DepOnly                     bool
	GoFiles, SFiles, EmbedFiles []string
	Module                      *struct{ Path, Version, Sum string }
}

// list returns the downloaded modules that the packages depend on, their source files in the
// repository, and the testdata directories of their tests.
func (sel packages) list(ctx context.Context, root string) (modules, files, testdata []string, err error) {
	args := []string{"list", "-deps", fmt.Sprint("-test=", sel.tests), "-tags", sel.tags, "-json=ImportPath,Dir,ForTest,DepOnly,GoFiles,SFiles,EmbedFiles,Module"}
	lines, err := output(ctx, filepath.Join(root, sel.module), "go", append(args, sel.patterns...)...)
	if err != nil {
		return nil, nil, nil, err
	}
	for d := json.NewDecoder(strings.NewReader(strings.Join(lines, "\n"))); d.More(); {
		var p listed
		if err := d.Decode(&p); err != nil {
			return nil, nil, nil, err
		}
		switch {
		case p.Module == nil || strings.HasSuffix(p.ImportPath, ".test"): // the standard library, or a generated main package
		case !strings.HasPrefix(p.Dir+"/", root+"/"):
			modules = append(modules, fmt.Sprint(*p.Module))
		default:
			for _, file := range slices.Concat(p.GoFiles, p.SFiles, p.EmbedFiles) {
				files = append(files, filepath.Join(p.Dir, file))
			}
			if p.ForTest != "" && !p.DepOnly {
				testdata = append(testdata, filepath.Join(p.Dir, "testdata"))
			}
		}
	}
	return modules, files, testdata, nil
}

// fingerprint hashes everything that the result of a part depends on: the Makefile, the Go version,
// the versions of the modules that it uses, and its files. It is the same in every clone.
func fingerprint(ctx context.Context, root, args string, p part) (string, error) {
	facts := []string{"make " + args, "package " + p.pkg, "go " + runtime.Version()}
	paths := append([]string{"Makefile"}, p.files...)
	var files []string
	for _, sel := range p.packages {
		modules, sources, testdata, err := sel.list(ctx, root)
		if err != nil {
			return "", err
		}
		facts, files, paths = append(facts, modules...), append(files, sources...), append(paths, testdata...)
	}
	read, err := readByTests(root, files)
	if err != nil {
		return "", err
	}
	others, err := sourceFiles(ctx, root, slices.Concat(paths, read)...)
	if err != nil {
		return "", err
	}
	return hash(root, facts, append(files, others...))
}

// readByTests returns the paths in the repository that test files name with a literal such as
// "../../docs/page.md". It leaves out the directories that contain the test itself.
func readByTests(root string, files []string) ([]string, error) {
	literal := regexp.MustCompile(`"(\.\./[\w./-]+)"`)
	var paths []string
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, match := range literal.FindAllSubmatch(source, -1) {
			path := filepath.Join(filepath.Dir(file), string(match[1]))
			if strings.HasPrefix(path, root+"/") && !strings.HasPrefix(file, path+"/") {
				paths = append(paths, path)
			}
		}
	}
	return paths, nil
}

// treeFingerprint hashes the whole working tree, except for docs/ and Markdown files.
func treeFingerprint(ctx context.Context, root string) (string, error) {
	files, err := sourceFiles(ctx, root, measurement.CodePaths()...)
	if err != nil {
		return "", err
	}
	return hash(root, []string{"go " + runtime.Version()}, files)
}

// sourceFiles returns the absolute paths of the files under paths that Git does not ignore.
func sourceFiles(ctx context.Context, root string, paths ...string) ([]string, error) {
	list := []string{"-c", "core.quotePath=false", "ls-files", "--cached", "--others", "--exclude-standard", "--"}
	files, err := output(ctx, root, "git", append(list, paths...)...)
	for i, file := range files {
		files[i] = filepath.Join(root, file)
	}
	return files, err
}

// hash combines facts with the names and contents of files, whatever their order.
func hash(root string, facts, files []string) (string, error) {
	slices.Sort(files)
	for _, file := range slices.Compact(files) {
		content, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) { // deleted, but still in Git's index
			continue
		} else if err != nil {
			return "", err
		}
		facts = append(facts, fmt.Sprintf("%s %x", strings.TrimPrefix(file, root), sha256.Sum256(content)))
	}
	slices.Sort(facts)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(facts), "\n")))
	return hex.EncodeToString(sum[:16]), nil
}

// output runs a program in dir and returns the lines that it prints, without the empty ones.
func output(ctx context.Context, dir, program string, args ...string) ([]string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...) //nolint:gosec // the suites are constants
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list test inputs with %s: %w: %s", program, err, stderr.Bytes())
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}
