package typeset

import "parley/internal/wire/markup"

func markerStyle(marker rune) Look {
	switch marker {
	case '*':
		return Bold
	case '_':
		return Italic
	default:
		return Struck
	}
}

// applyEmphasis removes paired markers and styles the text between them.
func applyEmphasis(l []Letter) []Letter {
	line := make([]markup.Char, len(l))
	for i, c := range l {
		line[i] = markup.Char{Rune: c.Rune, Literal: c.literal}
	}
	isMarker := make([]bool, len(l))
	for _, e := range markup.FindEmphasis(line) {
		for _, marker := range e.Style() {
			for i := e.Open; i < e.Close; i++ {
				l[i].Look |= markerStyle(marker)
			}
		}
		for n := range len(e.Marker) {
			isMarker[e.Open+n], isMarker[e.Close+n] = true, true
		}
	}
	kept := l[:0]
	for i, c := range l {
		if !isMarker[i] {
			kept = append(kept, c)
		}
	}
	return kept
}
