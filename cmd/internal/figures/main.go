// Command figures writes the measured figures of the README and the manual, from the files in docs/data. It replaces
// the text between a page's markers with a template of figures.md.tmpl, and must run in the repository's root.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"text/template"
)

//go:embed figures.md.tmpl
var templates string

func pages() []string {
	return []string{"README.md", "docs/operations/availability.md", "docs/operations/capacity.md"}
}

func main() {
	for _, page := range pages() {
		text, err := render(os.DirFS("."), page)
		if err == nil {
			err = os.WriteFile(page, []byte(text), 0o644) //nolint:gosec // the manual is public
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, "error:", err)
			os.Exit(1)
		}
	}
}

// render returns a page with its current figures.
func render(root fs.FS, page string) (string, error) {
	text, err := fs.ReadFile(root, page)
	if err != nil {
		return "", err
	}
	t, err := template.New("").Funcs(functions(data{root})).Parse(templates)
	if err != nil {
		return "", err
	}
	block := regexp.MustCompile(`(?s)<!--figures:(\w+)-->\n.*?<!--/figures-->`)
	rendered := block.ReplaceAllStringFunc(string(text), func(old string) string {
		var out strings.Builder
		name := block.FindStringSubmatch(old)[1]
		err = errors.Join(err, t.ExecuteTemplate(&out, name, nil))
		return fmt.Sprintf("<!--figures:%s-->\n\n%s\n\n<!--/figures-->", name, strings.TrimSpace(out.String()))
	})
	return rendered, err
}
