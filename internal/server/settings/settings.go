// Package settings loads a role's config. Flags override the environment, which overrides the file,
// which overrides the defaults. Each setting is declared once, as a struct field: its yaml tag
// defines the file key, the variable PARLEY_KEY and the flag --key, and its doc tag is the help
// text and the description in docs/operations/configuration.md.
package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/goccy/go-yaml"
	"github.com/spf13/pflag"

	"parley/internal/problem"
	"parley/internal/textfile"
)

// fileBytesMax limits the size of a config file. A cell with eight gateways needs about 2 KB.
const fileBytesMax = 1 << 20

// field is a setting that a flag or environment variable can set: a string, number, boolean,
// duration or string list. Nested settings can be set only in the file.
type field struct {
	key, doc string
	value    reflect.Value
}

func (f field) flag() string { return strings.ReplaceAll(f.key, "_", "-") }
func (f field) env() string  { return "PARLEY_" + strings.ToUpper(f.key) }

// fields returns the settings of the struct that into points to, including those of inlined
// structs.
func fields(into any) []field {
	var out []field
	var walk func(v reflect.Value)
	walk = func(v reflect.Value) {
		for i := range v.NumField() {
			t := v.Type().Field(i)
			key, options, _ := strings.Cut(t.Tag.Get("yaml"), ",")
			switch {
			case options == "inline":
				walk(v.Field(i))
			case key != "" && key != "-" && isFlagType(t.Type):
				out = append(out, field{key, t.Tag.Get("doc"), v.Field(i)})
			}
		}
	}
	walk(reflect.ValueOf(into).Elem())
	return out
}

func isFlagType(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.String, reflect.Bool, reflect.Int, reflect.Int64, reflect.Uint64:
		return true
	case reflect.Slice:
		return t.Elem().Kind() == reflect.String
	default:
		return false
	}
}

// AddFlags adds a flag for each setting. The help shows the current value in into as the default.
func AddFlags(fs *pflag.FlagSet, into any) {
	for _, f := range fields(into) {
		usage := f.doc
		if f.value.Kind() == reflect.Slice {
			usage += "; comma-separated"
		}
		usage += " ($" + f.env() + ")"
		if now := formatDefault(f.value); now != "" && now != "false" && now != "0" {
			usage += "; default " + now
		}
		fs.String(f.flag(), "", usage)
		if f.value.Kind() == reflect.Bool {
			fs.Lookup(f.flag()).NoOptDefVal = "true"
		}
	}
}

// Given reports whether any setting of into is set in the environment.
func Given(into any, env func(string) string) bool {
	return slices.ContainsFunc(fields(into), func(f field) bool { return env(f.env()) != "" })
}

// Load loads a config into the struct that into points to, which holds the defaults. file may be
// empty.
func Load(file string, into any, flags *pflag.FlagSet, env func(string) string) error {
	if file != "" {
		if err := loadFile(file, into); err != nil {
			return err
		}
		if expand, _ := flags.GetBool(expandFlag); expand { // false if the command lacks the flag
			if err := expandStrings(reflect.ValueOf(into), env); err != nil {
				return err
			}
		}
	}
	var errs []error
	for _, f := range fields(into) {
		if v := env(f.env()); v != "" {
			errs = append(errs, f.set("$"+f.env(), v))
		}
		if flag := flags.Lookup(f.flag()); flag != nil && flag.Changed {
			errs = append(errs, f.set("--"+f.flag(), flag.Value.String()))
		}
	}
	return errors.Join(errs...)
}

func loadFile(file string, into any) error {
	text, err := readFile(file)
	if err != nil {
		return err
	}
	if err := decode(text, into); err != nil {
		return problem.Wrap(err, problem.Invalid, "%s: %s%s", file, InvisibleCharacterHint(string(text)), formatYAMLError(err))
	}
	return nil
}

// Parse is like Load for the text of a file, which field names in errors. They quote no line of the text,
// because it may hold secrets.
func Parse(field, text string, into any) error {
	return fieldError(field, text, decode([]byte(text), into))
}

// Unmarshal is like Parse for text that is not a complete config struct: it ignores unknown keys, and into may be a map.
// Use it in place of yaml.Unmarshal, which has no memory limit.
func Unmarshal(field, text string, into any) error {
	root, err := parseDocument([]byte(text))
	if err == nil && root != nil {
		err = yaml.NodeToValue(root, into)
	}
	return fieldError(field, text, err)
}

// fieldError explains a YAML error in text without quoting a line. It returns nil if err is nil.
func fieldError(field, text string, err error) error {
	if err == nil {
		return nil
	}
	at, cause := ExplainYAMLError(err)
	if at != nil {
		cause = fmt.Sprintf("line %d, column %d: %s", at.Position.Line, at.Position.Column, cause)
	} else {
		cause, _, _ = strings.Cut(cause, "\n")
	}
	return problem.Field(field, "%s%s", InvisibleCharacterHint(text), cause)
}

func decode(text []byte, into any) error {
	root, err := parseDocument(text)
	if err != nil || root == nil {
		return err
	}
	if root, err = normalize(root, reflect.TypeOf(into)); err != nil {
		return err
	}
	return yaml.NodeToValue(root, into, yaml.Strict())
}

func readFile(file string) ([]byte, error) {
	info, err := os.Stat(file)
	if err == nil && info.Size() > fileBytesMax {
		return nil, problem.Field("config", "%s has %d bytes; the limit for a config file is %d", file, info.Size(), fileBytesMax)
	}
	text, err := textfile.Read(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, problem.Field("config", "file %s does not exist", file)
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "config: cannot read %s: %v", file, errors.Unwrap(err))
	}
	return text, nil
}

// InvisibleCharacterHint names the first character outside comments that looks like a space, or like
// nothing, but that YAML treats as text. Such characters are often copied from web pages.
func InvisibleCharacterHint(text string) string {
	for n, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		for column, r := range []rune(line) {
			if r != ' ' && unicode.In(r, unicode.Z, unicode.Cf) {
				name := "an invisible character"
				if r == '\u00a0' || r == '\u202f' {
					name = "a no-break space"
				}
				return fmt.Sprintf("line %d, column %d has %s (%U); delete it or type a plain space. ", n+1, column+1, name, r)
			}
		}
	}
	return ""
}

func (f field) set(from, v string) error {
	wrong := func(want string) error { return problem.Field(from, "%q is not %s", v, want) }
	switch {
	case f.value.Type() == reflect.TypeFor[time.Duration]():
		d, err := parseDuration(v)
		if err != nil {
			return wrong(describeType(f.value.Type()))
		}
		f.value.SetInt(int64(d))
	case f.value.Kind() == reflect.String:
		f.value.SetString(v)
	case f.value.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(v)
		if err != nil {
			return wrong("true or false")
		}
		f.value.SetBool(b)
	case f.value.Kind() == reflect.Uint64:
		n, err := strconv.ParseUint(v, 10, 64)
		if err != nil {
			return wrong("a number")
		}
		f.value.SetUint(n)
	case f.value.Kind() == reflect.Slice:
		list := reflect.MakeSlice(f.value.Type(), 0, 0)
		for _, s := range splitList(v) {
			list = reflect.Append(list, reflect.ValueOf(s).Convert(f.value.Type().Elem()))
		}
		f.value.Set(list)
	default:
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil {
			return wrong("a number")
		}
		f.value.SetInt(n)
	}
	return nil
}

func formatDefault(v reflect.Value) string {
	if v.Kind() == reflect.Slice {
		return ""
	}
	return fmt.Sprint(v.Interface())
}
