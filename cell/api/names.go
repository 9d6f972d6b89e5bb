package api

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

const (
	// nameCacheTTL is how long a workspace's user names are cached. Autocomplete sends a request
	// for every keystroke.
	nameCacheTTL = 30 * time.Second
	// nameCacheSize is the maximum number of cached workspaces. One with 18,000 users takes about 4
	// MB.
	nameCacheSize = 16
	// namesPageSize is the number of users loaded per directory query.
	namesPageSize = 10_000
)

// nameCache caches each workspace's users for prefix search by name.
type nameCache struct {
	mu         sync.Mutex
	workspaces map[topology.Place]*nameList
}

type nameList struct {
	mu       sync.Mutex // held during a reload
	loadedAt time.Time
	users    []nameEntry
}

type nameEntry struct {
	directory.User

	words []string
}

func wordsOf(s string) []string {
	return strings.FieldsFunc(markup.Fold(s), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsNumber(r) && !unicode.IsMark(r) })
}

func (n *nameCache) listFor(p topology.Place) *nameList {
	n.mu.Lock()
	defer n.mu.Unlock()
	l, ok := n.workspaces[p]
	if !ok {
		if n.workspaces == nil || len(n.workspaces) >= nameCacheSize {
			n.workspaces = map[topology.Place]*nameList{}
		}
		l = &nameList{}
		n.workspaces[p] = l
	}
	return l
}

// find returns up to limit users for whom every word in q is a prefix of a word in their name or
// display name.
func (n *nameCache) find(ctx context.Context, d People, p topology.Place, q string, limit int, now time.Time) ([]directory.User, error) {
	l := n.listFor(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.loadedAt) >= nameCacheTTL {
		if err := l.load(ctx, d, p); err != nil {
			return nil, err
		}
		l.loadedAt = now
	}
	prefixes := wordsOf(q)
	var out []directory.User
	for _, u := range l.users {
		if len(out) == limit {
			break
		}
		if len(prefixes) > 0 && !slices.ContainsFunc(prefixes, func(a string) bool {
			return !slices.ContainsFunc(u.words, func(w string) bool { return strings.HasPrefix(w, a) })
		}) {
			out = append(out, u.User)
		}
	}
	return out, nil
}

func (l *nameList) load(ctx context.Context, d People, p topology.Place) error {
	var all []nameEntry
	for after := topology.UserID(""); ; {
		us, err := d.Users(ctx, p, after, namesPageSize)
		if err != nil {
			return err
		}
		for _, u := range us {
			all = append(all, nameEntry{u, wordsOf(u.DisplayName + " " + u.Name)})
		}
		if len(us) < namesPageSize {
			break
		}
		after = us[len(us)-1].ID
	}
	slices.SortFunc(all, func(a, b nameEntry) int { return strings.Compare(a.Name, b.Name) })
	l.users = all
	return nil
}
