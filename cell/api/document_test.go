package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// schema is the subset of JSON Schema that these tests validate.
type schema struct {
	Ref        string            `json:"$ref"`
	Type       any               `json:"type"` // one type name or a list
	Format     string            `json:"format"`
	Required   []string          `json:"required"`
	Properties map[string]schema `json:"properties"`
	Items      *schema           `json:"items"`
	Enum       []any             `json:"enum"`
	Additional any               `json:"additionalProperties"` // the empty schema allows any property
}

// document is the OpenAPI document.
type document struct {
	Paths map[string]map[string]struct {
		Responses map[string]struct {
			Content map[string]struct {
				Schema schema `json:"schema"`
			} `json:"content"`
		} `json:"responses"`
	} `json:"paths"`
	Components struct {
		Schemas map[string]schema `json:"schemas"`
	} `json:"components"`
}

// conforms validates a response against the OpenAPI document. It skips requests that match no
// documented operation.
func (c *cell) conforms(method, path string, a answered) {
	c.t.Helper()
	path, _, _ = strings.Cut(path, "?")
	for template, methods := range c.doc.Paths {
		op, ok := methods[strings.ToLower(method)]
		if !ok || !matches(template, path) {
			continue
		}
		kind := a.header.Get("Content-Type")
		response, known := op.Responses[strconv.Itoa(a.status)]
		if known && a.status == http.StatusNoContent && len(a.body) == 0 {
			return
		}
		if _, binary := response.Content["*/*"]; binary || known && len(response.Content) == 0 {
			return
		}
		content, ok := response.Content[kind]
		if !ok {
			c.t.Errorf("%s returned %d %s, which is not in the OpenAPI document", a.what, a.status, kind)
			return
		}
		var v any
		c.check(json.Unmarshal(a.body, &v))
		c.checkPage(a, v)
		if wrong := c.doc.wrong(content.Schema, v, "the body"); wrong != "" {
			c.t.Errorf("%s: %s: %.500s", a.what, wrong, a.body)
		}
		return
	}
}

// matches reports whether path matches template.
func matches(template, path string) bool {
	want, got := strings.Split(template, "/"), strings.Split(path, "/")
	return len(want) == len(got) && slices.EqualFunc(want, got, func(w, g string) bool { return w == g || strings.HasPrefix(w, "{") })
}

// wrong describes the first schema violation in v, or returns "" if there is none.
func (d *document) wrong(s schema, v any, at string) string {
	if s.Ref != "" {
		s = d.Components.Schemas[s.Ref[strings.LastIndexByte(s.Ref, '/')+1:]]
	} else if s.Type == nil { // the schema of json.RawMessage allows any value
		return ""
	}
	is := map[string]bool{}
	switch t := s.Type.(type) {
	case string:
		is[t] = true
	case []any:
		for _, name := range t {
			is[fmt.Sprint(name)] = true
		}
	}
	ok := false
	switch v := v.(type) {
	case nil:
		ok = is["null"]
	case bool:
		ok = is["boolean"]
	case float64:
		ok = is["number"] || (is["integer"] && v == float64(int64(v)))
	case string:
		ok = is["string"] && (len(s.Enum) == 0 || slices.Contains(s.Enum, any(v)))
		if _, err := time.Parse("2006-01-02T15:04:05.000000Z", v); (err == nil) != (s.Format == "date-time") {
			return fmt.Sprintf("%s is %q, its format %q", at, v, s.Format)
		}
	case []any:
		for i, item := range v {
			if wrong := d.wrong(*s.Items, item, fmt.Sprintf("%s[%d]", at, i)); wrong != "" {
				return wrong
			}
		}
		ok = is["array"]
	case map[string]any:
		for _, name := range s.Required {
			if _, there := v[name]; !there {
				return at + " lacks " + name
			}
		}
		for name, value := range v {
			p, known := s.Properties[name]
			if extra, ok := s.Additional.(map[string]any); !known && ok { // a map
				if len(extra) == 0 {
					continue
				}
				encoded, err := json.Marshal(extra)
				known = err == nil && json.Unmarshal(encoded, &p) == nil
			}
			if !known {
				return at + " has " + name
			}
			if wrong := d.wrong(p, value, at+"."+name); wrong != "" {
				return wrong
			}
		}
		ok = is["object"]
	}
	if !ok {
		return fmt.Sprintf("%s is %.100v, not %v", at, v, s.Type)
	}
	return ""
}
