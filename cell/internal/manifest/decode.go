package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"parley/internal/problem"
	"parley/internal/textfile"
	"parley/internal/wire/chat"
)

// decode returns the value of a JSON or YAML document.
func decode(text string) (any, error) {
	if len(text) > chat.ManifestBytesMax {
		return nil, problem.Field("manifest", "has more than %d KiB", chat.ManifestBytesMax>>10)
	}
	data, err := textfile.Decode([]byte(text))
	switch trimmed := bytes.TrimSpace(data); {
	case err != nil:
		return nil, problem.Field("manifest", "is not text; use the JSON or YAML from the app's App Manifest page")
	case len(trimmed) == 0:
		return nil, problem.Field("manifest", "is empty; use the JSON or YAML from the app's App Manifest page")
	case trimmed[0] == '{':
		return decodeJSON(data)
	default:
		return decodeYAML(data)
	}
}

func decodeJSON(data []byte) (v any, err error) {
	err = json.Unmarshal(data, &v)
	if err == nil {
		return v, nil
	}
	line := 1
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		line += bytes.Count(bytes.TrimRight(data[:min(syntax.Offset, int64(len(data)))], "\n"), []byte("\n"))
	}
	return nil, problem.Field("manifest", "is not valid JSON: line %d: %.200s", line, err)
}

// decodeYAML uses a library that limits nesting and the expansion of aliases, because the cell runs it.
func decodeYAML(data []byte) (v any, err error) {
	if err = yaml.Unmarshal(data, &v); err != nil {
		// YAML forbids indentation with tabs or no-break spaces, which editors and web pages introduce.
		spaces := strings.NewReplacer("\t", "  ", "\u00a0", " ")
		v = nil
		err = yaml.Unmarshal(regexp.MustCompile(`(?m)^[ \t\x{a0}]+`).ReplaceAllFunc(data, func(indent []byte) []byte {
			return []byte(spaces.Replace(string(indent)))
		}), &v)
	}
	if err == nil {
		return v, nil
	}
	cause := strings.TrimPrefix(err.Error(), "yaml: ")
	if list, ok := errors.AsType[*yaml.TypeError](err); ok && len(list.Errors) > 0 {
		cause = list.Errors[0]
	}
	if strings.HasPrefix(cause, "invalid map key") {
		cause = "replace the placeholders in {{ }}, or put them in quotes"
	}
	return nil, problem.Field("manifest", "is not valid YAML: %.200s", cause)
}
