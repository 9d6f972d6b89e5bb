package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"parley/cell/backup"
	"parley/cell/change"
	"parley/cell/directory"
	"parley/internal/topology"
)

// Point is a restore point; see backup.Snapshot.
type Point interface {
	Read(ctx context.Context, visit func(backup.Record) error) error
}

// Plan describes what a restore must produce. Building it reads the whole point and changes nothing.
type Plan struct {
	point    Point
	users    map[topology.UserID]*user
	channels map[topology.ChannelID]bool
	files    map[topology.FileID]bool
	heads    map[topology.ChannelID]head
	deleted  map[topology.MessageID]bool // at the point

	integrations integrations

	erasedAtPoint, erased erasures

	records, messages, lostChunks int64

	deletions   map[topology.MessageID]laterDeletion
	revocations map[string]revocation // by the ID of the bot or webhook
}

type user struct {
	name          string
	inactive      bool
	inactiveLater bool
	deactivatedBy string // see directory.Deactivation
}

type laterDeletion struct {
	deletion
	rev topology.Rev // of the message
}

// NewPlan reads a point, which verifies it. It calls progress with the size of each record, in the unit of Plan.Records.
func NewPlan(ctx context.Context, point Point, progress func(int64)) (*Plan, error) {
	p := &Plan{
		point: point, users: map[topology.UserID]*user{}, channels: map[topology.ChannelID]bool{}, files: map[topology.FileID]bool{},
		heads: map[topology.ChannelID]head{}, deleted: map[topology.MessageID]bool{},
		deletions: map[topology.MessageID]laterDeletion{}, integrations: newIntegrations(), revocations: map[string]revocation{},
		erasedAtPoint: erasures{}, erased: erasures{},
	}
	return p, point.Read(ctx, func(r backup.Record) error {
		p.records += weight(r)
		progress(weight(r))
		for _, page := range pagesOf(r) {
			p.addPage(page)
		}
		switch {
		case r.Blob != nil && r.Blob.Lost:
			p.lostChunks++
		case r.Changes != nil && p.channels[r.Changes.Channel]:
			p.addChanges(r.Changes.Channel, r.Changes.Changes)
		}
		return nil
	})
}

// weight returns the number of rows, changes and chunks in a record.
func weight(r backup.Record) (n int64) {
	for _, page := range pagesOf(r) {
		n += int64(len(page.Rows))
	}
	switch {
	case r.Blob != nil:
		n++
	case r.Changes != nil:
		n += int64(len(r.Changes.Changes))
	}
	return n
}

// pagesOf returns the directory pages of a record. A journal needs no transaction of its own, because
// the generation cannot be read or promoted until it is complete.
func pagesOf(r backup.Record) []directory.TablePage {
	switch {
	case r.Table != nil:
		return []directory.TablePage{*r.Table}
	case r.Journal != nil:
		return r.Journal.Pages
	default:
		return nil
	}
}

func (p *Plan) addPage(page directory.TablePage) {
	p.integrations.addPage(page)
	p.erasedAtPoint.addPage(page)
	p.erased.addPage(page)
	switch page.Table {
	case "users":
		track(p.users, page, func(row []any) *user { return &user{name: column(page, row, "name"), inactive: isInactive(page, row)} })
	case "channels":
		track(p.channels, page, func([]any) bool { return true })
	case "files":
		track(p.files, page, func([]any) bool { return true })
	}
}

// track applies a page to the rows of a table whose key is the column "id".
func track[K ~string, V any](rows map[K]V, page directory.TablePage, value func(row []any) V) {
	for _, key := range page.Keys {
		delete(rows, K(fmt.Sprint(key...)))
	}
	for _, row := range page.Rows {
		rows[K(column(page, row, "id"))] = value(row)
	}
}

func column(page directory.TablePage, row []any, name string) string {
	if i := slices.Index(page.Columns, name); i >= 0 && i < len(row) {
		return fmt.Sprint(row[i])
	}
	return ""
}

func isInactive(page directory.TablePage, row []any) bool {
	return column(page, row, "inactive") == "1"
}

func (p *Plan) addChanges(ch topology.ChannelID, changes []change.Change) {
	for i := range changes {
		switch c := &changes[i]; {
		case c.Kind.IsPost():
			p.messages++
		case c.Kind == change.MessageDeleted && c.Target != nil:
			p.deleted[c.Target.ID] = true
		}
	}
	last := changes[len(changes)-1]
	p.heads[ch] = head{Channel: ch, Rev: last.Rev, Seq: last.HeadSeq}
}

// LaterPoints returns, oldest first, the newest point of each chain that continues after the chosen
// point. Together they have every later deactivation, revocation and deletion that a backup recorded.
func LaterPoints(chains []backup.Chain, chosen backup.Point) (later []backup.Point) {
	order := func(a, b backup.Point) int { return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), a.Time.Compare(b.Time)) }
	for i := range chains {
		if p, ok := backup.Newest(chains[i:i+1], time.Time{}); ok && order(p, chosen) > 0 {
			later = append(later, p)
		}
	}
	slices.SortFunc(later, order)
	return later
}

// AddLater reads a later point, and adds its erasures, deactivations, revocations and message deletions to the
// plan. Call it for the oldest point first: a user who was reactivated afterwards stays active.
func (p *Plan) AddLater(ctx context.Context, later Point, progress func(int64)) error {
	found := newIntegrations()
	err := later.Read(ctx, func(r backup.Record) error {
		progress(weight(r))
		for _, page := range pagesOf(r) {
			p.addLaterUsers(page)
			p.erased.addPage(page)
			found.addPage(page)
		}
		if r.Changes != nil {
			p.addLaterDeletions(r.Changes.Channel, r.Changes.Changes)
		}
		return nil
	})
	if err == nil { // in a part of a point, a webhook can be absent without being revoked
		p.addLaterRevocations(found)
	}
	return err
}

func (p *Plan) addLaterUsers(page directory.TablePage) {
	key, ok := map[string]string{"users": "id", "provisioned_users": "person"}[page.Table]
	if !ok {
		return
	}
	for _, row := range page.Rows {
		switch u, source := p.users[topology.UserID(column(page, row, key))], column(page, row, "source"); {
		case u == nil:
		case page.Table == "users":
			u.inactiveLater = isInactive(page, row)
		case column(page, row, "deactivated") == "1":
			u.deactivatedBy = source
		case u.deactivatedBy == source:
			u.deactivatedBy = ""
		}
	}
}

func (p *Plan) addLaterDeletions(ch topology.ChannelID, changes []change.Change) {
	at := p.heads[ch].Rev
	for i := range changes {
		if c := &changes[i]; c.Kind == change.MessageDeleted && c.Target != nil && c.Target.Rev <= at && !p.deleted[c.Target.ID] {
			p.deletions[c.Target.ID] = laterDeletion{deletion{Channel: ch, Message: c.Target.ID, By: c.Author, After: at}, c.Target.Rev}
		}
	}
}

// Records returns the total that Send reports progress against.
func (p *Plan) Records() int64 { return p.records }

// Summary counts the contents of a restore.
type Summary struct {
	Users    int64 `json:"users"`
	Channels int64 `json:"channels"` // includes direct conversations
	Messages int64 `json:"messages"` // includes replies and the placeholders of deleted messages
	Files    int64 `json:"files"`
	// LostChunks counts the parts of files that were already missing when the backup was taken.
	LostChunks int64 `json:"lost_file_chunks"`
	// The remaining fields hold the changes after the restore point that are repeated.
	Erased          []topology.UserID `json:"erased_again"`
	Deactivated     []NamedUser       `json:"deactivated_again"`
	Deleted         int64             `json:"deleted_again"`
	RevokedBots     []NamedUser       `json:"bots_revoked_again"`
	RotatedBots     []NamedUser       `json:"bots_rotated_again"`
	RevokedWebhooks []NamedWebhook    `json:"webhooks_revoked_again"`
}

// NamedUser identifies a user in a Summary.
type NamedUser struct {
	ID   topology.UserID `json:"id"`
	Name string          `json:"name"`
}

// Summary returns what a restore is expected to do.
func (p *Plan) Summary() Summary {
	s := Summary{
		Users: int64(len(p.users)), Channels: int64(len(p.channels)), Messages: p.messages, Files: int64(len(p.files)), LostChunks: p.lostChunks,
		Erased: p.laterErasures(), Deactivated: []NamedUser{}, Deleted: int64(len(p.deletions)),
	}
	for id, u := range p.users {
		if u.inactiveLater && !u.inactive && !p.erased.has(id) {
			s.Deactivated = append(s.Deactivated, NamedUser{id, u.name})
		}
	}
	slices.SortFunc(s.Deactivated, func(a, b NamedUser) int { return cmp.Compare(a.Name, b.Name) })
	p.summarizeRevocations(&s)
	return s
}

// allHeads returns the head of every channel, including the empty ones.
func (p *Plan) allHeads() (out []head) {
	for _, ch := range slices.Sorted(maps.Keys(p.channels)) {
		out = append(out, head{Channel: ch, Rev: p.heads[ch].Rev, Seq: p.heads[ch].Seq})
	}
	return out
}

func (p *Plan) sortedDeletions() (out []deletion) {
	for _, d := range slices.SortedFunc(maps.Values(p.deletions), func(a, b laterDeletion) int {
		return cmp.Or(cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.rev, b.rev))
	}) {
		out = append(out, d.deletion)
	}
	return out
}
