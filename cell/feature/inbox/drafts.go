package inbox

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// draftWritersMax is the number of clients whose last write a draft remembers. Their entries and
// chat.DraftBytesMax must fit in readstate.ValueBytesMax.
const draftWritersMax = 8

// draft is a decoded Draft record. Its value is a line of writers, followed by the text. The writers
// stay after a deletion, so that a delayed or repeated request cannot restore a draft that was sent.
type draft struct {
	record  readstate.Record
	writers []string // "client ID:client seq", most recent first
	text    string
}

func decodeDraft(r readstate.Record) draft {
	writers, text, _ := strings.Cut(r.Value, "\n")
	return draft{record: r, writers: strings.Fields(writers), text: text}
}

func (d draft) wire() chat.Draft {
	_, root, _ := strings.Cut(d.record.Item, "/")
	return chat.Draft{ChannelID: d.record.Channel, ThreadRoot: topology.MessageID(root), Text: d.text, Version: d.record.Version}
}

// lastWrite returns a client's index among the writers, or -1, and the seq of its last write.
func (d draft) lastWrite(client string) (index int, seq uint64) {
	for i, w := range d.writers {
		if id, n, _ := strings.Cut(w, ":"); client != "" && id == client {
			return i, number[uint64](n)
		}
	}
	return -1, 0
}

// with returns the draft after a request.
func (d draft) with(q chat.SaveDraftRequest) draft {
	d.writers = slices.DeleteFunc(slices.Clone(d.writers), func(w string) bool { return strings.HasPrefix(w, q.ClientID+":") })
	d.writers = slices.Insert(d.writers, 0, q.ClientID+":"+strconv.FormatUint(q.ClientSeq, 10))
	d.writers, d.text = d.writers[:min(len(d.writers), draftWritersMax)], q.Text
	d.record.Value = strings.Join(d.writers, " ") + "\n" + d.text
	if d.record.Version++; d.text == "" {
		d.record.Version++ // a deletion wins the merge with a concurrent save
	}
	return d
}

func draftItem(ch topology.ChannelID, root topology.MessageID) string {
	return string(ch) + "/" + string(root)
}

// Drafts returns a page of a user's drafts in the channels that they can read.
func (s *Service) Drafts(ctx context.Context, u readstate.User, after string) (out chat.DraftPage, err error) {
	rs, err := s.storedDrafts(ctx, u)
	if err == nil {
		rs, err = s.visibleFlags(ctx, rs)
	}
	drafts := make([]chat.Draft, len(rs))
	for i, r := range rs {
		drafts[i] = decodeDraft(r).wire()
	}
	out.Drafts, out.Next, out.HasMore = paging.After(drafts, after, func(d *chat.Draft) string { return draftItem(d.ChannelID, d.ThreadRoot) })
	return out, err
}

// Draft returns a user's draft for a channel or thread. Its text is empty if there is none.
func (s *Service) Draft(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (chat.Draft, error) {
	d, err := s.loadDraft(ctx, u, ch, root)
	return d.wire(), err
}

// SaveDraft saves a draft, or deletes it if the text is empty, and returns the current one. The caller
// must check that the user can read the channel, unless the request deletes an existing draft.
func (s *Service) SaveDraft(ctx context.Context, u readstate.User, ch topology.ChannelID, q chat.SaveDraftRequest) (chat.SavedDraft, error) {
	if len(q.Text) > chat.DraftBytesMax {
		return chat.SavedDraft{}, problem.Field("text", "a draft can have at most %d bytes", chat.DraftBytesMax)
	}
	if q.ClientID != "" && q.ClientSeq == 0 {
		return chat.SavedDraft{}, problem.Field("client_seq", "must be at least 1 if client_id is set")
	}
	d, err := s.loadDraft(ctx, u, ch, q.ThreadRoot)
	if err != nil {
		return chat.SavedDraft{}, err
	}
	switch writer, seq := d.lastWrite(q.ClientID); {
	case writer >= 0 && q.ClientSeq <= seq: // store the record again, because the first attempt may not be durable
	case q.Version != nil && *q.Version != d.record.Version && writer != 0 && d.text != "" && d.text != q.Text:
		return chat.SavedDraft{Draft: d.wire(), Conflict: true}, nil
	default:
		if err := s.checkNewDraft(ctx, d, q); err != nil {
			return chat.SavedDraft{}, err
		}
		d = d.with(q)
	}
	event := chat.Encode(chat.DraftEvent{Type: chat.TypeDraft, Draft: d.wire()})
	return chat.SavedDraft{Draft: d.wire()}, s.put(ctx, u, router.Notice{Kind: router.NoticeEvent, Event: string(event)}, d.record)
}

// checkNewDraft checks the thread and the limit if a request creates a draft. Concurrent requests can
// exceed the limit slightly.
func (s *Service) checkNewDraft(ctx context.Context, d draft, q chat.SaveDraftRequest) error {
	u := d.record.User
	if q.ThreadRoot != "" && d.record.Version == 0 {
		root, err := s.Channels.Get(ctx, refOf(u, d.record.Channel), q.ThreadRoot)
		if err != nil {
			return err
		}
		if root.Root != "" {
			return problem.Field("thread_root", "must be a top-level message")
		}
	}
	if d.text != "" || q.Text == "" {
		return nil
	}
	return s.makeRoomForDraft(ctx, u)
}

// makeRoomForDraft returns Conflict if the user has reached the limit. Drafts in channels that the user has
// lost count too, but are deleted as needed, because the user cannot list them.
func (s *Service) makeRoomForDraft(ctx context.Context, u readstate.User) error {
	rs, err := s.storedDrafts(ctx, u)
	if err != nil || len(rs) < chat.DraftsMax {
		return err
	}
	visible, err := s.visibleFlags(ctx, slices.Clone(rs))
	if err != nil {
		return err
	}
	if len(visible) >= chat.DraftsMax {
		return problem.New(problem.Conflict, "you have reached the limit of %d drafts; send or delete one first", chat.DraftsMax)
	}
	excess := len(rs) - chat.DraftsMax + 1
	evicted := slices.DeleteFunc(rs, func(r readstate.Record) bool { return slices.Contains(visible, r) })[:excess]
	for i, r := range evicted {
		evicted[i] = decodeDraft(r).with(chat.SaveDraftRequest{}).record
	}
	return s.Store.PutRecords(ctx, evicted)
}

func (s *Service) loadDraft(ctx context.Context, u readstate.User, ch topology.ChannelID, root topology.MessageID) (draft, error) {
	r := readstate.Record{User: u, Channel: ch, Kind: readstate.KindDraft, Item: draftItem(ch, root)}
	found, err := s.Store.Records(ctx, []readstate.Query{readstate.Query{User: u, Kind: r.Kind}.WithItem(r.Item)})
	if err == nil && len(found[0]) > 0 {
		r = found[0][0]
	}
	return decodeDraft(r), err
}

// storedDrafts returns the records of a user's drafts that have text.
func (s *Service) storedDrafts(ctx context.Context, u readstate.User) ([]readstate.Record, error) {
	rs, err := readstate.AllRecords(ctx, s.Store, readstate.Query{User: u, Kind: readstate.KindDraft})
	return slices.DeleteFunc(rs, func(r readstate.Record) bool { return decodeDraft(r).text == "" }), err
}
