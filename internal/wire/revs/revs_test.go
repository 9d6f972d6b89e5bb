package revs_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/revs"
)

const timeline topology.Timeline = 3

// fill sets every field of v. Revs get rev, and other numbers 7. Text and raw JSON look like revs.
func fill(v reflect.Value, rev topology.Rev) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[topology.Rev](), t == reflect.TypeFor[topology.URev]():
		v.SetUint(uint64(rev))
	case t == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte(`[{"rev":7,"version":7,"message":{"rev":7}}]`))
	case v.CanUint():
		v.SetUint(7)
	case v.CanInt():
		v.SetInt(7)
	case t.Kind() == reflect.String:
		v.SetString(`\","rev":7,"x":"}]\`)
	case t.Kind() == reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		fill(v.Elem(), rev)
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 2, 2))
		fill(v.Index(0), rev)
		fill(v.Index(1), rev)
	case t.Kind() == reflect.Map:
		value := reflect.New(t.Elem()).Elem()
		fill(value, rev)
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(reflect.ValueOf("rev").Convert(t.Key()), value)
	case t.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, rev)
		}
	}
}

func filled(t reflect.Type, rev topology.Rev) any {
	v := reflect.New(t)
	fill(v.Elem(), rev)
	return v.Interface()
}

func eventTypes() (types []reflect.Type) {
	for _, e := range chat.Events() {
		types = append(types, reflect.TypeOf(e))
	}
	return types
}

// A gateway uses the union of all events' paths, so no event may have another value at one of them.
func TestToWire_ConvertsExactlyTheRevsOfEveryEvent(t *testing.T) {
	types := append(eventTypes(), reflect.TypeFor[chat.ClientFrame]())
	paths := revs.PathsOf(types...)
	for _, event := range types {
		stored := chat.Encode(filled(event, 5))
		before := bytes.Clone(stored)
		if got, want := paths.ToWire(stored, timeline, revs.ZeroIsPosition), chat.Encode(filled(event, timeline.Rev(5))); !bytes.Equal(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", event, got, want)
		}
		if !bytes.Equal(stored, before) {
			t.Errorf("%s: the input was modified", event)
		}
	}
}

// A rev that is declared as a plain integer would not be converted.
func TestEvents_DeclareRevsWithTheirType(t *testing.T) {
	untyped := regexp.MustCompile(`[{,]"(\w+_)?u?rev":7[,}]`)
	for _, event := range eventTypes() {
		doc := strings.ReplaceAll(string(chat.Encode(filled(event, 5))), `[{"rev":7,"version":7,"message":{"rev":7}}]`, "0")
		if field := untyped.FindString(doc); field != "" {
			t.Errorf("%s: %s must be a topology.Rev or URev", event, field)
		}
	}
}

func TestToWire_Zero(t *testing.T) {
	paths, doc := revs.PathsOf(reflect.TypeFor[chat.Hello]()), []byte(`{"urev": 0, "new_field": {"urev": 1}}`)
	if got := string(paths.ToWire(doc, 1, revs.ZeroIsPosition)); got != `{"urev": 549755813888, "new_field": {"urev": 1}}` {
		t.Errorf("as a position: %s", got)
	}
	if got := paths.ToWire(doc, 1, revs.ZeroIsNone); !bytes.Equal(got, doc) {
		t.Errorf("as none: %s", got)
	}
}

func TestToStored(t *testing.T) {
	type input struct {
		AtRev topology.Rev `query:"at_rev"`
		Body  []*chat.EditRequest
	}
	in := input{Body: []*chat.EditRequest{{Version: timeline.Rev(5)}, nil}}
	if _, ok := revs.ToStored(&in, timeline); !ok || in.AtRev != 0 || in.Body[0].Version != 5 {
		t.Errorf("ok=%v, %d and %d; want 0 and 5", ok, in.AtRev, in.Body[0].Version)
	}
	for _, other := range []topology.Timeline{0, timeline - 1, timeline + 1} {
		if field, ok := revs.ToStored(&input{AtRev: other.Rev(5)}, timeline); ok || field != "at_rev" {
			t.Errorf("timeline %d: ok=%v, field %q", other, ok, field)
		}
	}
}

func TestMaxTimeline_IsExactInJavaScript(t *testing.T) {
	if got := topology.MaxTimeline.Rev(1<<39 - 1); got != 1<<53-1 {
		t.Errorf("the highest rev is %d", got)
	}
}

func FuzzToWire(f *testing.F) {
	types := eventTypes()
	for _, event := range types {
		f.Add(chat.Encode(filled(event, 5)))
	}
	f.Add([]byte(`{"rev":{"rev":[1,"\`))
	paths := revs.PathsOf(types...)
	digits := regexp.MustCompile(`\d+`)
	f.Fuzz(func(t *testing.T, doc []byte) {
		got := paths.ToWire(doc, timeline, revs.ZeroIsPosition)
		if json.Valid(doc) && !json.Valid(got) || !bytes.Equal(digits.ReplaceAll(got, nil), digits.ReplaceAll(doc, nil)) {
			t.Fatalf("%q became %q", doc, got)
		}
	})
}

func BenchmarkToWire(b *testing.B) {
	paths := revs.PathsOf(eventTypes()...)
	doc := chat.Encode(chat.MessageEvent{Type: chat.TypeMessage, Rev: 5, Message: chat.Message{Text: strings.Repeat("word ", 30), Version: 5}})
	for b.Loop() {
		paths.ToWire(doc, timeline, revs.ZeroIsPosition)
	}
}
