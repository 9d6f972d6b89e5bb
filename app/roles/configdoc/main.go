// Command configdoc prints docs/operations/configuration.md, which it generates from the yaml and
// doc tags and the defaults of the role configs. Run it with `make config-docs`.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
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
	cell.Stores.Elasticsearch.Prefix = "" // it depends on the cell
	cell.Stores.Elasticsearch.Replicas = new(1)

	text, err := render([]role{
		newRole("serve", serve.Default()),
		newRole("control", roles.DefaultControl()),
		newRole("cell", cell),
		newRole("edge", roles.DefaultEdge()),
	})
	return intro + text, err
}

type role struct {
	name string
	keys []key
}

func newRole(name string, defaults any) role { return role{name, keys(reflect.ValueOf(defaults))} }

// render returns a table of the keys that several roles share, followed by a section for each role.
func render(all []role) (string, error) {
	var b strings.Builder
	var errs []error
	written := writeShared(&b, all)
	for _, r := range all {
		var own []key
		var shared []string
		for _, k := range r.keys {
			if slices.ContainsFunc(written, k.equal) {
				shared = append(shared, "`"+k.name+"`")
			} else {
				own = append(own, k)
			}
		}
		fmt.Fprintf(&b, "\n## parley %s\n", r.name)
		if len(shared) > 0 {
			fmt.Fprintf(&b, "\n[Shared keys](#shared-keys): %s.\n", strings.Join(shared, ", "))
		}
		errs = append(errs, writeSection(&b, "", own))
	}
	return b.String(), errors.Join(errs...)
}

// writeShared writes a table of the keys that several roles share, and returns those keys.
func writeShared(b *strings.Builder, all []role) (written []key) {
	b.WriteString("\n## Shared keys\n\n| Key | Type | Default | Description | Roles |\n| --- | --- | --- | --- | --- |\n")
	for _, r := range all {
		for _, k := range r.keys {
			if names := sharedBy(all, k); len(names) > 1 && !slices.ContainsFunc(written, k.equal) {
				written = append(written, k)
				fmt.Fprintf(b, "%s %s |\n", k.row(""), strings.Join(names, ", "))
			}
		}
	}
	return written
}

// sharedBy returns the names of the roles that have k. Sections and undocumented keys are never shared.
func sharedBy(all []role, k key) (names []string) {
	if k.doc == "" || k.value.Kind() == reflect.Struct {
		return nil
	}
	for _, r := range all {
		if slices.ContainsFunc(r.keys, k.equal) {
			names = append(names, r.name)
		}
	}
	return names
}

// writeSection writes a table of the keys, followed by a section for each nested struct.
func writeSection(b *strings.Builder, prefix string, list []key) error {
	var errs []error
	var nested strings.Builder
	b.WriteString("\n| Key | Type | Default | Description |\n| --- | --- | --- | --- |\n")
	for _, k := range list {
		path := prefix + k.name
		switch {
		case k.doc == "":
			errs = append(errs, fmt.Errorf("key %s has no doc tag", path))
		case k.see != "":
			fmt.Fprintf(&nested, "\n`%s`: %s See [`%[1]s`](#%[1]s) of `parley %[3]s`.\n", path, k.description(), k.see)
		case k.value.Kind() == reflect.Struct:
			fmt.Fprintf(&nested, "\n### `%s`\n\n%s\n", path, k.description())
			errs = append(errs, writeSection(&nested, path+".", keys(k.value)))
		default:
			b.WriteString(k.row(prefix) + "\n")
		}
	}
	b.WriteString(nested.String())
	return errors.Join(errs...)
}

type key struct {
	name, doc string
	see       string // the role under which the keys of this section are listed
	value     reflect.Value
}

// equal reports whether both keys have the same name, description, type and default.
func (k key) equal(other key) bool {
	return k.name == other.name && k.doc == other.doc && reflect.DeepEqual(k.value.Interface(), other.value.Interface())
}

func (k key) description() string {
	return strings.ToUpper(k.doc[:1]) + strings.ReplaceAll(k.doc[1:], "|", `\|`) + "."
}

func (k key) row(prefix string) string {
	return fmt.Sprintf("| `%s` | %s | %s | %s |", prefix+k.name, typeName(k.value.Type()), formatDefault(k.value), k.description())
}

// keys returns the YAML keys of struct v, including those of inlined structs. A list of structs is
// named NAME[], and has the value of one empty item.
func keys(v reflect.Value) (out []key) {
	for f, value := range v.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if name == "" { // the YAML decoder also accepts untagged fields
			name = strings.ToLower(f.Name)
		}
		value = indirect(value)
		switch {
		case options == "inline":
			out = append(out, keys(value)...)
		case f.IsExported() && name != "-":
			if t := value.Type(); t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
				if item := indirect(reflect.Zero(t.Elem())); item.Kind() == reflect.Struct {
					name, value = name+"[]", item
				}
			}
			out = append(out, key{name, strings.TrimSpace(f.Tag.Get("doc")), f.Tag.Get("see"), value})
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
