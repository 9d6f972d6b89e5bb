// Package revs converts the revs and urevs in wire types between the stored form and the form that
// clients see; see topology.Timeline. It finds them by their Go type, so a new field of type
// topology.Rev or topology.URev needs no change here.
package revs

import (
	"reflect"
	"strings"

	"parley/internal/topology"
)

// Paths is the set of JSON paths at which values of some types have revs. Arrays and pointers are not
// part of a path. A nil *Paths is empty.
type Paths struct {
	isRev  bool
	fields map[string]*Paths
	values *Paths // of a map
}

// PathsOf returns the union of the paths of the given types.
func PathsOf(types ...reflect.Type) *Paths {
	var p *Paths
	for _, t := range types {
		p = p.with(t, map[reflect.Type]bool{})
	}
	return p
}

func isRev(t reflect.Type) bool {
	return t == reflect.TypeFor[topology.Rev]() || t == reflect.TypeFor[topology.URev]()
}

// with adds the paths of t to p, which it allocates if necessary. It does not follow a type into
// itself, so it would miss the nested revs of a recursive type.
func (p *Paths) with(t reflect.Type, enclosing map[reflect.Type]bool) *Paths {
	if enclosing[t] {
		return p
	}
	enclosing[t] = true
	defer delete(enclosing, t)
	q := p
	if q == nil {
		q = &Paths{fields: map[string]*Paths{}}
	}
	switch kind := t.Kind(); {
	case isRev(t):
		q.isRev = true
	case kind == reflect.Pointer, kind == reflect.Slice, kind == reflect.Array:
		return p.with(t.Elem(), enclosing)
	case kind == reflect.Map:
		q.values = q.values.with(t.Elem(), enclosing)
	case kind == reflect.Struct:
		q.addFields(t, enclosing)
	}
	if !q.isRev && q.values == nil && len(q.fields) == 0 {
		return nil
	}
	return q
}

func (p *Paths) addFields(t reflect.Type, enclosing map[reflect.Type]bool) {
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" && f.Anonymous {
			p.with(f.Type, enclosing)
			continue
		}
		if name == "" {
			name = f.Name
		}
		if found := p.fields[name].with(f.Type, enclosing); found != nil {
			p.fields[name] = found
		}
	}
}

// ToStored converts the revs in the value that ptr points to, in place. It leaves 0, which means
// "none" in a request, and does not look into maps. If another timeline issued a rev, it stops and
// returns false with the JSON or query name of that field.
func ToStored(ptr any, t topology.Timeline) (field string, ok bool) {
	return toStored(reflect.ValueOf(ptr), "", t)
}

func toStored(v reflect.Value, name string, t topology.Timeline) (field string, ok bool) {
	switch kind := v.Kind(); {
	case isRev(v.Type()) && v.Uint() != 0:
		stored, ok := t.Stored(topology.Rev(v.Uint()))
		if !ok {
			return name, false
		}
		v.SetUint(uint64(stored))
	case kind == reflect.Pointer && !v.IsNil():
		return toStored(v.Elem(), name, t)
	case kind == reflect.Slice && PathsOf(v.Type()) != nil:
		for i := range v.Len() {
			if field, ok := toStored(v.Index(i), name, t); !ok {
				return field, false
			}
		}
	case kind == reflect.Struct:
		for f, value := range v.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json")+f.Tag.Get("query"), ",")
			if field, ok := toStored(value, name, t); !ok {
				return field, false
			}
		}
	}
	return "", true
}
