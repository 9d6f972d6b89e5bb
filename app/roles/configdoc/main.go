// Command configdoc prints docs/operations/configuration.md, which it generates from the yaml and
// doc tags and the defaults of the role configs. Run it with `make config-docs`.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strings"
	"time"

	"parley/app/roles"
	"parley/app/serve"
)

//go:embed intro.md
var intro string

func main() {
	text, err := generate()
	if err == nil {
		_, err = os.Stdout.WriteString(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "configdoc:", err)
		os.Exit(1)
	}
}

// generate returns the reference as Markdown. The error lists every undocumented key.
func generate() (string, error) {
	cell := roles.DefaultCell()
	// These drivers apply their defaults only when they are opened.
	cell.Stores.Redis = cell.Stores.Redis.WithDefaults()
	cell.Stores.Elasticsearch = cell.Stores.Elasticsearch.WithDefaults()

	var b strings.Builder
	err := errors.Join(
		writeRole(&b, "serve", serve.Default()),
		writeRole(&b, "control", roles.DefaultControl()),
		writeRole(&b, "cell", cell),
		writeRole(&b, "edge", roles.DefaultEdge()),
	)
	return intro + b.String(), err
}

func writeRole(b *strings.Builder, name string, defaults any) error {
	fmt.Fprintf(b, "\n## parley %s\n", name)
	return writeSection(b, "", reflect.ValueOf(defaults))
}

// writeSection writes a table of the keys of struct v, followed by a section for each nested struct.
func writeSection(b *strings.Builder, prefix string, v reflect.Value) error {
	var errs []error
	var nested strings.Builder
	b.WriteString("\n| Key | Type | Default | Description |\n| --- | --- | --- | --- |\n")
	for _, k := range keys(v) {
		path := prefix + k.name
		if k.doc == "" {
			errs = append(errs, fmt.Errorf("key %s has no doc tag", path))
			continue
		}
		doc := strings.ToUpper(k.doc[:1]) + strings.ReplaceAll(k.doc[1:], "|", `\|`) + "."
		if t := k.value.Type(); t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
			if item := indirect(reflect.Zero(t.Elem())); item.Kind() == reflect.Struct {
				path, k.value = path+"[]", item
			}
		}
		if k.see != "" {
			fmt.Fprintf(&nested, "\n`%s`: %s See [`%[1]s`](#%[1]s) of `parley %[3]s`.\n", path, doc, k.see)
			continue
		}
		if k.value.Kind() == reflect.Struct {
			fmt.Fprintf(&nested, "\n### `%s`\n\n%s\n", path, doc)
			errs = append(errs, writeSection(&nested, path+".", k.value))
			continue
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", path, typeName(k.value.Type()), formatDefault(k.value), doc)
	}
	b.WriteString(nested.String())
	return errors.Join(errs...)
}

type key struct {
	name, doc string
	see       string // the role under which the keys of this section are listed
	value     reflect.Value
}

// keys returns the YAML keys of struct v, including those of inlined structs.
func keys(v reflect.Value) (out []key) {
	for f, value := range v.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if name == "" { // the YAML decoder also accepts untagged fields
			name = strings.ToLower(f.Name)
		}
		switch {
		case options == "inline":
			out = append(out, keys(indirect(value))...)
		case f.IsExported() && name != "-":
			out = append(out, key{name, strings.TrimSpace(f.Tag.Get("doc")), f.Tag.Get("see"), indirect(value)})
		}
	}
	return out
}

// indirect is like reflect.Indirect, but returns the element type's zero value for a nil pointer.
func indirect(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return reflect.Zero(v.Type().Elem())
	}
	return reflect.Indirect(v)
}

func typeName(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return "duration"
	case t.Kind() == reflect.Slice:
		return "list of " + typeName(t.Elem()) + "s"
	default:
		return t.Kind().String()
	}
}

// formatDefault returns v as a Markdown code span, or "" for an empty string, list or map.
func formatDefault(v reflect.Value) string {
	if k := v.Kind(); (k == reflect.String || k == reflect.Slice || k == reflect.Map) && v.Len() == 0 {
		return ""
	}
	if list, ok := reflect.TypeAssert[[]string](v); ok {
		return "`[" + strings.Join(list, ", ") + "]`"
	}
	return fmt.Sprintf("`%v`", v.Interface())
}
