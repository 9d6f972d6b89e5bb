package readstate

import (
	"cmp"
	"context"
	"strings"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/topology"
)

// Kind is the type of a Record. The values are stored and must never change. Package inbox defines
// the items, versions and values of each kind.
type Kind byte

// Kinds that cannot be derived, most of which users write. A move copies them.
const (
	KindDraft      Kind = 'D'
	KindFollow     Kind = 'F'
	KindSidebar    Kind = 'L'
	KindMute       Kind = 'M'
	KindNotified   Kind = 'N' // defined by package notify; the only one of these that a channel can own
	KindPreference Kind = 'P'
	KindThreadRead Kind = 'R'
	KindSaved      Kind = 'S'
)

// Kinds that are derived, mostly from channel logs. The target of a move derives them again.
const (
	KindAmendedMentions Kind = 'a'
	KindBackfilled      Kind = 'b'
	KindDeletedReply    Kind = 'd'
	KindReacted         Kind = 'e'
	KindLastReply       Kind = 'l'
	KindMention         Kind = 'm'
	KindParticipant     Kind = 'p'
	KindReplied         Kind = 'r'
	KindStarted         Kind = 's'
	KindThreadMention   Kind = 't'
	KindAuthors         Kind = 'w' // defined by package authorindex
)

// AuthoredKinds returns the kinds that a move copies.
func AuthoredKinds() []Kind {
	return []Kind{KindDraft, KindFollow, KindSidebar, KindMute, KindNotified, KindPreference, KindThreadRead, KindSaved}
}

// Authored reports whether records of this kind cannot be derived again from the logs.
func (k Kind) Authored() bool { return k >= 'A' && k <= 'Z' }

// Limits on records.
const (
	ItemBytesMax  = 255
	ValueBytesMax = 8 << 10
	QueryLimitMax = 5000
)

// Record is a small versioned value, identified by its owner, Kind and Item. The owner is User, or
// Channel if the user ID is change.MentionAll. Only a purge removes a record; by convention, an
// empty Value is a tombstone.
type Record struct {
	User User
	// Channel is the channel that the record is purged with, or empty if there is none. It must be
	// the same in all versions of a record.
	Channel topology.ChannelID
	Kind    Kind
	Item    string // printable ASCII
	Version uint64
	Value   string
}

// Everyone returns the User of the records that a channel owns.
func Everyone(p topology.Place) User { return User{Place: p, ID: change.MentionAll} }

// With merges two versions of a record. The higher Version wins, and then the higher Value, so the
// merge is commutative, associative and idempotent.
func (r Record) With(o Record) Record {
	if o.Version > r.Version || o.Version == r.Version && o.Value > r.Value {
		return o
	}
	return r
}

// Check returns an Invalid error if the record cannot be stored.
func (r Record) Check() error {
	names := []string{string(r.User.Workspace), string(r.User.ID), string(rune(r.Kind)), r.Item}
	if r.Channel != "" || r.User.ID == change.MentionAll {
		names = append(names, string(r.Channel))
	}
	for _, s := range names {
		if s == "" || len(s) > ItemBytesMax || strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' }) {
			return problem.Field("record", "IDs, kind and item must have 1 to %d printable ASCII characters", ItemBytesMax)
		}
	}
	if len(r.Value) > ValueBytesMax {
		return problem.Field("record", "the value has more than %d bytes", ValueBytesMax)
	}
	return nil
}

// Query selects an owner's records of one kind by a range of items.
type Query struct {
	User    User
	Channel topology.ChannelID // the owner if the user ID is change.MentionAll; otherwise ignored
	Kind    Kind
	From    string // inclusive
	Before  string // exclusive; empty means no upper bound
	Limit   int    // 0 or more than QueryLimitMax means QueryLimitMax
}

// aboveItems sorts after every character of an item.
const aboveItems = "\x7f"

// WithPrefix restricts q to the items that start with prefix.
func (q Query) WithPrefix(prefix string) Query {
	q.From, q.Before = prefix, prefix+aboveItems
	return q
}

// belowItems sorts before every other character of an item.
const belowItems = " "

// WithItem restricts q to one item.
func (q Query) WithItem(item string) Query {
	q.From, q.Before = item, item+belowItems
	return q
}

// IsSingleItem reports whether the range of q can hold only the item From.
func (q Query) IsSingleItem() bool {
	rest, ok := strings.CutPrefix(q.Before, q.From)
	return ok && rest == belowItems
}

// Bounded returns q with an explicit upper bound and limit.
func (q Query) Bounded() Query {
	q.Before = cmp.Or(q.Before, aboveItems)
	if q.Limit <= 0 || q.Limit > QueryLimitMax {
		q.Limit = QueryLimitMax
	}
	return q
}

// AllRecords returns all records in q's range, regardless of its limit.
func AllRecords(ctx context.Context, s RecordStore, q Query) ([]Record, error) {
	var out []Record
	for q.Limit = QueryLimitMax; ; q.Before = out[len(out)-1].Item {
		found, err := s.Records(ctx, []Query{q})
		if err != nil {
			return nil, err
		}
		if out = append(out, found[0]...); len(found[0]) < q.Limit {
			return out, nil
		}
	}
}

// Feed is a Store that reports which authored records were written, so that a move does not scan
// them during the write pause. readstatetest.RunFeed tests the contract:
//
//  1. If known is true, rs has every authored record of the workspace generation whose PutRecords
//     call succeeded before this call, unless it was reported with the token or earlier, or was
//     readable before the first token was issued.
//  2. A token can be used again until a later one is used.
//  3. known is false if the token is empty or unknown, or if writes were dropped from the feed. The
//     caller must then scan all records, and can continue with next.
type Feed interface {
	RecordsSince(ctx context.Context, p topology.Place, token string) (rs []Record, known bool, next string, err error)
}

// Participant returns the record that lets the indexer find u when a thread changes. It must be
// stored with every KindFollow record.
func Participant(u User, ch topology.ChannelID, root topology.MessageID) Record {
	return Record{User: Everyone(u.Place), Channel: ch, Kind: KindParticipant, Item: string(root) + string(u.ID)}
}
