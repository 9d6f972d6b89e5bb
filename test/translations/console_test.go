package translations_test

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	consoleGerman = "web/src/console/strings/server.de.json"

	// consoleTrees are the folders whose text can reach the console.
	consoleTrees = "controlplane migration placement regions internal/server/repairs internal/transport/pathmtu"

	// findingFiles match the files in which all text is a finding, an event, evidence or a reason.
	findingFiles = `controlplane/api/drain_status.go controlplane/api/fault_tolerance*.go controlplane/api/*findings.go
		controlplane/api/health.go controlplane/api/verdicts.go controlplane/drain/*.go controlplane/health/*.go
		controlplane/leader/health.go controlplane/rebalance/pause.go migration/plan.go placement/[^w]*.go`
)

var (
	// clauseSeparator is where the console splits a text before it translates the parts.
	clauseSeparator = regexp.MustCompile(`; |\n *|\. |\.$`)
	wordSeparator   = regexp.MustCompile("%[sdnq]|[;:.,()%`\"\n]")
	findingFunc     = regexp.MustCompile(`Findings$|^addMachineHealth$|^addProtection$`)
	findingList     = regexp.MustCompile(`^(out\.(Problems|Warnings)|[hv]\.(Warnings|Reasons)|findings|problems)$`)
)

// wordRuns returns the runs of words between the verbs and the punctuation of a format.
func wordRuns(format string) (runs []string) {
	for _, run := range wordSeparator.Split(normalize(format), -1) {
		if words := strings.Fields(run); len(words) > 0 {
			runs = append(runs, strings.Join(words, " "))
		}
	}
	return runs
}

// clauses returns the clauses of a Go format, as the console's table spells them.
func clauses(format string) []string {
	return clauseSeparator.Split(strings.TrimSuffix(strings.ReplaceAll(normalize(format), "%%", "%"), ";"), -1)
}

// findings returns the string literals from which a file composes findings, events, evidence and reasons.
func (f file) findings() (texts []string) {
	whole := slices.ContainsFunc(strings.Fields(findingFiles), func(pattern string) bool {
		matches, _ := path.Match(pattern, f.path)
		return matches
	})
	if whole {
		return f.phrases(f.syntax)
	}
	if !strings.HasPrefix(f.path, "controlplane/") {
		return nil
	}
	reconciliation := path.Dir(f.path) == "controlplane/state" // only the CLI shows its findings
	for n := range ast.Preorder(f.syntax) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if !reconciliation && findingFunc.MatchString(n.Name.Name) {
				texts = append(texts, f.phrases(n)...)
			}
		case *ast.CallExpr:
			if !reconciliation && nameOf(n.Fun) == "append" && findingList.MatchString(nameOf(n.Args[0])) {
				texts = append(texts, f.phrases(n)...)
			}
		case *ast.KeyValueExpr:
			if nameOf(n.Key) == "Evidence" {
				texts = append(texts, f.phrases(n)...)
			}
		}
	}
	return texts
}

// The control plane concatenates its sentences, so the test requires each run of words outside commands to be in the table.
func TestConsole_TranslatesEveryFindingAndEvent(t *testing.T) {
	var words strings.Builder
	for format := range readTable(t, consoleGerman) {
		words.WriteString(" " + strings.Join(wordRuns(format), " | ") + " |")
	}
	onlyInCLI := []string{"its operator token was not revoked (%s)", "restart these separate processes yourself: "}
	command := regexp.MustCompile("parley [^`)]*")
	for _, f := range parseTrees(t, consoleTrees) {
		for _, text := range f.findings() {
			for _, clause := range clauses(text) {
				missing := slices.ContainsFunc(wordRuns(command.ReplaceAllString(clause, "%s")), func(run string) bool {
					return !strings.Contains(words.String(), " "+run+" ")
				})
				if missing && !slices.Contains(onlyInCLI, clause) {
					t.Errorf("%s: translate this in %s: %s", f.path, consoleGerman, clause)
				}
			}
		}
	}
}

// composed reports whether a run of words is a concatenation of the given runs.
func composed(run string, runs map[string]bool) bool {
	for i, c := range run {
		if c == ' ' && runs[run[:i]] && composed(run[i+1:], runs) {
			return true
		}
	}
	return runs[run]
}

// A format must either match a clause of the source, or be composed of the source's string literals.
func TestConsole_TranslatesOnlyTextThatExists(t *testing.T) {
	var source []string
	runs := map[string]bool{"1": true, "parley": true} // a format may spell out a singular, and the start of a command
	for _, f := range parseTrees(t, consoleTrees) {
		for n := range ast.Preorder(f.syntax) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				text := f.format(literal)
				source = append(source, clauses(text)...)
				for _, run := range wordRuns(text) {
					runs[run], runs[strings.ReplaceAll(run, "_", " ")] = true, true
				}
			}
		}
	}
	placeholder := regexp.MustCompile(`\{(\d)(:translate)?\}`)
	for format, translation := range readTable(t, consoleGerman) {
		stale := slices.ContainsFunc(wordRuns(format), func(run string) bool { return !composed(run, runs) })
		if stale && !slices.ContainsFunc(source, matcher(format).MatchString) {
			t.Errorf("%s translates a text that no longer exists; update or remove it: %s", consoleGerman, format)
		}
		for _, m := range placeholder.FindAllStringSubmatch(translation, -1) {
			if n, _ := strconv.Atoi(m[1]); n < 1 || n > len(verb.FindAllString(format, -1)) {
				t.Errorf("the translation of %q has no value for %s", format, m[0])
			}
		}
	}
}
