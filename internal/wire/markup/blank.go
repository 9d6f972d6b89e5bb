package markup

import "unicode"

// IsBlank reports whether text contains only whitespace and invisible characters.
func IsBlank(text string) bool {
	for _, r := range text {
		if !isInvisible(r) {
			return false
		}
	}
	return true
}

// brailleBlank is the Braille pattern with no dots. It is classified as a symbol but is invisible.
const brailleBlank = '\u2800'

// isInvisible reports whether r has no glyph of its own. This includes joiners, directional marks
// and variation selectors, which only affect how other characters render.
func isInvisible(r rune) bool {
	switch {
	case r > ' ' && r < 0x7f:
		return false
	case unicode.IsSpace(r), unicode.IsControl(r), r == brailleBlank:
		return true
	case unicode.Is(unicode.Cf, r):
		return !unicode.Is(unicode.Prepended_Concatenation_Mark, r) // these are visible signs drawn under numbers
	}
	return unicode.In(r, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}
