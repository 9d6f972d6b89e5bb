package shared

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
)

// The keys of the settings in the store. The control plane knows them too.
const (
	settingsPrefix = "settings/"
	valuesKey      = settingsPrefix + "values"
	filesKey       = settingsPrefix + "files"
)

// Settings holds the shared settings that differ from their defaults.
type Settings struct {
	Values map[string][]byte `json:"values"` // in JSON, by dotted key, such as backup.s3.region
	// Files holds the content of the files that the values name, by key. A file in a directory has the
	// key, a slash and its name.
	Files   map[string][]byte `json:"files"`
	Version uint64            `json:"version,omitempty"` // in the store
}

// Equal reports whether both have the same values and files.
func (s Settings) Equal(o Settings) bool {
	return s.SameValues(o) && maps.EqualFunc(s.Files, o.Files, bytes.Equal)
}

// SameValues is like Equal, but ignores the files.
func (s Settings) SameValues(o Settings) bool { return maps.EqualFunc(s.Values, o.Values, bytes.Equal) }

// Agrees reports whether both have the same value for a key, or for the key of a file.
func (s Settings) Agrees(o Settings, key string) bool {
	key, _, _ = strings.Cut(key, "/")
	return bytes.Equal(s.Values[key], o.Values[key])
}

// Conflicts returns the keys that s sets and for which o has another value.
func (s Settings) Conflicts(o Settings) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.Values)), func(key string) bool { return s.Agrees(o, key) })
}

// Merge returns s with the edits that an operator has made in one machine's configuration, from before
// to after. A setting that was deleted there is kept if another machine has changed it since.
func (s Settings) Merge(before, after Settings) Settings {
	out := Settings{Values: merge(s.Values, before.Values, after.Values), Version: s.Version}
	own := func(files map[string][]byte) map[string][]byte { // those that the result names
		files = maps.Clone(files)
		maps.DeleteFunc(files, func(key string, _ []byte) bool { return !after.Agrees(out, key) })
		return files
	}
	edited := own(before.Files)
	maps.DeleteFunc(edited, func(key string, _ []byte) bool { return !before.Agrees(after, key) }) // a new name brings its content
	out.Files = maps.Clone(s.Files)
	maps.DeleteFunc(out.Files, func(key string, _ []byte) bool { return !s.Agrees(out, key) })
	out.Files = merge(out.Files, edited, own(after.Files))
	return out
}

func merge(current, before, after map[string][]byte) map[string][]byte {
	out := map[string][]byte{}
	maps.Copy(out, current)
	for key, old := range before {
		if _, kept := after[key]; !kept && bytes.Equal(current[key], old) {
			delete(out, key)
		}
	}
	for key, value := range after {
		if old, had := before[key]; !had || !bytes.Equal(old, value) {
			out[key] = value
		}
	}
	return out
}

// Fields returns the settings of the struct that config points to, by dotted YAML key.
func Fields(config any) map[string]reflect.Value {
	out := map[string]reflect.Value{}
	var walk func(prefix string, v reflect.Value)
	walk = func(prefix string, v reflect.Value) {
		for i := range v.NumField() {
			switch key, options, _ := strings.Cut(v.Type().Field(i).Tag.Get("yaml"), ","); {
			case options == "inline":
				walk(prefix, v.Field(i))
			case key == "" || key == "-":
			case v.Field(i).Kind() == reflect.Struct:
				walk(prefix+key+".", v.Field(i))
			default:
				out[prefix+key] = v.Field(i)
			}
		}
	}
	walk("", reflect.ValueOf(config).Elem())
	return out
}

// DecodeSettings returns the settings among the values of the store.
func DecodeSettings(values []*machinev1.SharedValue) (s Settings, err error) {
	for _, v := range values {
		switch s.Version = max(s.Version, v.GetVersion()); v.GetKey() {
		case valuesKey:
			err = errors.Join(err, json.Unmarshal(v.GetValue(), &s.Values))
		case filesKey:
			err = errors.Join(err, json.Unmarshal(v.GetValue(), &s.Files))
		}
	}
	if err != nil {
		return s, problem.Wrap(err, problem.Internal, "cannot decode the cluster's settings: %v", err)
	}
	return s, nil
}

// Settings returns the cluster's settings.
func (s Store) Settings(ctx context.Context) (Settings, error) {
	values, err := s.List(ctx, settingsPrefix)
	if err != nil {
		return Settings{}, err
	}
	return DecodeSettings(values)
}

// PutSettings replaces the cluster's settings if they still have next.Version, and returns their new
// version.
func (s Store) PutSettings(ctx context.Context, next Settings) (uint64, error) {
	values, _ := json.Marshal(next.Values) // cannot fail for this type
	files, _ := json.Marshal(next.Files)
	return s.Change(ctx, &machinev1.SharedChange{Key: valuesKey, Value: values, ExpectedVersion: &next.Version}, &machinev1.SharedChange{Key: filesKey, Value: files})
}
