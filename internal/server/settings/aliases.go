package settings

import (
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// expandedNodesMax limits a document after its aliases have been expanded. Nested aliases grow it exponentially.
const expandedNodesMax = 10 * tokensMax

// checkAliases refuses a document whose aliases expand to too many values, or to an infinite number.
func checkAliases(root ast.Node) error {
	c := nodeCounter{anchors: map[string]int{}}
	ast.Walk(&c, root)
	return c.err
}

// nodeCounter counts the nodes of a syntax tree as if its aliases were expanded.
type nodeCounter struct {
	nodes   int
	anchors map[string]int // the number of nodes in each anchor's value
	err     error
}

// Visit implements ast.Visitor.
//
//nolint:ireturn // the YAML library's signature
func (c *nodeCounter) Visit(node ast.Node) ast.Visitor {
	if c.err != nil {
		return nil
	}
	c.nodes++
	switch n := node.(type) {
	case *ast.AnchorNode:
		name, before := n.Name.GetToken().Value, c.nodes
		c.anchors[name] = expandedNodesMax // an alias inside its own anchor has no finite expansion
		ast.Walk(c, n.Value)
		c.anchors[name] = c.nodes - before
		return nil
	case *ast.AliasNode:
		if c.nodes += c.anchors[n.Value.GetToken().Value]; c.nodes > expandedNodesMax {
			message := fmt.Sprintf("the aliases expand to more than %d values", expandedNodesMax)
			c.err = &yaml.SyntaxError{Message: message, Token: token.String("...", "...", n.GetToken().Position)}
		}
		return nil
	}
	return c
}
