package mailaddr_test

import (
	"testing"

	"parley/internal/mailaddr"
)

func TestHolders_AnAddressBelongsToItsOnlyActiveHolder(t *testing.T) {
	t.Parallel()
	const address = "kim@example.org"
	h := mailaddr.Holders{}
	if h.Add(address, false); !h.BelongsTo(address, false) {
		t.Error("a leaver has lost an address that no one else has")
	}
	if h.Add(" Kim@Example.org", true); h.BelongsTo(address, false) || !h.BelongsTo(address, true) {
		t.Error("a reused address does not belong to the newcomer alone")
	}
	if h.Add(address, true); h.BelongsTo(address, true) {
		t.Error("an address identifies one of two active people")
	}
}
