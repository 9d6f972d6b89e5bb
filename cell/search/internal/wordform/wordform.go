// Package wordform lists the forms of a word, such as deploys and deployed for deploy.
//
// It appends common endings to the word's stem and keeps the results that a Snowball stemmer reduces
// to the same stem. Queries are expanded with these forms, so indexes need not store stems.
package wordform

import (
	"slices"
	"strings"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/german"
)

// Words outside these lengths have no other forms.
const (
	lettersMin = 3
	lettersMax = 32
)

type grammar struct {
	stem    func(*snowballstem.Env) bool
	endings string // separated by spaces
}

const (
	englishEndings = "e s es ed ing ings y ies ied ying ly er ers ment ments ement ements ion ions ation ations ate ates ated ating"
	germanEndings  = "e em en ens er ern es n s se sen st est ste sten ung ungen"
)

// Of returns the other forms of a folded word in ascending order. It always includes the English
// forms, because teams mix English with their own language, and adds the German ones if language is
// "de". Some of the results are not real words.
func Of(word, language string) []string {
	if len(word) < lettersMin || len(word) > lettersMax || strings.ContainsFunc(word, func(r rune) bool { return r < 'a' || r > 'z' }) {
		return nil
	}
	forms := grammar{english.Stem, englishEndings}.forms(word)
	if language == "de" {
		forms = append(forms, grammar{german.Stem, germanEndings}.forms(word)...)
	}
	slices.Sort(forms)
	return slices.Compact(forms)
}

func (g grammar) forms(word string) (out []string) {
	env := snowballstem.NewEnv("")
	stemOf := func(s string) string {
		env.SetCurrent(s)
		g.stem(env)
		return env.Current()
	}
	stem := stemOf(word)
	endings := append(strings.Fields(g.endings), "")
	for _, base := range bases(word, stem) {
		for _, ending := range endings {
			if form := base + ending; form != word && len(form) >= lettersMin && stemOf(form) == stem {
				out = append(out, form)
			}
		}
	}
	return out
}

// bases returns the strings to which an ending may be appended.
func bases(word, stem string) []string {
	last := len(stem) - 1
	out := []string{stem, stem[:last], stem + stem[last:]} // as in mak-ing, tr-y and runn-ing
	for n := len(stem) + 1; n <= len(word); n++ {
		out = append(out, word[:n])
	}
	return out
}
