// Package importer moves a Slack export into a workspace, through the same API
// that everybody uses, and compares what the API gives back with the file.
//
// People and channels are known by their origins, never by name alone. What an import
// has to do follows from what the workspace has: it reads back the channels that came
// from the same ones, and brings what they lack. So an import may be cut off anywhere and
// run again, and a newer export adds what is new. Where people have posted, or a message
// is older than the newest one, the rest goes into a channel beside, because the order of
// a channel is that of commit. Nobody sees a new channel before all of them are filled.
package importer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// People is what an importer asks about people.
type People interface {
	PutPeople(ctx context.Context, r chat.PutUsersRequest) (chat.PutUsersResponse, error)
	Users(ctx context.Context, after string, limit int) (chat.UserPage, error)
}

// Channels is what it asks about channels.
type Channels interface {
	AllChannels(ctx context.Context, after string, limit int) (chat.ChannelPage, error)
	Imports(ctx context.Context, after string, limit int) (chat.ImportsPage, error)
	AdminCreateChannel(ctx context.Context, r chat.AdminChannelRequest) (chat.AdminChannel, error)
	AdminChannel(ctx context.Context, name string) (chat.AdminChannel, error)
	DeleteChannel(ctx context.Context, ch topology.ChannelID, atRev topology.Rev) error
	Members(ctx context.Context, ch topology.ChannelID, after string, limit int) (chat.MemberPage, error)
	AddMembers(ctx context.Context, ch topology.ChannelID, us []topology.UserID) (topology.Rev, error)
	RemoveMember(ctx context.Context, ch topology.ChannelID, u topology.UserID) (topology.Rev, error)
}

// Messages is what it asks about messages.
type Messages interface {
	Import(ctx context.Context, ch topology.ChannelID, r chat.ImportRequest) (chat.ImportResponse, error)
	FinishImport(ctx context.Context, ch topology.ChannelID) (chat.AdminChannel, error)
	Look(ctx context.Context, ch topology.ChannelID, why string) error
	After(ctx context.Context, ch topology.ChannelID, after topology.MessageID, limit int) (chat.MessagePage, error)
	Replies(ctx context.Context, ch topology.ChannelID, root, after topology.MessageID, limit int) (chat.MessagePage, error)
}

// API is a workspace, as an admin's client sees it; *client.Client has it.
type API interface {
	People
	Channels
	Messages
}

// Progress is how far an import or a check has come; Done and Total count
// messages. It may be read at any time.
type Progress struct {
	Total int64
	done  atomic.Int64
}

// Done is how many messages are in, or compared.
func (p *Progress) Done() int64 { return p.done.Load() }

// Result is what became of a channel: of one of the export, or of a part of it.
type Result struct {
	Channel  string             `json:"channel"`
	ID       topology.ChannelID `json:"id"`
	Messages int                `json:"messages"` // of the export, replies too
	Threads  int                `json:"threads"`
	Replies  int                `json:"replies"`
	Members  int                `json:"members"`
	Already  bool               `json:"already,omitempty"` // all was in before this run
	Added    int                `json:"added"`             // messages that this run brought
	From     string             `json:"from"`              // the channel's name in the export
}

// Options are what an operator may say about an import.
type Options struct {
	Prefix string // goes before the names of channels
	// Team names the Slack workspace, if the export doesn't; "" = it is this file's alone.
	Team    string
	Mapping Mapping // who is who; may be nil
}

// Importer imports one export.
type Importer struct {
	Options

	api         API
	export      *slack.Export
	progress    *Progress
	userResults []Person

	users    map[string]topology.UserID    // by their ids in the export
	channels map[string]topology.ChannelID // as above
	names    nameAllocator

	mu    sync.Mutex
	notes []slack.Note
}

// channelConcurrency is how many channels are filled side by side: enough that their
// commits share the disk's syncs.
const channelConcurrency = 4

// New makes an importer.
func New(api API, e *slack.Export, o Options) *Importer {
	im := &Importer{Options: o, api: api, export: e, progress: &Progress{}, channels: map[string]topology.ChannelID{}}
	for i := range e.Channels {
		im.progress.Total += int64(e.Channels[i].Count)
	}
	return im
}

// Progress may be read while Run or Check runs.
func (im *Importer) Progress() *Progress { return im.progress }

// Source is where the export comes from, as slack:TEAM.
func (im *Importer) Source() string {
	team := im.export.Team
	if im.Team != "" {
		team = im.Team
	}
	if team == "" { // nothing says that another file's U1 is the same person
		team = "file-" + im.export.Digest[:12]
	}
	return "slack:" + escapeID(team)
}

// maxIDLen is how long an id may be in an origin: Slack's have some ten characters.
const maxIDLen = 80

// escapeID is an id as a part of an origin. Exports that other tools made may have any.
func escapeID(id string) string {
	if len(id) > maxIDLen || strings.TrimSpace(id) != id || strings.Contains(id, "\x00") {
		sum := sha256.Sum256([]byte(id))
		return hex.EncodeToString(sum[:])
	}
	return strings.NewReplacer("%", "%25", "/", "%2F").Replace(id)
}

func (im *Importer) origin(id string) string { return im.Source() + "/" + escapeID(id) }

// Run imports what is not in yet and returns a result per channel, in the order
// of the file. Everything that can be refused is before a channel is filled, and every
// new channel is filled before one is shown: what stops an import leaves nothing
// half-visible.
func (im *Importer) Run(ctx context.Context) ([]Result, error) {
	all, err := im.plan(ctx)
	if err != nil {
		return nil, err
	}
	if len(all) > 0 && !slices.ContainsFunc(all, func(c *channel) bool { return !c.isLegacy() }) {
		return im.preview(all) // its people are here by their names alone: they would all come again
	}
	if err := im.putUsers(ctx, false); err != nil {
		return nil, err
	}
	if err := forEach(ctx, all, im.dropStale); err != nil {
		return nil, err
	}
	if err := forEach(ctx, all, im.createStaging); err != nil {
		return nil, err
	}
	for _, c := range all { // before the first text that may speak of it
		im.channels[c.ID] = c.primary().ID
	}
	if err := forEach(ctx, all, im.importMessages); err != nil {
		return nil, err
	}
	return im.results(all), forEach(ctx, all, im.publish)
}

// Plan is Run that changes nothing.
func (im *Importer) Plan(ctx context.Context) ([]Result, error) {
	all, err := im.plan(ctx)
	if err != nil {
		return nil, err
	}
	if err := im.putUsers(ctx, true); err != nil {
		return nil, err
	}
	return im.preview(all)
}

// plan looks at what the workspace has, and chooses names.
func (im *Importer) plan(ctx context.Context) ([]*channel, error) {
	if err := Fits(im.export, im.Prefix); err != nil {
		return nil, err
	}
	made, err := im.listImported(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]*channel, len(im.export.Channels))
	for i := range all {
		all[i] = &channel{Channel: &im.export.Channels[i], added: map[topology.ChannelID]int{}}
	}
	err = forEach(ctx, all, func(ctx context.Context, c *channel) error { return im.planChannel(ctx, c, made) })
	if err != nil {
		return nil, err
	}
	im.indexExisting(all, made)
	return all, im.chooseNames(ctx, all, made)
}

// indexExisting notes what other exports of the workspace brought: texts may speak of it, and
// some of it may wait for the end of its import.
func (im *Importer) indexExisting(all []*channel, made map[string][]chat.AdminChannel) {
	needed := map[string]bool{}
	for _, c := range all {
		needed[im.origin(c.ID)] = c.needsStaging
	}
	for origin, as := range made {
		id, ok := strings.CutPrefix(origin, im.Source()+"/")
		if !ok {
			continue
		}
		for _, a := range as {
			if !a.Importing && im.channels[id] == "" {
				im.channels[id] = a.ID
			}
			if a.Importing && !needed[origin] {
				im.warnAt(warnUnfinished, 1, "", 0, a.Name)
			}
		}
	}
}

// listImported finds the channels that imports made, by their origins.
func (im *Importer) listImported(ctx context.Context) (map[string][]chat.AdminChannel, error) {
	all, err := Imports(ctx, im.api)
	if err != nil {
		return nil, err
	}
	made := map[string][]chat.AdminChannel{}
	for _, a := range all {
		made[a.Origin] = append(made[a.Origin], a)
	}
	return made, nil
}

// importsPage is how many channels are asked for at once.
const importsPage = 200

// Imports are all channels that imports made or are filling, by name.
func Imports(ctx context.Context, api Channels) ([]chat.AdminChannel, error) {
	var all []chat.AdminChannel
	for after := ""; ; {
		page, err := api.Imports(ctx, after, importsPage)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Channels...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}

// forEach works on several channels at once and stops at the first error.
func forEach(ctx context.Context, channels []*channel, do func(context.Context, *channel) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(channelConcurrency)
	for _, c := range channels {
		g.Go(func() error { return do(ctx, c) })
	}
	return g.Wait()
}

// ErrDiffers is that the API gives something else than the file.
var ErrDiffers = errors.New("the workspace differs from the file")
