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
	// nameCacheTTL is how long a workspace's names are searched before they are read again: while somebody
	// types one, each letter asks.
	nameCacheTTL = 30 * time.Second
	// nameCacheSize bounds the workspaces whose names are in memory: some 4 MB for 18,000 people.
	nameCacheSize = 16
	// namesPageSize is how many people are read at once.
	namesPageSize = 10_000
)

// nameCache are people by the words of their names.
type nameCache struct {
	mu         sync.Mutex
	workspaces map[topology.Place]*nameList
}

type nameList struct {
	mu       sync.Mutex // held while the names are read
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

// find gives people of whom each word of q begins a word of a name.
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
