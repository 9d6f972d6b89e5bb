package client_test

import (
	"reflect"
	"testing"

	"parley/client"
)

// Released programs may compare these types or use them as map keys, so they cannot gain a slice or a map.
func TestReleasedTypesStayComparable(t *testing.T) {
	t.Parallel()
	for _, v := range []any{client.EditRequest{}, client.AmendmentEvent{}, client.Amended{}, client.MessageRef{}} {
		if !reflect.TypeOf(v).Comparable() {
			t.Errorf("%T is not comparable", v)
		}
	}
}
