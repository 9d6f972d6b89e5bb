// Package translations_test checks that the text which the server writes for users has a German translation. The web
// clients translate the text of the API and the control plane, and package locale the text that the server delivers itself.
package translations_test

import (
	"encoding/json"
	"go/ast"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	clientGerman  = "web/src/chat/server-text/de.json"
	clientEnglish = "web/src/chat/server-text/en.json"
	serverGerman  = "internal/locale/de.json"
	untranslated  = "test/translations/testdata/untranslated.txt"

	// apiTrees are the folders whose errors can reach the chat client.
	apiTrees = `cell/api cell/change cell/chat/channel cell/chat/gateway cell/chat/permissions cell/chat/route cell/chat/unread
		cell/directory cell/feature cell/store/history cell/store/readstate cell/store/search/query edge internal/admission
		internal/auth/token internal/wire/chat slack/archive slack/importer slack/importjob slack/mattermost`
)

func readTable(t *testing.T, name string) (table map[string]string) {
	t.Helper()
	if err := json.Unmarshal(read(t, name), &table); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return table
}

// describedByKind reports whether the client has one sentence for all errors of a kind, or cannot get them.
func describedByKind(kind string) bool {
	kinds := strings.Fields("Internal Unavailable Unknown Moved Fenced NotOwner Method MediaType")
	return slices.Contains(kinds, strings.TrimPrefix(kind, "problem."))
}

// errorFormat returns the message of the error that a node creates, without the name of its field, or else "".
func (f file) errorFormat(n ast.Node) string {
	switch n := n.(type) {
	case *ast.CallExpr:
		i, ok := map[string]int{
			"problem.New": 1, "problem.Field": 1, "problem.Wrap": 2, "errProvider": 1, "errServer": 0, "mismatchf": 0, "push.Errorf": 1,
			"n.fail": 0, "n.report": 0,
		}[nameOf(n.Fun)]
		if ok && i < len(n.Args) && (i == 0 || !describedByKind(nameOf(n.Args[i-1]))) {
			return f.format(n.Args[i])
		}
	case *ast.CompositeLit:
		fields := map[string]ast.Expr{}
		for _, element := range n.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				fields[nameOf(pair.Key)] = pair.Value
			}
		}
		if nameOf(n.Type) == "problem.Error" && !describedByKind(nameOf(fields["Kind"])) {
			return strings.TrimPrefix(f.format(fields["Msg"]), f.format(fields["Field"])+": ")
		}
	}
	return ""
}

// apiMessages returns the formats of the API's errors and import notes, and a file that has each.
func apiMessages(files []file) map[string]string {
	notes := []string{"slack/archive/warnings.go", "slack/importer/notes.go", "slack/mattermost/notes.go"}
	messages := map[string]string{}
	for _, f := range files {
		var formats []string
		for n := range ast.Preorder(f.syntax) {
			formats = append(formats, f.errorFormat(n))
			if _, ok := n.(*ast.CompositeLit); ok && slices.Contains(notes, f.path) {
				formats = append(formats, f.phrases(n)...)
			}
		}
		for _, format := range formats {
			if strings.Trim(verb.ReplaceAllString(format, ""), " :.#") != "" {
				messages[normalize(format)] = f.path
			}
		}
	}
	return messages
}

// clientMessages is like apiMessages for the English errors that the client creates itself. It also returns its source.
func clientMessages(t *testing.T) (messages map[string]string, source string) {
	t.Helper()
	created := regexp.MustCompile(`translatedError\(\s*'(\w+)',\s*'([^']+)'`)
	messages = map[string]string{}
	var all strings.Builder
	err := fs.WalkDir(repository(), "web/src/chat", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".ts" || strings.HasSuffix(name, ".test.ts") || strings.HasPrefix(path.Base(name), "fake") {
			return err
		}
		text := string(read(t, name))
		all.WriteString(text)
		for _, m := range created.FindAllStringSubmatch(text, -1) {
			if m[1] != "unavailable" {
				messages[m[2]] = name
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return messages, all.String()
}

// lookUp returns a function that reports whether one of the formats matches a text.
func lookUp(formats []string) func(text string) bool {
	matchers := make([]*regexp.Regexp, len(formats))
	for i, format := range formats {
		matchers[i] = matcher(format)
	}
	return func(text string) bool {
		return slices.ContainsFunc(matchers, func(m *regexp.Regexp) bool { return m.MatchString(text) })
	}
}

func TestClient_TranslatesEveryMessageOfTheAPI(t *testing.T) {
	messages, _ := clientMessages(t)
	maps.Copy(messages, apiMessages(parseTrees(t, apiTrees)))
	for line := range strings.Lines(string(read(t, untranslated))) {
		line = strings.TrimSuffix(line, "\n")
		if _, ok := messages[line]; !ok && !strings.HasPrefix(line, "# ") {
			t.Errorf("%s lists a message that no longer exists; remove it: %s", untranslated, line)
		}
		delete(messages, line)
	}
	translated := lookUp(slices.Collect(maps.Keys(readTable(t, clientGerman))))
	for _, format := range slices.Sorted(maps.Keys(messages)) {
		if !translated(format) {
			t.Errorf("%s: translate this in %s, or list it in %s if the chat client cannot get it: %s",
				messages[format], clientGerman, untranslated, format)
		}
	}
}

func TestClient_TranslatesOnlyTextThatExists(t *testing.T) {
	files := parseTrees(t, apiTrees+" cell/store/blob cell/driver/s3 internal/problem slack/api")
	_, client := clientMessages(t)
	texts := []string{client}
	for _, f := range files {
		for n := range ast.Preorder(f.syntax) {
			if e, ok := n.(ast.Expr); ok && f.format(e) != "%s" {
				texts = append(texts, strings.ReplaceAll(f.format(e), "_", " "), f.format(e))
			}
		}
	}
	source := strings.Join(texts, "\n")
	// The server assembles some messages, so a format may also be a special case of one.
	isSpecialCase := lookUp(slices.DeleteFunc(slices.Collect(maps.Keys(apiMessages(files))), func(m string) bool { return len(m) < 30 }))
	separator := regexp.MustCompile(`%[sdq]|[:;] |^cannot `)
	for format := range readTable(t, clientGerman) {
		missing := slices.ContainsFunc(separator.Split(format, -1), func(part string) bool {
			return !strings.Contains(source, strings.TrimSpace(part))
		})
		if missing && !isSpecialCase(format) {
			t.Errorf("%s translates a message that no longer exists; update or remove it: %s", clientGerman, format)
		}
	}
}

func TestClient_KeepsNamesAndGivesNoAdviceForTheCLI(t *testing.T) {
	german, english := readTable(t, clientGerman), readTable(t, clientEnglish)
	flag, placeholder := regexp.MustCompile(` --[a-z]`), regexp.MustCompile(`\{(\d)(:translate)?\}`)
	for format := range german {
		if _, ok := english[format]; !ok && strings.HasPrefix(format, "%s") {
			t.Errorf("add this to %s with the value null, so that its first word is not capitalized: %s", clientEnglish, format)
		}
		if english[format] == "" && flag.MatchString(format) {
			t.Errorf("reword this in %s without the flag: %s", clientEnglish, format)
		}
	}
	for _, table := range []map[string]string{german, english} {
		for format, translation := range table {
			if german[format] == "" || format != normalize(format) {
				t.Errorf("this must be in %s, and use only %%s, %%d and %%q: %s", clientGerman, format)
			}
			for _, m := range placeholder.FindAllStringSubmatch(translation, -1) {
				if n, _ := strconv.Atoi(m[1]); n < 1 || n > len(verb.FindAllString(format, -1)) {
					t.Errorf("the translation of %q has no value for %s", format, m[0])
				}
			}
		}
	}
}

// delivered returns the texts that a node passes to package locale.
func (f file) delivered(n ast.Node) []string {
	switch n := n.(type) {
	case *ast.CallExpr:
		switch name := nameOf(n.Fun); {
		case name == "lang.Text", name == "lang.Sprintf":
			return []string{f.format(n.Args[0])}
		case name == "s.report" && path.Dir(f.path) == "cell/feature/accounts":
			return []string{f.format(n.Args[5])}
		case f.path == "cell/feature/scheduler/send.go", f.path == "cell/chat/channel/admit.go": // Parleybot reports these errors
			return []string{f.errorFormat(n)}
		}
	case *ast.FuncDecl:
		if n.Name.Name == "noticeFor" {
			return f.phrases(n)
		}
	}
	return nil
}

func TestServer_TranslatesWhatItDelivers(t *testing.T) {
	table := readTable(t, serverGerman)
	for _, f := range parseTrees(t, "cell/feature cell/chat/channel edge") {
		for n := range ast.Preorder(f.syntax) {
			for _, text := range f.delivered(n) {
				if text != "" && text != "%s" && table[text] == "" {
					t.Errorf("%s: translate %q in %s", f.path, text, serverGerman)
				}
			}
		}
	}
	for english, german := range table {
		if !slices.Equal(verb.FindAllString(english, -1), verb.FindAllString(german, -1)) {
			t.Errorf("%q and %q have different verbs", english, german)
		}
	}
}
