package load

import "encoding/json"

// Texts holds message texts that are ready to be sent, so that a run spends no time on encoding.
type Texts struct{ encoded [][]byte }

// NewTexts encodes texts as JSON strings.
func NewTexts(texts []string) Texts {
	t := Texts{encoded: make([][]byte, len(texts))}
	for i, text := range texts {
		t.encoded[i], _ = json.Marshal(text) // encoding a string cannot fail
	}
	return t
}

// filler returns the default text, which has BodyBytes bytes.
func filler() Texts {
	b := make([]byte, BodyBytes)
	for i := range b {
		b[i] = "the quick brown fox jumps over the lazy dog "[i%44]
	}
	return NewTexts([]string{string(b)})
}
