// Package agree compares what a cell's stores say of each other: the channels' logs
// are the truth, and history, the event log, the search index and the read state
// must say the same. It reads only, and expects that nobody writes meanwhile.
package agree

import (
	"context"
	"fmt"
	"time"

	"parley/cell/directory"
	"parley/cell/eventlog"
	"parley/cell/history"
	"parley/cell/msglog"
	"parley/cell/readstate"
	"parley/cell/search"
	"parley/internal/topology"
)

// Directory is what is asked of the cell's directory.
type Directory interface {
	Workspaces(ctx context.Context, after topology.WorkspaceID, limit int) ([]directory.Workspace, error)
	ListChannels(ctx context.Context, p topology.Place, u topology.UserID, admin bool, after string, limit int) ([]directory.Channel, error)
	Users(ctx context.Context, p topology.Place, after topology.UserID, limit int) ([]directory.User, error)
	ChannelsOf(ctx context.Context, p topology.Place, u topology.UserID) ([]directory.Membership, error)
	ChannelIDs(ctx context.Context, p topology.Place, after topology.ChannelID, limit int) ([]topology.ChannelID, error)
	Purges(ctx context.Context, after uint64, limit int) ([]directory.Purge, error)
}

// Stores are what is compared.
type Stores struct {
	Directory Directory
	Log       msglog.Store
	History   history.Store
	Events    eventlog.Log
	Marks     readstate.Store
	Index     search.Index
	Keepers   []Keeper // are looked through for channels that are not there
	// Patience is how long history's marks may take to say what its rows do: an owner
	// writes them every ten seconds.
	Patience time.Duration
}

// Names of the stores in a Difference.
const (
	InLog       = "message log"
	InHistory   = "history"
	InEvents    = "event log"
	InReadState = "read state"
	InIndex     = "search index"
)

// Difference is one thing that two stores do not agree on.
type Difference struct {
	Store   string             `json:"store"` // the one that is wrong, as the message log has it
	Channel topology.ChannelID `json:"channel,omitempty"`
	What    string             `json:"what"`
}

// Counts is how much was compared.
type Counts struct {
	Workspaces int    `json:"workspaces"`
	Channels   int    `json:"channels"`
	Changes    uint64 `json:"changes"`
	Messages   uint64 `json:"messages"`
	Replies    uint64 `json:"replies"`
	Events     uint64 `json:"events"`
	Documents  uint64 `json:"documents"`
	Users      int    `json:"users"`
	Marks      int    `json:"marks"`
	Mentions   uint64 `json:"mentions"`
}

// Report is what was found. Differences holds the first DifferencesMax of Differ.
type Report struct {
	Counts
	Differ      uint64       `json:"differ"`
	Differences []Difference `json:"differences"`
	Waiting     []Waiting    `json:"waiting"` // deleted, and to be forgotten: no difference
}

// DifferencesMax bounds those that are told: one cause makes thousands.
const DifferencesMax = 100

func (r *Report) add(store string, ch topology.ChannelID, format string, args ...any) {
	r.Differ++
	if len(r.Differences) < DifferencesMax {
		r.Differences = append(r.Differences, Difference{store, ch, fmt.Sprintf(format, args...)})
	}
}

// checker is one run. It holds some 40 bytes for each message of one channel,
// and one counter for each mentioned user of a workspace and channel.
type checker struct {
	Stores
	report Report
	events map[topology.ChannelRef]*eventHead
	// expired are partitions whose first events retention took.
	expired [topology.Shards]bool
	began   time.Time
	// behind are channels whose marks were below their log's head.
	behind map[topology.ChannelRef]topology.Rev
	known  knownChannels
	// progress is told after each channel.
	progress func(Counts)
}

// pageSize is how many rows are asked for at once.
const pageSize = 500

// Compare compares everything in the cell. progress may be nil.
func Compare(ctx context.Context, s Stores, progress func(Counts)) (Report, error) {
	if progress == nil {
		progress = func(Counts) {}
	}
	c := &checker{
		Stores: s, events: map[topology.ChannelRef]*eventHead{}, progress: progress, report: Report{Differences: []Difference{}, Waiting: []Waiting{}},
		began: time.Now(), behind: map[topology.ChannelRef]topology.Rev{},
	}
	if err := c.loadPurges(ctx); err != nil {
		return c.report, err
	}
	if err := c.readEvents(ctx); err != nil {
		return c.report, err
	}
	var after topology.WorkspaceID
	for {
		rows, err := c.Directory.Workspaces(ctx, after, pageSize)
		if err != nil {
			return c.report, err
		}
		if len(rows) == 0 {
			if err := c.findOrphans(ctx); err != nil {
				return c.report, err
			}
			return c.report, c.awaitCheckpoints(ctx)
		}
		for _, w := range rows {
			after = w.ID
			if !shouldCheck(w) {
				continue
			}
			if err := c.checkWorkspace(ctx, w.Place()); err != nil {
				return c.report, err
			}
		}
	}
}

func (c *checker) checkWorkspace(ctx context.Context, p topology.Place) error {
	c.report.Workspaces++
	if err := c.loadChannels(ctx, p); err != nil {
		return err
	}
	m := workspaceMentions{}
	for after := ""; ; {
		chs, err := c.Directory.ListChannels(ctx, p, "", true, after, pageSize)
		if err != nil {
			return err
		}
		if len(chs) == 0 {
			return c.checkReadStates(ctx, p, m)
		}
		for _, ch := range chs {
			if err := c.checkChannel(ctx, topology.ChannelRef{Place: p, Channel: ch.ID}, m); err != nil {
				return err
			}
			c.progress(c.report.Counts)
			after = ch.Name
		}
	}
}
