package paging_test

import (
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"parley/internal/paging"
	"parley/internal/wire/chat"
)

func TestAfter_ReturnsEveryItemOnce(t *testing.T) {
	sized := func(key string, bytes int) string { return key + strings.Repeat("x", bytes) }
	items := []string{sized("d", 10), sized("c", 2*chat.PageBytesMax), sized("b", chat.PageBytesMax/3), sized("a", chat.PageBytesMax/2)}
	var pages []string
	for after, more := "", true; more; {
		var page []string
		page, after, more = paging.After(slices.Clone(items), after, func(s *string) string { return (*s)[:1] })
		var keys []byte
		for _, s := range page {
			keys = append(keys, s[0])
		}
		pages = append(pages, string(keys))
	}
	if want := []string{"ab", "c", "d"}; !slices.Equal(pages, want) {
		t.Errorf("the pages are %q, want %q", pages, want)
	}
}

// countedItem counts how often it is encoded.
type countedItem struct {
	bytes   int
	encoded *int
}

func (c countedItem) MarshalText() ([]byte, error) {
	*c.encoded++
	return []byte(strings.Repeat("x", c.bytes)), nil
}

func TestBudget_BoundsGiveTheSamePagesWithoutEncodingSmallOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, largest := range []int{300, 40_000, 2 * chat.PageBytesMax} {
		var exact, bounded paging.Budget
		var encoded int
		for i := range 100 {
			size := random.IntN(largest)
			want := exact.Add(countedItem{size, new(int)})
			if got := bounded.AddAtMost(countedItem{size, &encoded}, 6*size+10); got != want {
				t.Fatalf("item %d of up to %d bytes: fits = %v, want %v", i, largest, got, want)
			}
		}
		if largest == 300 && encoded > 0 || encoded > 100 {
			t.Errorf("100 items of up to %d bytes were encoded %d times", largest, encoded)
		}
	}
}

// The test fills the fields through reflection, so that it fails for a new one that the bound does not cover.
func TestMessageBound_CoversEveryField(t *testing.T) {
	var plain chat.Message
	fields := reflect.ValueOf(&plain).Elem()
	for i := range fields.NumField() {
		if fields.Field(i).Kind() != reflect.Slice && fields.Type().Field(i).Name != "Rich" {
			fill(fields.Field(i))
		}
	}
	plain.Text, plain.ClientMsgID = strings.Repeat("\x01", 1000), strings.Repeat("\x01", chat.ClientMsgIDBytesMax)
	messages := []chat.Message{plain}
	for i := range fields.NumField() {
		m := plain
		if field := reflect.ValueOf(&m).Elem().Field(i); field.Kind() == reflect.Slice {
			field.Set(reflect.MakeSlice(field.Type(), 10_000, 10_000))
			messages = append(messages, m)
		}
	}
	for i := range messages {
		if bound, size := paging.MessageBound(&messages[i]), paging.Size(&messages[i]); bound < size {
			t.Errorf("message %d has %d bytes, but a bound of %d", i, size, bound)
		}
	}
}

// fill gives v its longest encoding. Strings are IDs.
func fill(v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field)
		}
	case v.Kind() == reflect.String:
		v.SetString(strings.Repeat("x", 128))
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanUint():
		v.SetUint(math.MaxUint64)
	default:
		v.SetInt(math.MinInt64)
	}
}
