package translations_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// repository returns the module's root.
func repository() fs.FS { return os.DirFS("../..") }

// file is a parsed Go file.
type file struct {
	path      string
	syntax    *ast.File
	constants map[string]ast.Expr // of its package, including local ones
}

// parseTrees returns the Go files under the given folders, without tests and test fixtures.
func parseTrees(t *testing.T, folders string) (files []file) {
	t.Helper()
	constants := map[string]map[string]ast.Expr{}
	for folder := range strings.FieldsSeq(folders) {
		err := fs.WalkDir(repository(), folder, func(name string, _ fs.DirEntry, err error) error {
			dir := path.Dir(name)
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(dir, "test") {
				return err
			}
			syntax, err := parser.ParseFile(token.NewFileSet(), name, read(t, name), parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			if constants[dir] == nil {
				constants[dir] = map[string]ast.Expr{}
			}
			addConstants(constants[dir], syntax)
			files = append(files, file{name, syntax, constants[dir]})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	data, err := fs.ReadFile(repository(), name)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func addConstants(constants map[string]ast.Expr, syntax *ast.File) {
	for n := range ast.Preorder(syntax) {
		if decl, ok := n.(*ast.GenDecl); ok && decl.Tok == token.CONST {
			for _, spec := range decl.Specs {
				if spec, ok := spec.(*ast.ValueSpec); ok {
					for i, value := range spec.Values {
						constants[spec.Names[i].Name] = value
					}
				}
			}
		}
	}
}

// format returns the text of a string expression, with %s for each part that is not constant.
func (f file) format(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		return f.format(e.X) + f.format(e.Y)
	case *ast.Ident:
		if value, ok := f.constants[e.Name].(*ast.BasicLit); ok {
			return f.format(value)
		}
	case *ast.CallExpr:
		if nameOf(e.Fun) == "fmt.Sprintf" {
			return f.format(e.Args[0])
		}
	}
	return "%s"
}

// phrases returns the string literals of more than one word in a node.
func (f file) phrases(root ast.Node) (out []string) {
	for n := range ast.Preorder(root) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING && strings.Contains(literal.Value, " ") {
			out = append(out, f.format(literal))
		}
	}
	return out
}

// nameOf returns the last two parts of a name such as s.deps.Log, or "" for another expression.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return strings.TrimPrefix(path.Ext("."+nameOf(e.X)), ".") + "." + e.Sel.Name
	}
	return ""
}

var verb = regexp.MustCompile(`%(\[\d\])?[.\d]*[a-zA-Z]`)

// normalize reduces the verbs of a format to those that the web client knows.
func normalize(format string) string {
	return verb.ReplaceAllStringFunc(format, func(v string) string {
		switch v[len(v)-1] {
		case 'd', 'f':
			return "%d"
		case 'q':
			return "%q"
		default:
			return "%s"
		}
	})
}

// matcher returns an expression for the texts of a format.
func matcher(format string) *regexp.Regexp {
	return regexp.MustCompile(`(?s)^` + verb.ReplaceAllString(regexp.QuoteMeta(format), ".*") + `$`)
}
