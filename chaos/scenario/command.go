package scenario

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
)

// Command is a program and its arguments. No shell interprets it.
type Command []string

// Placeholders returns the names that a fault's commands may use in braces.
func Placeholders() []string { return []string{"name", "role", "cell", "region"} }

var (
	placeholderPattern = regexp.MustCompile(`\{([a-z_]+)\}`)
	// wordPattern matches text without spaces, quotes or shell operators.
	wordPattern = regexp.MustCompile(`^[\p{L}\p{N}_.,:/@=+%{}-]*$`)
	// valuePattern matches names that no program, not even a remote shell, takes for an option or for code.
	valuePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)
)

// UnmarshalYAML implements yaml.NodeUnmarshaler. It keeps each argument as it is written, so that 0755 and
// an unquoted {name} stay text.
func (c *Command) UnmarshalYAML(node ast.Node) error {
	list, ok := node.(*ast.SequenceNode)
	if !ok {
		return errorAt(node, "a command must be a list of arguments, such as [systemctl, stop, parley-edge]")
	}
	*c = make(Command, len(list.Values))
	for i, v := range list.Values {
		switch v := v.(type) {
		case *ast.LiteralNode:
			(*c)[i] = v.Value.Value
		case *ast.MappingNode:
			if !v.IsFlowStyle || len(v.Values) != 1 || v.Values[0].Value.Type() != ast.NullType {
				return errorAt(v, "an argument must be text; put it in quotes")
			}
			(*c)[i] = "{" + v.Values[0].Key.GetToken().Value + "}"
		case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.NullNode, *ast.InfinityNode, *ast.NanNode:
			(*c)[i] = v.GetToken().Value
		default:
			return errorAt(v, "an argument must be text; put it in quotes")
		}
	}
	return nil
}

func errorAt(node ast.Node, message string) error {
	return &yaml.SyntaxError{Message: message, Token: node.GetToken()}
}

// checkArgument returns the problem with argument i, or "". hasTarget reports whether placeholders have values.
func (c Command) checkArgument(i int, hasTarget bool) string {
	if strings.ContainsRune(c[i], 0) {
		return "an argument must not contain a NUL character"
	}
	if i == 0 && strings.TrimSpace(c[0]) == "" {
		return "the program's name is empty"
	}
	for _, m := range placeholderPattern.FindAllStringSubmatch(c[i], -1) {
		known, word := slices.Contains(Placeholders(), m[1]), wordPattern.MatchString(c[i])
		switch {
		case !known && !word: // part of a script
		case !known:
			return fmt.Sprintf("unknown placeholder %s; use {%s}", m[0], strings.Join(Placeholders(), "}, {"))
		case !hasTarget:
			return m[0] + " needs a fault with a target"
		case i == 0:
			return "the program's name must not contain a placeholder"
		case !word:
			return fmt.Sprintf(`%[1]s must not be part of a shell line; pass it as an argument: [sh, -c, 'echo "$1"', sh, "%[1]s"]`, m[0])
		}
	}
	return ""
}

// Expand replaces the placeholders. It fails if a value is empty or is not a plain name.
func (c Command) Expand(values map[string]string) (out Command, err error) {
	for _, arg := range c {
		out = append(out, placeholderPattern.ReplaceAllStringFunc(arg, func(found string) string {
			v, known := values[strings.Trim(found, "{}")]
			switch {
			case !known:
				return found
			case v == "":
				err = fmt.Errorf("the target has no value for %s", found)
			case !valuePattern.MatchString(v):
				err = fmt.Errorf("the value %q of %s is not safe to pass to a command", v, found)
			}
			return v
		}))
	}
	return out, err
}

// String formats the command so that it can be pasted into a shell.
func (c Command) String() string {
	words := slices.Clone(c)
	for i, w := range words {
		if w == "" || !wordPattern.MatchString(w) || strings.ContainsAny(w, "{}") {
			words[i] = "'" + strings.ReplaceAll(w, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}

// UnmarshalYAML implements yaml.NodeUnmarshaler.
func (c *Count) UnmarshalYAML(node ast.Node) error {
	text := node.GetToken().Value
	n, err := strconv.Atoi(text)
	switch {
	case text == "all":
		*c = All
	case err != nil || n < 1:
		return errorAt(node, "count must be all or a positive number")
	default:
		*c = Count(n)
	}
	return nil
}

// MarshalYAML implements yaml.InterfaceMarshaler.
func (c Count) MarshalYAML() (any, error) {
	if c == All {
		return "all", nil
	}
	return int(c), nil
}
