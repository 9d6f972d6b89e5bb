package imports_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// parseSources returns the non-test files under a directory of the repository, by their path in it.
func parseSources(t *testing.T, dir string) map[string]*ast.File {
	t.Helper()
	const root = "../../"
	files := map[string]*ast.File{}
	err := filepath.WalkDir(root+dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case d.IsDir() && (strings.HasSuffix(path, "test") || d.Name() == "testdata"):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			files[strings.TrimPrefix(path, root)], err = parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// assertedTypes returns the types in the type assertions and type switches of fn.
func assertedTypes(fn *ast.FuncDecl) (asserted []ast.Expr) {
	for n := range ast.Preorder(fn) {
		switch n := n.(type) {
		case *ast.TypeAssertExpr:
			if n.Type != nil {
				asserted = append(asserted, n.Type)
			}
		case *ast.TypeSwitchStmt:
			for _, clause := range n.Body.List {
				asserted = append(asserted, clause.(*ast.CaseClause).List...)
			}
		}
	}
	return asserted
}

// TestCellResolvesDependenciesInConstructors checks that code in cell does not ask a dependency for further methods when
// it needs them. Such an assertion silently turns a feature off if the dependency is wrapped.
func TestCellResolvesDependenciesInConstructors(t *testing.T) {
	// These packages define or implement stores, whose drivers have optional optimizations.
	stores := []string{"eventlog", "msglog", "readstate", "redisdb", "router", "search"}
	allowed := []string{
		"worker.endsLister", "worker.resumer", // optional methods of event log drivers
		"directory.sqliteConn", "directory.sqliteStmt", // methods of the SQL driver
		"channel.BarrierPeer", "channel.Expirer", "replica.Rewinder", // the request fails without them
		"directory.userReader", // Readable is a released function, so there is no constructor
	}
	files := parseSources(t, "cell")
	dependencies := map[string]bool{"channel.Cluster": true, "directory.Cache": true, "directory.Directory": true, "directory.Fresh": true}
	for _, f := range files {
		for n := range ast.Preorder(f) {
			if spec, ok := n.(*ast.TypeSpec); ok && !slices.Contains(stores, f.Name.Name) {
				if _, ok := spec.Type.(*ast.InterfaceType); ok {
					dependencies[f.Name.Name+"."+spec.Name.Name] = true
				}
			}
		}
	}
	for path, f := range files {
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || filepath.Base(path) == "deprecated.go" || isConstructor(f.Name.Name, fn.Name.Name) {
				continue
			}
			for _, typ := range assertedTypes(fn) {
				name := strings.TrimPrefix(types.ExprString(typ), "*")
				_, anonymous := typ.(*ast.InterfaceType)
				if !anonymous && !strings.Contains(name, ".") {
					name = f.Name.Name + "." + name
				}
				if anonymous || dependencies[name] && !slices.Contains(allowed, name) {
					t.Errorf("%s: %s asserts %s; resolve it in the constructor, and assert the production type at compile time",
						path, fn.Name.Name, name)
				}
			}
		}
	}
}

func isConstructor(pkg, fn string) bool {
	return strings.HasPrefix(strings.ToLower(fn), "new") || slices.Contains([]string{"directory.ForChannels", "levels.Of"}, pkg+"."+fn)
}

// TestRolesPassCompleteDependencies checks that app/roles does not wrap the dependencies whose types the packages in cell
// assert at compile time. The compiler accepts any wrapper that implements the released interface.
func TestRolesPassCompleteDependencies(t *testing.T) {
	want := map[string][]string{
		"api.Deps":       {"w.cached", "w.servers"},
		"channel.Deps":   {"directory.ForChannels(w.cached.Fresh())", "w.sender"},
		"export.Service": {"w.cached"},
		"finder.Deps":    {"w.cached"},
		"gateway.Deps":   {"w.cached.Fresh()", "w.servers", "w.unread"},
		"inbox.Service":  {"w.cached", "w.servers"},
		"replica.Source": {"w.servers"},
		"replica.Target": {"w.servers"},
		"roster.New":     {"w.cached", "w.servers"},
		"standby.Deps":   {"w.servers"},
		"unread.New":     {"w.cached"},
	}
	fields := []string{"Directory", "Channels", "Servers", "Standby", "Unread"}
	seen := map[string]bool{}
	for path, f := range parseSources(t, "app/roles") {
		for n := range ast.Preorder(f) {
			var consumer string
			var passed []string
			switch n := n.(type) {
			case *ast.CallExpr:
				consumer = types.ExprString(n.Fun)
				for _, arg := range n.Args {
					passed = append(passed, types.ExprString(arg))
				}
			case *ast.CompositeLit:
				consumer = types.ExprString(n.Type)
				for _, element := range n.Elts {
					if kv, ok := element.(*ast.KeyValueExpr); ok && slices.Contains(fields, types.ExprString(kv.Key)) {
						passed = append(passed, types.ExprString(kv.Value))
					}
				}
			}
			seen[consumer] = true
			for _, dependency := range want[consumer] {
				if !slices.Contains(passed, dependency) {
					t.Errorf("%s: %s must receive %s, because a wrapper may hide methods; got %q", path, consumer, dependency, passed)
				}
			}
		}
	}
	for consumer := range want {
		if !seen[consumer] {
			t.Errorf("app/roles no longer uses %s; update this test", consumer)
		}
	}
}
