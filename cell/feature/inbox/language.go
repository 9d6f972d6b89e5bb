package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"parley/cell/store/readstate"
	"parley/internal/locale"
	"parley/internal/topology"
)

const (
	// The web client stores the language that the user has chosen, and otherwise that of the browser.
	chosenLanguage, browserLanguage = "language", "browserLanguage"

	languageTimeout = time.Second
)

// Languages returns the language of each user's preferences. It is English for a user without one, and if store is nil or
// fails, so that a message never depends on its translation.
func Languages(
	ctx context.Context, store readstate.RecordStore, p topology.Place, us ...topology.UserID,
) map[topology.UserID]locale.Language {
	languages := make(map[topology.UserID]locale.Language, len(us))
	queries := make([]readstate.Query, 0, 2*len(us))
	for _, u := range us {
		languages[u] = locale.English
		q := readstate.Query{User: readstate.User{Place: p, ID: u}, Kind: readstate.KindPreference}
		queries = append(queries, q.WithItem(chosenLanguage), q.WithItem(browserLanguage))
	}
	if store == nil || len(us) == 0 {
		return languages
	}
	ctx, cancel := context.WithTimeout(ctx, languageTimeout)
	defer cancel()
	if found, err := store.Records(ctx, queries); err == nil {
		for i, u := range us {
			languages[u] = locale.Match(cmp.Or(stringValue(found[2*i]), stringValue(found[2*i+1])))
		}
	}
	return languages
}

// stringValue returns the value of a preference, or "" if it is missing or not a JSON string.
func stringValue(found []readstate.Record) (value string) {
	if len(found) == 0 || json.Unmarshal([]byte(found[0].Value), &value) != nil {
		return ""
	}
	return value
}
