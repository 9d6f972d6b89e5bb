//go:build e2e

package compat_test

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"iter"
	"slices"
	"strings"
)

const (
	mergedPath = "api"
	// exportedPrefix makes a qualified name an exported name of the merged package.
	exportedPrefix = "API:"
)

// merge copies the API of the importable packages into one package, in which each name is qualified by its import path.
//
// apidiff compares one package at a time, and compares the types of other packages only by name. It would therefore miss
// a field that is removed from an internal type, and report a type that has moved and left an alias. Within one package,
// it handles both correctly.
//
// The copy omits positions, parameter names, unexported fields and the definitions of dependencies' types, which keeps
// the baseline small.
func merge(importable []*types.Package) *types.Package {
	m := &merger{
		importable:   importable,
		merged:       types.NewPackage(mergedPath, mergedPath),
		dependencies: map[string]*types.Package{},
		named:        map[*types.Named]*types.Named{},
		params:       map[*types.TypeParam]*types.TypeParam{},
		queued:       map[*types.Named]bool{},
	}
	for _, p := range importable {
		// This constant makes apidiff report a removed or renamed package, even if the package exports nothing.
		name := exportedPrefix + "package " + p.Path()
		m.merged.Scope().Insert(types.NewConst(token.NoPos, m.merged, name, types.Typ[types.UntypedString], constant.MakeString(p.Name())))
		for _, name := range p.Scope().Names() {
			if token.IsExported(name) {
				m.merged.Scope().Insert(m.copyObject(p.Scope().Lookup(name)))
			}
		}
	}
	for len(m.queue) > 0 {
		next := m.queue[0]
		m.queue = m.queue[1:]
		m.define(next)
	}
	return m.merged
}

// merger holds the state of merge. Its maps of types lead from the original to the copy.
type merger struct {
	importable   []*types.Package
	merged       *types.Package
	dependencies map[string]*types.Package // by path
	named        map[*types.Named]*types.Named
	params       map[*types.TypeParam]*types.TypeParam
	queue        []*types.Named // the original types whose definitions must still be copied
	queued       map[*types.Named]bool
}

func (m *merger) qualifiedName(obj types.Object) string {
	name := obj.Pkg().Path() + "." + obj.Name()
	if obj.Exported() && slices.Contains(m.importable, obj.Pkg()) {
		return exportedPrefix + name
	}
	return name
}

func (m *merger) copyObject(obj types.Object) types.Object {
	name := m.qualifiedName(obj)
	switch obj := obj.(type) {
	case *types.Const:
		return types.NewConst(token.NoPos, m.merged, name, m.copyType(obj.Type()), obj.Val())
	case *types.Var:
		return types.NewVar(token.NoPos, m.merged, name, m.copyType(obj.Type()))
	case *types.Func:
		return types.NewFunc(token.NoPos, m.merged, name, m.copySignature(obj.Signature()))
	}
	if alias, ok := obj.Type().(*types.Alias); ok {
		return m.copyAlias(name, alias)
	}
	return m.declare(obj.Type().(*types.Named)).Obj()
}

func (m *merger) copyAlias(name string, alias *types.Alias) types.Object {
	target := types.Unalias(alias)
	// apidiff does not recognize that type A[T any] = B[T] gives B another name.
	if named, ok := target.(*types.Named); ok && alias.TypeParams().Len() > 0 {
		same := func(p *types.TypeParam, arg types.Type) bool { return p == arg }
		if slices.EqualFunc(slices.Collect(alias.TypeParams().TypeParams()), slices.Collect(named.TypeArgs().Types()), same) {
			return types.NewTypeName(token.NoPos, m.merged, name, m.copyType(named.Origin()))
		}
	}
	params := m.copyTypeParams(alias.TypeParams())
	copied := types.NewAlias(types.NewTypeName(token.NoPos, m.merged, name, nil), m.copyType(target))
	copied.SetTypeParams(params)
	return copied.Obj()
}

func (m *merger) copyType(t types.Type) types.Type {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return t
	case *types.Pointer:
		return types.NewPointer(m.copyType(t.Elem()))
	case *types.Slice:
		return types.NewSlice(m.copyType(t.Elem()))
	case *types.Array:
		return types.NewArray(m.copyType(t.Elem()), t.Len())
	case *types.Map:
		return types.NewMap(m.copyType(t.Key()), m.copyType(t.Elem()))
	case *types.Chan:
		return types.NewChan(t.Dir(), m.copyType(t.Elem()))
	case *types.Signature:
		return m.copySignature(t)
	case *types.Struct:
		return m.copyStruct(t)
	case *types.Interface:
		return m.copyInterface(t)
	case *types.TypeParam:
		return m.params[t]
	case *types.Named:
		return m.copyNamed(t)
	default:
		panic(fmt.Sprintf("cannot copy the type %v (%T)", t, t))
	}
}

func (m *merger) copyNamed(t *types.Named) types.Type {
	if t.Obj().Pkg() == nil { // error or comparable
		return t
	}
	origin := m.declare(t.Origin())
	if t.TypeArgs().Len() == 0 {
		return origin
	}
	var args []types.Type
	for arg := range t.TypeArgs().Types() {
		args = append(args, m.copyType(arg))
	}
	instance, err := types.Instantiate(nil, origin, args, false)
	if err != nil {
		panic(err)
	}
	return instance
}

// declare returns the copy of a named type, with a placeholder as its underlying type until define replaces it.
func (m *merger) declare(t *types.Named) *types.Named {
	if copied := m.named[t]; copied != nil {
		return copied
	}
	path := t.Obj().Pkg().Path()
	name := types.NewTypeName(token.NoPos, m.merged, m.qualifiedName(t.Obj()), nil)
	var placeholder types.Type = types.NewStruct(nil, nil)
	switch {
	case path == "parley" || strings.HasPrefix(path, "parley/"):
		m.enqueue(t)
	case t.TypeParams().Len() > 0:
		// apidiff compares type arguments only for types of the merged package. The field tells these types apart.
		field := types.NewField(token.NoPos, m.merged, exportedPrefix+name.Name(), placeholder, false)
		placeholder = types.NewStruct([]*types.Var{field}, nil)
	default:
		if m.dependencies[path] == nil {
			m.dependencies[path] = types.NewPackage(path, t.Obj().Pkg().Name())
		}
		name = types.NewTypeName(token.NoPos, m.dependencies[path], t.Obj().Name(), nil)
	}
	if basic, ok := t.Underlying().(*types.Basic); ok { // a constant needs it
		placeholder = basic
	}
	copied := types.NewNamed(name, placeholder, nil)
	m.named[t] = copied
	copied.SetTypeParams(m.copyTypeParams(t.TypeParams()))
	return copied
}

func (m *merger) enqueue(t *types.Named) {
	if !m.queued[t] && t.Obj().Pkg() != nil {
		m.queued[t] = true
		m.queue = append(m.queue, t)
	}
}

// define copies the underlying type and the methods of a declared type.
func (m *merger) define(t *types.Named) {
	copied := m.named[t]
	copied.SetUnderlying(m.copyType(t.Underlying()))
	for _, method := range sortedByName(t.Methods()) {
		if method.Exported() || copied.Obj().Pkg() == m.merged {
			copied.AddMethod(m.copyMethod(copied.Obj().Pkg(), method, true))
		}
	}
}

func sortedByName(methods iter.Seq[*types.Func]) []*types.Func {
	return slices.SortedFunc(methods, func(a, b *types.Func) int { return strings.Compare(a.Name(), b.Name()) })
}

// copyMethod keeps only the name and the receiver of an unexported method. They determine which types implement an
// interface with that method.
func (m *merger) copyMethod(pkg *types.Package, method *types.Func, withReceiver bool) *types.Func {
	signature := method.Signature()
	receiverParams := m.copyTypeParams(signature.RecvTypeParams())
	var receiver *types.Var
	if withReceiver {
		receiver = types.NewParam(token.NoPos, pkg, "", m.copyType(signature.Recv().Type()))
	}
	if !method.Exported() {
		signature = types.NewSignatureType(nil, nil, nil, nil, nil, false)
	}
	copied := types.NewSignatureType(receiver, receiverParams, nil,
		m.copyTuple(signature.Params()), m.copyTuple(signature.Results()), signature.Variadic())
	return types.NewFunc(token.NoPos, pkg, method.Name(), copied)
}

func (m *merger) copySignature(s *types.Signature) *types.Signature {
	params := m.copyTypeParams(s.TypeParams())
	return types.NewSignatureType(nil, nil, params, m.copyTuple(s.Params()), m.copyTuple(s.Results()), s.Variadic())
}

func (m *merger) copyTuple(t *types.Tuple) *types.Tuple {
	var vars []*types.Var
	for v := range t.Variables() {
		vars = append(vars, types.NewParam(token.NoPos, m.merged, "", m.copyType(v.Type())))
	}
	return types.NewTuple(vars...)
}

func (m *merger) copyTypeParams(list *types.TypeParamList) []*types.TypeParam {
	var copies []*types.TypeParam
	for p := range list.TypeParams() {
		m.params[p] = types.NewTypeParam(types.NewTypeName(token.NoPos, m.merged, p.Obj().Name(), nil), nil)
		copies = append(copies, m.params[p])
	}
	for p := range list.TypeParams() { // a constraint may refer to any parameter of the list
		m.params[p].SetConstraint(m.copyType(p.Constraint()))
	}
	return copies
}

// copyInterface keeps the complete method set, which is all that apidiff compares.
func (m *merger) copyInterface(t *types.Interface) *types.Interface {
	var methods []*types.Func
	for method := range t.Methods() {
		methods = append(methods, m.copyMethod(m.merged, method, false))
	}
	return types.NewInterfaceType(methods, nil)
}

// copyStruct keeps the exported and the embedded fields, and whether the struct is comparable.
func (m *merger) copyStruct(t *types.Struct) *types.Struct {
	var fields []*types.Var
	var tags []string
	for i := range t.NumFields() {
		field := t.Field(i)
		if field.Exported() || field.Embedded() {
			fields = append(fields, types.NewField(token.NoPos, m.merged, field.Name(), m.copyType(field.Type()), field.Embedded()))
			tags = append(tags, t.Tag(i))
		}
		if field.Embedded() {
			m.enqueueEmbedded(field.Type())
		}
	}
	if !types.Comparable(t) {
		fields = append(fields, types.NewField(token.NoPos, m.merged, "_", types.NewSlice(types.Typ[types.Bool]), false))
	}
	return types.NewStruct(fields, tags)
}

// enqueueEmbedded queues an embedded type even if it belongs to a dependency, because its fields and methods are promoted.
func (m *merger) enqueueEmbedded(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Pointer:
		m.enqueueEmbedded(t.Elem())
	case *types.Named:
		m.enqueue(t.Origin())
	}
}
