package drill

import (
	"reflect"

	"github.com/goccy/go-yaml"
)

// writeConfig writes a role's config file. For an old binary, which rejects unknown keys, it omits
// the settings that have their default value.
func (l *layout) writeConfig(name string, config, defaults any) (string, error) {
	if !l.oldConfigs {
		return l.Write(name, config)
	}
	var trees [2]any
	for i, v := range []any{config, defaults} {
		b, err := yaml.Marshal(v)
		if err == nil {
			err = yaml.Unmarshal(b, &trees[i])
		}
		if err != nil {
			return "", err
		}
	}
	removeDefaults(trees[0], trees[1])
	return l.Write(name, trees[0])
}

// removeDefaults deletes the keys of a YAML tree whose values equal those in defaults. In the
// elements of a list, the defaults are the zero values.
func removeDefaults(tree, defaults any) {
	switch tree := tree.(type) {
	case []any:
		for _, element := range tree {
			removeDefaults(element, nil)
		}
	case map[string]any:
		known, _ := defaults.(map[string]any)
		for key, value := range tree {
			if reflect.DeepEqual(value, known[key]) || known == nil && (value == nil || reflect.ValueOf(value).IsZero()) {
				delete(tree, key)
			} else {
				removeDefaults(value, known[key])
			}
		}
	}
}
