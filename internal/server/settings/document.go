package settings

import (
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// parseDocument returns the first document that has content, or nil.
//
//nolint:ireturn // the YAML library's nodes are interfaces
func parseDocument(text []byte) (ast.Node, error) {
	tokens, err := Tokenize(string(text))
	if err != nil {
		return nil, err
	}
	file, err := parser.Parse(tokens, 0)
	if err != nil {
		return nil, err
	}
	for _, doc := range file.Docs {
		if doc.Body != nil && doc.Body.Type() != ast.DirectiveType {
			return doc.Body, checkAliases(doc.Body)
		}
	}
	return nil, nil
}

// normalize rewrites the values that a flag accepts but the YAML library does not: a duration in days,
// and a list without brackets. t is the type that n is decoded into.
//
//nolint:ireturn // the YAML library's nodes are interfaces
func normalize(n ast.Node, t reflect.Type) (_ ast.Node, err error) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch n := n.(type) {
	case *ast.AnchorNode:
		n.Value, err = normalize(n.Value, t)
	case *ast.MappingNode:
		for _, entry := range n.Values {
			if value := typeOfKey(t, entry.Key.GetToken().Value); value != nil && err == nil {
				entry.Value, err = normalize(entry.Value, value)
			}
		}
	case *ast.SequenceNode:
		for i := 0; t.Kind() == reflect.Slice && i < len(n.Values) && err == nil; i++ {
			n.Values[i], err = normalize(n.Values[i], t.Elem())
		}
	case *ast.StringNode:
		return normalizeString(n, t)
	}
	return n, err
}

//nolint:ireturn // the YAML library's nodes are interfaces
func normalizeString(n *ast.StringNode, t reflect.Type) (ast.Node, error) {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		d, err := parseDuration(n.Value)
		if err != nil {
			return n, &yaml.TypeError{DstType: t, SrcType: reflect.TypeFor[string](), Token: n.Token}
		}
		n.Value = d.String()
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.String && n.Value != "":
		list := ast.Sequence(n.Token, true)
		for _, item := range splitList(n.Value) {
			list.Values = append(list.Values, ast.String(token.String(item, item, n.Token.Position)))
		}
		return list, nil
	}
	return n, nil
}

// typeOfKey returns the type of a setting in a section of type t, or nil if there is no such setting.
func typeOfKey(t reflect.Type, key string) reflect.Type {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if options == "inline" {
			if found := typeOfKey(f.Type, key); found != nil {
				return found
			}
		} else if name == key {
			return f.Type
		}
	}
	return nil
}

func splitList(s string) []string {
	items := strings.Split(s, ",")
	for i, item := range items {
		items[i] = strings.TrimSpace(item)
	}
	return items
}

// parseDuration is like time.ParseDuration, and also accepts leading days of 24 hours, as in 30d or 1d12h.
func parseDuration(s string) (time.Duration, error) {
	number, rest, found := strings.Cut(s, "d")
	days, err := strconv.ParseFloat(number, 64)
	if !found || err != nil || !(days >= 0 && days <= math.MaxInt32) {
		return time.ParseDuration(s)
	}
	return time.ParseDuration(strconv.FormatFloat(days*24, 'f', -1, 64) + "h" + rest)
}
