// Package locale translates the text that the server delivers to a user itself: email, push notifications and
// Parleybot's messages. The API responds in English, which the web client translates. test/translations checks both.
package locale

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"sync"

	"golang.org/x/text/language"
)

// Language is the BCP 47 code of a supported language. The zero value acts like English.
type Language string

// The supported languages.
const (
	English Language = "en"
	German  Language = "de"
)

//go:embed de.json
var germanJSON []byte

// german returns the translation of each English text.
var german = sync.OnceValue(func() (table map[string]string) { //nolint:gochecknoglobals // a constant table
	_ = json.Unmarshal(germanJSON, &table) // test/translations checks the file
	return table
})

// Match returns the first supported language of a language tag or an Accept-Language header, or else English.
func Match(accepted string) Language {
	tags, _, _ := language.ParseAcceptLanguage(accepted) // an invalid value has no tags
	for _, tag := range tags {
		base, _ := tag.Base()
		if l := Language(base.String()); l == English || l == German {
			return l
		}
	}
	return English
}

// Text returns the translation of an English text or time layout, or the text itself if it has none.
func (l Language) Text(english string) string {
	if l == German {
		if translated, ok := german()[english]; ok {
			return translated
		}
	}
	return english
}

// Sprintf is like fmt.Sprintf with the translation of an English format.
func (l Language) Sprintf(english string, args ...any) string {
	return fmt.Sprintf(l.Text(english), args...)
}
