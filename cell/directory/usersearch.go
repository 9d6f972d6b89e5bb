package directory

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"parley/internal/topology"
	"parley/internal/wire/markup"
)

// FindUsers returns, sorted by name, up to limit users for whom every word of query is a prefix of
// a word in their name or display name.
func (d *Directory) FindUsers(ctx context.Context, p topology.Place, query string, limit int) ([]User, error) {
	return d.FindUsersAs(ctx, p, "", query, limit)
}

// FindUsersAs is like FindUsers. Unless guest is empty, it finds only users whom that guest may see.
func (d *Directory) FindUsersAs(ctx context.Context, p topology.Place, guest topology.UserID, query string, limit int) ([]User, error) {
	words := searchWords(query)
	if len(words) == 0 {
		return nil, nil
	}
	if d.watcher != nil { // a process running an older version may share the database
		if err := d.indexWorkspace(ctx, p, func(int) {}); err != nil {
			return nil, err
		}
	}
	args := []any{p.Workspace, p.Generation}
	if guest != "" {
		args = append(args, guest)
	}
	prefixes := strings.Split(placeholders(&args, words), ", ")
	matches := matchingNames(prefixes)
	if guest != "" {
		var err error
		if matches, err = d.visibleMatches(ctx, prefixes, args); err != nil {
			return nil, err
		}
	}
	matches += ` LIMIT ` + placeholders(&args, []int{ClampLimit(limit)})
	return queryAll(ctx, d, scanUser, `SELECT `+userColumns+` FROM (`+matches+`) AS matches`+
		d.engine.joinByKey(`users`, `name`, `candidate`)+` ORDER BY candidate`, args...)
}

// matchingNames returns a query for the names that have all the prefixes with the given
// placeholders, in ascending order.
//
// It intersects the prefixes' sorted name lists with a leapfrog join: each step seeks forward in
// every list in turn, which skips no common name. The number of steps is at most the length of the
// shortest list, and the recursion stops once the caller's LIMIT is reached. In a plain join, the
// planner would have to guess which list is shortest.
func matchingNames(prefixes []string) string {
	const list = ` FROM user_prefixes WHERE workspace = $1 AND generation = $2 AND prefix = `
	if len(prefixes) == 1 {
		return `SELECT name AS candidate` + list + prefixes[0] + ` ORDER BY name`
	}
	seek := func(prefix, bound string) string {
		return `(SELECT name` + list + prefix + ` AND name ` + bound + ` ORDER BY name LIMIT 1)`
	}
	step := func(bound string) (next string) {
		for _, prefix := range prefixes[:min(len(prefixes), maxSeekWords)] {
			next = seek(prefix, bound)
			bound = `>= ` + next
		}
		return next
	}
	checks := make([]string, len(prefixes))
	for i, prefix := range prefixes {
		checks[i] = seek(prefix, `= candidate`) + ` IS NOT NULL`
	}
	return `WITH RECURSIVE walk (candidate) AS (SELECT ` + step(`>= ''`) + ` UNION ALL SELECT ` + step(`> candidate`) + ` FROM walk WHERE candidate IS NOT NULL)
		SELECT candidate FROM walk WHERE ` + strings.Join(checks, ` AND `)
}

const (
	// maxSeekWords limits the nesting depth of a search query. Further words only filter candidates.
	maxSeekWords = 6
	// maxWordRunes keeps index entries within maxKeyBytes. It exceeds the API's limit for names.
	maxWordRunes = maxKeyBytes / 4
)

// searchWords returns the folded words of s, omitting those that are a prefix of another.
func searchWords(s string) []string {
	words := strings.FieldsFunc(markup.Fold(s), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) && !unicode.IsMark(r) })
	slices.Sort(words)
	var out []string
	for i, word := range words {
		if i+1 == len(words) || !strings.HasPrefix(words[i+1], word) {
			runes := []rune(word)
			out = append(out, string(runes[:min(len(runes), maxWordRunes)]))
		}
	}
	return out
}
