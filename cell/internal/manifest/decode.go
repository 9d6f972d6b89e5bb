package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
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
	if err != nil {
		return nil, problem.Field("manifest", "is not text; use the JSON or YAML from the app's App Manifest page")
	}
	// Editors and web pages introduce indentation with tabs and no-break spaces, which YAML forbids.
	spaces := strings.NewReplacer("\t", "  ", "\u00a0", " ")
	data = regexp.MustCompile(`(?m)^[ \t\x{a0}]+`).ReplaceAllFunc(data, func(indent []byte) []byte { return []byte(spaces.Replace(string(indent))) })
	switch trimmed := bytes.TrimSpace(data); {
	case len(trimmed) == 0:
		return nil, problem.Field("manifest", "is empty; use the JSON or YAML from the app's App Manifest page")
	case bytes.HasPrefix(trimmed, []byte("```")):
		return nil, problem.Field("manifest", "is a Markdown code block; remove the lines with ```")
	case trimmed[0] == '/':
		return nil, problem.Field("manifest", "starts with a comment, which JSON does not allow; remove it")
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
func decodeYAML(data []byte) (first any, err error) {
	for documents := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var v any
		switch err := documents.Decode(&v); {
		case errors.Is(err, io.EOF):
			return first, nil
		case err != nil:
			return nil, yamlError(err)
		case first == nil:
			first = v
		case v != nil:
			return nil, problem.Field("manifest", "has several YAML documents; keep only the app's")
		}
	}
}

func yamlError(err error) error {
	cause := strings.TrimPrefix(err.Error(), "yaml: ")
	if list, ok := errors.AsType[*yaml.TypeError](err); ok && len(list.Errors) > 0 {
		cause = list.Errors[0]
	}
	if strings.HasPrefix(cause, "invalid map key") {
		cause = "replace the placeholders in {{ }}, or put them in quotes"
	}
	return problem.Field("manifest", "is not valid YAML: %.200s", cause)
}
