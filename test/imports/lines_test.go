package imports_test

import (
	"bytes"
	"io/fs"
	"os"
	"strings"
	"testing"
	"unicode/utf8"
)

// maxLongLines is the number of lines that are wider than maxColumns. Lower it when you wrap some, and never raise it.
const maxLongLines, maxColumns = 3629, 140

// TestNoNewLongLines applies the line limit to new code, without requiring a pass over the old. A tab has four columns.
func TestNoNewLongLines(t *testing.T) {
	root, long := os.DirFS("../.."), 0
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || name == "data" || name == ".git" || d.Name() == "node_modules"):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		long += countLongLines(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if long > maxLongLines {
		t.Errorf("%d lines of source are wider than %d columns, and %d were before; wrap the new ones", long, maxColumns, maxLongLines)
	}
}

// countLongLines ignores generated files, and struct tags, which cannot be wrapped.
func countLongLines(source []byte) (n int) {
	if bytes.Contains(source, []byte("// Code generated ")) {
		return 0
	}
	for line := range strings.SplitSeq(string(source), "\n") {
		if utf8.RuneCountInString(line)+3*strings.Count(line, "\t") > maxColumns && !strings.HasSuffix(line, "\"`") {
			n++
		}
	}
	return n
}
