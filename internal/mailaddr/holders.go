package mailaddr

import "strings"

// Holders counts the active people who have each address in one source of users, such as an export or a directory.
type Holders map[string]int

// Add records that a person has an address. Call it once for each address of each person.
func (h Holders) Add(address string, active bool) {
	if active {
		h[holderKey(address)]++
	}
}

// BelongsTo reports whether an address identifies a person for whom Add has recorded it. It does unless another
// active person has it, so a reused address belongs to the newcomer and not to the leaver.
func (h Holders) BelongsTo(address string, active bool) bool {
	others := h[holderKey(address)]
	if active {
		others--
	}
	return others <= 0
}

func holderKey(address string) string { return Normalize(strings.TrimSpace(address)) }
