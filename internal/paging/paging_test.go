package paging_test

import (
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
