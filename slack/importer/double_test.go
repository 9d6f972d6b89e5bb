package importer_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// workspace is an in-memory fake of the import API that enforces the same rules as the server.
type workspace struct {
	mu       sync.Mutex
	users    []chat.User
	origins  map[string]topology.UserID
	emails   map[string][]topology.UserID
	channels []*channel
	made     int
	pageMax  int // if set, pages end after this many messages, as they do when messages are large
	files    map[topology.FileID]*storedFile
	records  map[string]chat.ImportRecord

	groups       []chat.UserGroup
	groupMembers []topology.UserID // those of the last update

	// before and after are hooks that run around each mutating call and can fail it. They receive
	// the call's name and the channel.
	before, after func(call, channel string) error
}

type storedFile struct {
	chat.File
	attached bool
}

type channel struct {
	chat.AdminChannel
	said    []chat.Message // in log order
	members []topology.UserID
}

func newWorkspace(people ...string) *workspace {
	w := &workspace{origins: map[string]topology.UserID{}, emails: map[string][]topology.UserID{}}
	w.files, w.records = map[topology.FileID]*storedFile{}, map[string]chat.ImportRecord{}
	for _, name := range people {
		w.add(name, name)
	}
	return w
}

func (w *workspace) add(name, display string) chat.User {
	w.made++
	u := chat.User{ID: topology.UserID(fmt.Sprintf("UP%05d", w.made)), Name: name, DisplayName: display}
	w.users = append(w.users, u)
	return u
}

// change applies a mutation under the lock, between the before and after hooks.
func (w *workspace) change(ctx context.Context, call, channel string, do func() error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := ctx.Err(); err != nil {
		return problem.Wrap(err, problem.Unknown, "no answer")
	}
	if w.before != nil {
		if err := w.before(call, channel); err != nil {
			return err
		}
	}
	if err := do(); err != nil {
		return err
	}
	if w.after != nil {
		return w.after(call, channel)
	}
	return nil
}

func (w *workspace) named(name string) (u chat.User, ok bool) {
	i := slices.IndexFunc(w.users, func(u chat.User) bool { return markup.Fold(u.Name) == markup.Fold(name) })
	if i < 0 {
		return u, false
	}
	return w.users[i], true
}

func (w *workspace) byID(id topology.UserID) (u chat.User, ok bool) {
	i := slices.IndexFunc(w.users, func(u chat.User) bool { return u.ID == id })
	if i < 0 {
		return u, false
	}
	return w.users[i], true
}

func (w *workspace) PutPeople(ctx context.Context, r chat.PutUsersRequest) (out chat.PutUsersResponse, err error) {
	put := func() error {
		for _, n := range r.Users {
			u, outcome, err := w.put(n)
			if err != nil {
				return err
			}
			out.Users, out.Outcomes = append(out.Users, u), append(out.Outcomes, outcome)
		}
		return nil
	}
	if !r.DryRun {
		return out, w.change(ctx, "people", "", put)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	users, origins, emails, made := w.users, w.origins, w.emails, w.made
	w.origins, w.emails = maps.Clone(origins), maps.Clone(emails)
	err = put()
	for i := range out.Users {
		if out.Outcomes[i] == chat.UserAdded {
			out.Users[i].ID = ""
		}
	}
	w.users, w.origins, w.emails, w.made = users, origins, emails, made
	return out, err
}

func (w *workspace) put(n chat.NewUser) (chat.User, string, error) {
	team := n.Origin[:strings.LastIndex(n.Origin, "/")+1]
	email := strings.ToLower(strings.TrimSpace(n.Email))
	join := func(id topology.UserID) {
		w.origins[n.Origin] = id
		if email != "" && !slices.Contains(w.emails[email], id) {
			w.emails[email] = append(slices.Clip(w.emails[email]), id)
		}
	}
	if id, ok := w.origins[n.Origin]; ok && (n.UserID == "" || n.UserID == id) {
		u, _ := w.byID(id)
		return u, chat.UserFound, nil
	}
	if n.UserID != "" {
		u, ok := w.byID(n.UserID)
		if !ok {
			return u, "", problem.Field("user_id", "names nobody")
		}
		join(u.ID)
		return u, chat.UserJoined, nil
	}
	if same := w.emails[email]; email != "" && len(same) > 0 && n.Exported.Separate {
		email = ""
	} else if email != "" && len(same) == 1 {
		other := false
		for o, id := range w.origins {
			other = other || (id == same[0] && strings.HasPrefix(o, team))
		}
		if !other {
			u, _ := w.byID(same[0])
			join(u.ID)
			return u, chat.UserJoined, nil
		}
	}
	name := n.Name
	for i := 2; ; i++ {
		if _, taken := w.named(name); !taken {
			break
		}
		name = fmt.Sprintf("%s-%d", n.Name, i)
	}
	u := w.add(name, n.DisplayName)
	join(u.ID)
	return u, chat.UserAdded, nil
}

func (w *workspace) Users(context.Context, string, int) (chat.UserPage, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return chat.UserPage{Users: slices.Clone(w.users)}, nil
}

func (*workspace) RequestAdminAccess(context.Context, topology.ChannelID, string) error { return nil }

func (w *workspace) AllChannels(context.Context, string, int) (p chat.ChannelPage, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.channels {
		if !r.Importing {
			p.Channels = append(p.Channels, r.Channel)
		}
	}
	return p, nil
}

func (w *workspace) Imports(context.Context, string, int) (p chat.ImportsPage, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.channels {
		if r.ImportDigest != "" {
			p.Channels = append(p.Channels, r.AdminChannel)
		}
	}
	slices.SortFunc(p.Channels, func(a, b chat.AdminChannel) int { return cmp.Compare(a.Name, b.Name) })
	return p, nil
}

func (w *workspace) channel(is func(*channel) bool) (*channel, error) {
	if i := slices.IndexFunc(w.channels, is); i >= 0 {
		return w.channels[i], nil
	}
	return nil, problem.New(problem.NotFound, "no such channel")
}

func (w *workspace) AdminCreateChannel(ctx context.Context, r chat.AdminChannelRequest) (out chat.AdminChannel, err error) {
	return out, w.change(ctx, "create", r.Name, func() error {
		if old, err := w.channel(func(o *channel) bool { return o.Name == r.Name }); err == nil {
			if r.ImportDigest == "" || old.ImportDigest != r.ImportDigest {
				return problem.New(problem.Conflict, "the name is taken")
			}
			out = old.AdminChannel
			return nil
		}
		w.made++
		out = chat.AdminChannel{
			ID: topology.ChannelID(fmt.Sprintf("CP%05d", w.made)), Name: r.Name, Topic: r.Topic, Private: r.Private,
			Importing: r.ImportDigest != "", ImportDigest: r.ImportDigest, Origin: r.Origin, Rev: 1,
		}
		w.channels = append(w.channels, &channel{AdminChannel: out})
		return nil
	})
}

func (w *workspace) AdminChannel(_ context.Context, name string) (chat.AdminChannel, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, err := w.channel(func(r *channel) bool { return r.Name == name })
	if err != nil {
		return chat.AdminChannel{}, err
	}
	return r.AdminChannel, nil
}

func (w *workspace) DeleteChannel(ctx context.Context, ch topology.ChannelID, atRev topology.Rev) error {
	return w.change(ctx, "delete", string(ch), func() error {
		r, err := w.channel(func(r *channel) bool { return r.ID == ch })
		if err != nil {
			return err
		}
		if atRev != 0 && atRev != r.Rev {
			return problem.New(problem.Conflict, "the channel is at rev %d", r.Rev)
		}
		w.channels = slices.DeleteFunc(w.channels, func(r *channel) bool { return r.ID == ch })
		return nil
	})
}

func (w *workspace) Members(_ context.Context, ch topology.ChannelID, _ string, _ int) (chat.MemberPage, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, err := w.channel(func(r *channel) bool { return r.ID == ch })
	if err != nil {
		return chat.MemberPage{}, err
	}
	return chat.MemberPage{UserIDs: slices.Clone(r.members)}, nil
}

func (w *workspace) AddMembers(ctx context.Context, ch topology.ChannelID, us []topology.UserID) (rev topology.Rev, err error) {
	return rev, w.change(ctx, "members", string(ch), func() error {
		r, err := w.channel(func(r *channel) bool { return r.ID == ch })
		if err != nil {
			return err
		}
		if r.Importing {
			return problem.New(problem.Conflict, "the channel is being imported")
		}
		before := len(r.members)
		for _, u := range us {
			if _, ok := w.byID(u); !ok {
				return problem.Field("user_ids", "%q is nobody", u)
			}
			if !slices.Contains(r.members, u) {
				r.members = append(r.members, u)
			}
		}
		if r.MemberCount = len(r.members); before < len(r.members) {
			r.Rev++
		}
		rev = r.Rev
		return nil
	})
}

func (w *workspace) RemoveMember(ctx context.Context, ch topology.ChannelID, u topology.UserID) (rev topology.Rev, err error) {
	return rev, w.change(ctx, "remove", string(ch), func() error {
		r, err := w.channel(func(r *channel) bool { return r.ID == ch })
		if err != nil {
			return err
		}
		r.members = slices.DeleteFunc(r.members, func(m topology.UserID) bool { return m == u })
		r.MemberCount = len(r.members)
		r.Rev++
		rev = r.Rev
		return nil
	})
}

func (w *workspace) Import(ctx context.Context, ch topology.ChannelID, b chat.ImportRequest) (out chat.ImportResponse, err error) {
	return out, w.change(ctx, "import", string(ch), func() error {
		r, err := w.channel(func(r *channel) bool { return r.ID == ch })
		switch {
		case err != nil:
			return err
		case len(b.Messages) == 0 || len(b.Messages) > chat.ImportBatchMax:
			return problem.Field("messages", "must hold 1 to %d", chat.ImportBatchMax)
		case r.Importing && b.From != r.Imported, !r.Importing && (b.AtRev != r.Rev || r.Posted):
			return problem.New(problem.Conflict, "the channel is elsewhere")
		}
		var last chat.Timestamp
		for _, m := range r.said {
			last = max(last, m.TS)
		}
		said, seq := r.said, r.Seq
		for i, m := range b.Messages {
			if m.TS <= last {
				return problem.Field(fmt.Sprintf("messages[%d].ts", i), "must be later")
			}
			last = m.TS
			if _, ok := w.byID(m.UserID); !ok || m.Text == "" && len(m.FileIDs) == 0 {
				return problem.Field(fmt.Sprintf("messages[%d]", i), "has no author or no text")
			}
			in := chat.Message{MessageID: topology.MessageID(fmt.Sprintf("%s-%019d", ch, m.TS)), ChannelID: ch, TS: m.TS, UserID: m.UserID, Text: m.Text}
			in.EditedTS = m.EditedTS
			for _, id := range m.FileIDs {
				f := w.files[id]
				if f == nil || f.attached {
					return problem.Field(fmt.Sprintf("messages[%d].file_ids", i), "must be unposted uploads")
				}
				f.attached, in.Files = true, append(in.Files, f.File)
			}
			if m.RootSeq == 0 {
				seq++
				in.Seq = seq
			} else {
				root := slices.IndexFunc(said, func(o chat.Message) bool { return o.ThreadRoot == nil && o.Seq == m.RootSeq })
				if root < 0 {
					return problem.Field(fmt.Sprintf("messages[%d].root_seq", i), "names no message before it")
				}
				id := said[root].MessageID
				in.ThreadRoot = &id
			}
			said = append(slices.Clip(said), in)
		}
		r.said, r.Seq, r.Rev = said, seq, r.Rev+topology.Rev(len(b.Messages))
		if r.Importing {
			r.Imported += uint64(len(b.Messages))
		}
		out = chat.ImportResponse{Imported: r.Imported, Rev: r.Rev}
		return nil
	})
}

func (w *workspace) FinishImport(ctx context.Context, ch topology.ChannelID) (out chat.AdminChannel, err error) {
	return out, w.change(ctx, "finish", string(ch), func() error {
		r, err := w.channel(func(r *channel) bool { return r.ID == ch })
		if err != nil {
			return err
		}
		r.Importing, r.Imported = false, 0
		out = r.AdminChannel
		return nil
	})
}

// post adds a message as if a user had posted it. The caller must hold mu while an import is
// running.
func (w *workspace) post(name, text string) {
	r, err := w.channel(func(r *channel) bool { return r.Name == name })
	if err != nil {
		panic(err)
	}
	r.Seq++
	r.Rev++
	r.Posted = true
	r.said = append(r.said, chat.Message{
		MessageID: topology.MessageID(fmt.Sprintf("%s-%09d", r.ID, len(r.said)+1)), ChannelID: r.ID, Seq: r.Seq, TS: 2_000_000_000_000_000 + chat.Timestamp(r.Seq),
		UserID: w.users[0].ID, Text: text, ClientMsgID: "key",
	})
}

func (w *workspace) page(ch topology.ChannelID, root *topology.MessageID, after topology.MessageID, limit int) (p chat.MessagePage, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, err := w.channel(func(r *channel) bool { return r.ID == ch })
	if err != nil {
		return p, err
	}
	for _, m := range r.said {
		if (m.ThreadRoot == nil) != (root == nil) || (root != nil && *m.ThreadRoot != *root) || (after != "0" && m.MessageID <= after) {
			continue
		}
		if len(p.Messages) == cmp.Or(w.pageMax, limit) {
			p.HasMore = true
			break
		}
		for _, o := range r.said {
			if o.ThreadRoot != nil && *o.ThreadRoot == m.MessageID {
				m.ReplyCount++
			}
		}
		p.Messages = append(p.Messages, m)
	}
	return p, nil
}

func (w *workspace) After(_ context.Context, ch topology.ChannelID, after topology.MessageID, limit int) (chat.MessagePage, error) {
	return w.page(ch, nil, after, limit)
}

func (w *workspace) Replies(_ context.Context, ch topology.ChannelID, root, after topology.MessageID, limit int) (chat.MessagePage, error) {
	return w.page(ch, &root, after, limit)
}

// Archived channels and direct conversations are tested against the real API, in cell/api.

func (w *workspace) UpdateChannel(context.Context, topology.ChannelID, chat.UpdateChannelRequest) (chat.Channel, error) {
	return chat.Channel{}, problem.New(problem.Unsupported, "the fake workspace cannot archive channels")
}

func (w *workspace) FinishDMImportOpen(context.Context, topology.ChannelID, []topology.UserID, []topology.UserID) error {
	return problem.New(problem.Unsupported, "the fake workspace has no direct conversations")
}
