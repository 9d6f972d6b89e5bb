package jsontext

import (
	"bytes"
	"cmp"
	"strconv"
	"strings"

	"parley/internal/problem"
)

const (
	// defaultItemsMax limits an array or an object that has no limit of its own.
	defaultItemsMax = 10_000
	// DepthMax limits the nesting of arrays and objects.
	DepthMax = 100
	// nameBytesMax is the length up to which the name of a member is kept.
	nameBytesMax = 64
)

// Count returns an error of kind Invalid if text has more than valuesMax values or is nested too deeply.
// Call it before decoding outside input, because a value of two bytes can take hundreds in memory. field
// is as in Counter.
func Count(field string, text []byte, valuesMax int) error {
	if len(text) <= valuesMax && bytes.Count(text, []byte("["))+bytes.Count(text, []byte("{")) <= DepthMax {
		return nil
	}
	_, err := (&Counter{Field: field, TotalMax: valuesMax, itemsMax: valuesMax + 1}).Write(text)
	return err
}

// Limits holds the maximum length of a JSON array or object, and of those in it. A nil *Limits and a
// zero Items select the default of 10,000.
type Limits struct {
	Items    int
	Elements *Limits            // of an array
	Members  map[string]*Limits // of an object
}

// Counter is a writer that fails as soon as the JSON text written to it has too many items. It decodes
// nothing, so a parser can refuse such input before it allocates and validates each item. Malformed JSON
// is left to that parser.
type Counter struct {
	Field    string // names the text in errors; empty for a request body
	Limits   *Limits
	TotalMax int // the most items in all arrays and objects together

	itemsMax          int // replaces defaultItemsMax
	open              []container
	total             int
	inString, escaped bool
	lastString        []byte
}

// container is an array or an object that has not been closed yet.
type container struct {
	limits  *Limits
	name    string // if its parent is an object
	isArray bool
	commas  int
}

// Write implements io.Writer. Its errors have kind Invalid.
func (c *Counter) Write(p []byte) (n int, err error) {
	for i, b := range p {
		switch {
		case c.inString:
			c.continueString(b)
		case b == '"':
			c.inString, c.lastString = true, c.lastString[:0]
		case b == '[', b == '{':
			err = c.push(b == '[')
		case len(c.open) == 0:
		case b == ']', b == '}':
			c.open = c.open[:len(c.open)-1]
		case b == ',':
			c.open[len(c.open)-1].commas++
			err = c.countItem()
		}
		if err != nil {
			return i, err
		}
	}
	return len(p), nil
}

func (c *Counter) continueString(b byte) {
	c.inString = c.escaped || b != '"'
	c.escaped = !c.escaped && b == '\\'
	if c.inString && len(c.lastString) < nameBytesMax {
		c.lastString = append(c.lastString, b)
	}
}

func (c *Counter) push(isArray bool) error {
	if len(c.open) == DepthMax {
		return invalid(c.Field, "is nested too deeply")
	}
	next := container{limits: c.Limits, isArray: isArray}
	if len(c.open) > 0 {
		parent := &c.open[len(c.open)-1]
		if !parent.isArray {
			next.name = string(c.lastString)
		}
		next.limits = parent.limitsOf(next.name)
	}
	c.open = append(c.open, next)
	return c.countItem()
}

// limitsOf returns the limits of an element or of the member with the given name.
func (c *container) limitsOf(name string) *Limits {
	switch {
	case c.limits == nil:
		return nil
	case c.isArray:
		return c.limits.Elements
	default:
		return c.limits.Members[name]
	}
}

// countItem counts the item that begins in the innermost container.
func (c *Counter) countItem() error {
	innermost, limit := &c.open[len(c.open)-1], cmp.Or(c.itemsMax, defaultItemsMax)
	if innermost.limits != nil {
		limit = cmp.Or(innermost.limits.Items, limit)
	}
	switch c.total++; {
	case innermost.commas >= limit:
		return invalid(c.path(), "has too many items; the maximum is "+strconv.Itoa(limit))
	case c.total > c.TotalMax:
		return invalid(c.Field, "has more than "+strconv.Itoa(c.TotalMax)+" JSON values; send fewer at a time")
	default:
		return nil
	}
}

// path returns the location of the innermost container, such as messages[2].reactions.
func (c *Counter) path() string {
	var b strings.Builder
	b.WriteString(c.Field)
	for i, parent := range c.open[:len(c.open)-1] {
		if parent.isArray {
			b.WriteString("[" + strconv.Itoa(parent.commas) + "]")
		} else {
			b.WriteString("." + c.open[i+1].name)
		}
	}
	return strings.TrimPrefix(b.String(), ".")
}

func invalid(field, reason string) error {
	return &problem.Error{Kind: problem.Invalid, Field: field, Msg: cmp.Or(field, "the body") + ": " + reason}
}
