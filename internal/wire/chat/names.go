package chat

import (
	"strings"
	"unicode"

	"parley/internal/problem"
)

// CheckVisible returns an error if a name has invisible, control or text direction characters, with which
// it could pass for another name or reorder the text around it. It allows spaces, and the joiners,
// variation selectors and tags that emoji and scripts such as Persian need.
func CheckVisible(field, name string) error {
	runes := []rune(name)
	for i, r := range runes {
		if isHidden(runes, i) {
			return problem.Field(field, "must not contain invisible, control or text direction characters; remove %U", r)
		}
	}
	return nil
}

// CleanName turns a name from another system into one that passes CheckVisible. It also shortens the name
// to NameRunesMax, and trims its spaces.
func CleanName(name string) string {
	runes := []rune(strings.TrimSpace(name))
	runes = runes[:min(len(runes), NameRunesMax)]
	for {
		kept := make([]rune, 0, len(runes))
		for i, r := range runes {
			if !isHidden(runes, i) {
				kept = append(kept, r)
			}
		}
		if len(kept) == len(runes) {
			return strings.TrimSpace(string(kept))
		}
		runes = kept // a removal changes the neighbors of the other characters
	}
}

const (
	zeroWidthNonJoiner, zeroWidthJoiner = '\u200c', '\u200d'
	mongolianVowelSeparator             = '\u180e'
	keycap                              = '\u20e3'
	brailleBlank                        = '\u2800'
	// The flag of a region such as Scotland is a black flag, up to flagTagsMax tag letters and a cancel tag.
	blackFlag, firstTag, cancelTag = '\U0001f3f4', '\U000e0030', '\U000e007f'
	flagTagsMax                    = 7
)

// isHidden reports whether the character at i is invisible and does not change how its neighbors look.
func isHidden(name []rune, i int) bool {
	at := func(i int) rune {
		if i < 0 || i >= len(name) {
			return 0
		}
		return name[i]
	}
	switch r := name[i]; {
	case r == zeroWidthNonJoiner, r == zeroWidthJoiner, r == mongolianVowelSeparator:
		base := at(i - 1)
		if unicode.Is(unicode.Variation_Selector, base) {
			base = at(i - 2)
		}
		return !canCombine(base) || !canCombine(at(i+1))
	case unicode.Is(unicode.Variation_Selector, r):
		return !canCombine(at(i-1)) && at(i+1) != keycap
	case isTag(r):
		start := i - 1
		for isTag(at(start)) && i-start <= flagTagsMax {
			start--
		}
		return at(start) != blackFlag
	default:
		return isInvisible(r)
	}
}

func isTag(r rune) bool { return r >= firstTag && r <= cancelTag }

// canCombine reports whether a joiner or a variation selector can affect r.
func canCombine(r rune) bool {
	return r > unicode.MaxASCII && !isInvisible(r) && !unicode.In(r, unicode.Zs, unicode.Latin, unicode.Greek, unicode.Cyrillic)
}

func isInvisible(r rune) bool {
	return r == brailleBlank ||
		unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}
