package erasure

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/cell/store/history"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// A scan ends when it has used its budget, in which reading one message costs 1, or after scanTime.
const (
	previewBudget, stepBudget = 20_000, 5000
	requestCost, deletionCost = 10, 20
	scanTime                  = 2 * time.Second
	pageSize                  = 200
)

// cursor is a position in a workspace's history, which is ordered by channel ID, with replies before their root.
type cursor struct {
	Channel topology.ChannelID `json:"channel"` // empty before the first channel and after the last
	Seq     topology.Seq       `json:"seq"`     // the last message that is finished, with its replies
	Reply   topology.Seq       `json:"reply"`   // the last finished reply to message Seq+1
	Done    int64              `json:"done"`    // the number of finished channels
	Total   int64              `json:"total"`
}

const cursorFormat = "%d.%d.%d.%d.%s"

func (c cursor) encode() string {
	if c.Channel == "" {
		return ""
	}
	return fmt.Sprintf(cursorFormat, c.Total, c.Done, c.Seq, c.Reply, c.Channel)
}

func parseCursor(s string) (c cursor, _ error) {
	if s == "" {
		return c, nil
	}
	const limit = 1 << 40 // above any seq
	_, err := fmt.Sscanf(s, cursorFormat, &c.Total, &c.Done, &c.Seq, &c.Reply, &c.Channel)
	if err != nil || c.encode() != s || max(c.Seq, c.Reply) > limit {
		return c, problem.Field("after", "is not a valid cursor; use the next value of the previous page")
	}
	return c, nil
}

// scan finds a user's messages in a part of the history. It does not use the search index, which may lag or be absent.
type scan struct {
	deps    Deps
	place   topology.Place
	user    topology.UserID
	at      cursor
	budget  int
	collect bool // fill found and edits
	content bool // otherwise it looks only for the user's name in imported mentions

	deadline time.Time
	selected authorindex.Selection // the messages of the current channel that can concern the user
	// participants are those of the current channel, and reminders those of the conversation in which a bot posts
	// the reminders that the user wrote.
	participants, reminders directory.UserList

	label *regexp.Regexp // of a mention of the user

	edits                      []channel.Amendment // they remove labels
	found                      []match
	messages, files, fileBytes int64 // excluding deleted messages
}

// match is a message of the user.
type match struct {
	channel           topology.ChannelID
	id                topology.MessageID
	deleted, hasFiles bool
}

// fromChannels selects the imported channels and, for content, those that can have messages of the user in the pattern $3. An
// imported conversation can have authors who had left it.
func (s *scan) fromChannels() string {
	return ` FROM channels` + where + `(import_digest <> '' OR ` + strconv.FormatBool(s.content) + ` AND (participants = '' OR participants LIKE $3))`
}

func (s *scan) pattern() string { return "%" + string(s.user) + "%" }

// run advances the cursor. The history has ended if it has no channel afterwards.
func (s *scan) run(ctx context.Context) (err error) {
	if s.reminders, err = s.deps.Directory.ReminderParticipants(ctx, s.place, s.user); err != nil {
		return err
	}
	s.label = regexp.MustCompile(`((?:<|\\u003c)@` + regexp.QuoteMeta(string(s.user)) + `)\|[^<>]*?(>|\\u003e)`) // also in JSON
	if s.at.Channel == "" {
		total, err := directory.Query(ctx, s.deps.Directory, s.place, scanValue[int64], `SELECT COUNT(*)`+s.fromChannels(), s.pattern())
		if err != nil {
			return err
		}
		s.at.Total = total[0]
	}
	s.deadline = time.Now().Add(scanTime)
	err = s.seek(ctx, ">=")               // the cursor's channel may have been deleted
	s.deadline = time.Now().Add(scanTime) // so that the scan advances even if the index does not
	for err == nil && s.at.Channel != "" && !s.exhausted() {
		err = s.readPage(ctx)
	}
	return err
}

func (s *scan) exhausted() bool { return s.budget <= 0 || time.Now().After(s.deadline) }

func (s *scan) channel() topology.ChannelRef {
	return topology.ChannelRef{Place: s.place, Channel: s.at.Channel}
}

// listedChannel is a channel that a scan covers.
type listedChannel struct {
	id           topology.ChannelID
	participants directory.UserList
}

func scanListedChannel(row directory.Scanner) (c listedChannel, err error) {
	err = row.Scan(&c.id, &c.participants)
	return c, err
}

// seek moves to the first channel that has selected messages, among those whose ID has the given relation to the cursor's.
func (s *scan) seek(ctx context.Context, relation string) error {
	for after := s.at.Channel; ; relation = ">" {
		listed, err := directory.Query(ctx, s.deps.Directory, s.place, scanListedChannel,
			`SELECT id, participants`+s.fromChannels()+` AND id `+relation+` $4 ORDER BY id LIMIT $5`,
			s.pattern(), after, authorindex.SearchChannels)
		if err != nil {
			return err
		}
		if len(listed) == 0 {
			s.at = cursor{Done: s.at.Done, Total: s.at.Done}
			return nil
		}
		if after != s.at.Channel && s.exhausted() { // the next scan continues at this channel
			s.enter(listed[0])
			s.budget = 0
			return nil
		}
		skipped, err := s.selectFirst(ctx, listed)
		if err != nil {
			return err
		}
		if s.at.Done += int64(skipped); skipped < len(listed) {
			s.enter(listed[skipped])
			return nil
		}
		after = listed[skipped-1].id
	}
}

// selectFirst selects the messages of the first channel that may have some, and returns its index, or len(listed).
func (s *scan) selectFirst(ctx context.Context, listed []listedChannel) (i int, err error) {
	if reminders := slices.IndexFunc(listed, func(c listedChannel) bool { return s.holdsReminders(c.participants) }); reminders >= 0 {
		listed = listed[:reminders]
	}
	ids := collect.Map(listed, func(c listedChannel) topology.ChannelID { return c.id })
	if i, s.selected, err = s.deps.Authors.First(ctx, s.place, s.user, ids, s.deadline); i == len(ids) {
		s.selected = authorindex.All() // for the reminders, whose author is a bot
	}
	return i, err
}

func (s *scan) holdsReminders(participants directory.UserList) bool {
	return s.reminders != "" && participants == s.reminders
}

func (s *scan) enter(c listedChannel) {
	if s.participants = c.participants; c.id != s.at.Channel {
		s.at = cursor{Channel: c.id, Done: s.at.Done, Total: max(s.at.Total, s.at.Done+1)}
	}
}

func (s *scan) readPage(ctx context.Context) (err error) {
	var page []history.Message
	if q, ok := s.selected.Roots(s.at.Seq, pageSize); ok {
		page, err = s.deps.Channels.Page(ctx, s.channel(), q)
	}
	if err != nil {
		return err
	}
	s.budget -= requestCost
	if len(page) == 0 {
		s.at.Done++
		return s.seek(ctx, ">")
	}
	for i := range page {
		m := &page[i]
		if m.Seq != s.at.Seq+1 { // the messages in between have expired or are not selected
			s.at.Seq, s.at.Reply = m.Seq-1, 0
		}
		if finished, err := s.readThread(ctx, m); err != nil || !finished {
			return err
		}
		s.visit(m)
		s.at.Seq, s.at.Reply = m.Seq, 0
	}
	return nil
}

func (s *scan) readThread(ctx context.Context, root *history.Message) (finished bool, _ error) {
	for uint64(s.at.Reply) < root.ReplyCount {
		after, n := s.selected.Replies(root.Seq, s.at.Reply, pageSize)
		if n == 0 {
			break
		}
		replies, err := s.deps.Channels.Thread(ctx, s.channel(), root.ID, after, n)
		if err != nil || len(replies) == 0 {
			return true, err
		}
		s.budget -= requestCost
		for i := range replies {
			s.visit(&replies[i])
			s.at.Reply = replies[i].Seq
		}
		if s.exhausted() {
			return false, nil
		}
	}
	return true, nil
}

func (s *scan) visit(m *history.Message) {
	s.budget--
	if !s.content || m.Author != s.user && !s.holdsReminders(s.participants) {
		s.removeLabels(m)
		return
	}
	if s.collect {
		s.budget -= deletionCost
		s.found = append(s.found, match{channel: s.at.Channel, id: m.ID, deleted: m.IsDeleted(), hasFiles: len(m.Files) > 0})
	}
	if m.IsDeleted() || m.Root == "" && m.Flags&change.Broadcast != 0 { // a broadcast counts as its reply
		return
	}
	s.messages++
	for _, f := range m.Files {
		s.files, s.fileBytes = s.files+1, s.fileBytes+f.Size
	}
}

// removeLabels plans an edit of a message that has the user's name in a mention, as imports of release 0.2.0 stored it.
func (s *scan) removeLabels(m *history.Message) {
	text, rich := s.label.ReplaceAllString(m.Text, "$1$2"), s.label.ReplaceAllString(m.Rich, "$1$2")
	if isCopy := m.Root == "" && m.Flags&change.Broadcast != 0; !s.collect || isCopy || text == m.Text && rich == m.Rich {
		return // a copy changes with its reply
	}
	s.budget -= deletionCost
	s.edits = append(s.edits, channel.Amendment{
		Channel: s.channel(), Kind: change.Edited, Message: m.ID, User: m.Author, Text: text, Rich: rich, Version: m.Version(), Admin: true, Erasure: true,
	})
}
