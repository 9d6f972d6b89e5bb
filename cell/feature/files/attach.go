package files

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// importKey is the PostKey of imported files. A post's key cannot contain a control character.
	importKey = "\x01import"
	// editKeyPrefix and a message ID form the PostKey of the files that an edit attaches to that message.
	editKeyPrefix = "\x01edit:"
	// retryWindow is how long a post can be retried with its files. It ends before the channel server
	// forgets the post's key, after which a retry would attach the files to a second message.
	retryWindow = 24*time.Hour - time.Minute
	// logPage is the number of changes read from the log at a time.
	logPage = 1000
)

// Post commits a message with the author's unposted files. It is as idempotent as a post without files.
func (s *Service) Post(ctx context.Context, p channel.Post, ids []topology.FileID) (change.Change, error) {
	if len(ids) > chat.FilesPerMessageMax {
		return change.Change{}, problem.Field("file_ids", "must have at most %d files", chat.FilesPerMessageMax)
	}
	if p.Key == importKey || strings.HasPrefix(p.Key, editKeyPrefix) || len(p.Key) > chat.ClientMsgIDBytesMax {
		return change.Change{}, problem.Field("client_msg_id", "must have at most %d bytes and no control characters", chat.ClientMsgIDBytesMax)
	}
	p.Key = cmp.Or(p.Key, rand.Text())
	held, err := s.claim(ctx, p.Channel, p.Author, p.Key, ids)
	if err != nil {
		return change.Change{}, err
	}
	p.Files = attachments(held)
	done, err := s.channels.Post(ctx, p)
	if err != nil {
		s.settleAfter(ctx, p.Channel, held, err)
		return done, err
	}
	posts := postsByFile{}
	posts.add(&done)
	s.logUnsettled(p.Channel, s.settle(ctx, p.Channel.Place, held, posts))
	return done, nil
}

// Import commits a batch of imported messages. ids lists each message's files, which the importer,
// by, has uploaded.
func (s *Service) Import(ctx context.Context, im channel.Import, by topology.UserID, ids [][]topology.FileID) (uint64, error) {
	if slices.ContainsFunc(ids, func(of []topology.FileID) bool { return len(of) > chat.FilesPerMessageMax }) {
		return 0, problem.Field("file_ids", "must have at most %d files", chat.FilesPerMessageMax)
	}
	held, err := s.claim(ctx, im.Channel, by, importKey, slices.Concat(ids...))
	if err != nil {
		return 0, err
	}
	// A batch has no idempotency key, so only the log shows whether an earlier attempt used the files.
	posts, err := s.findPosts(ctx, im.Channel, held)
	if i := slices.IndexFunc(held, func(f File) bool { return posts[f.ID] != nil }); i >= 0 {
		err = errImported(held[i].ID)
	}
	if err != nil {
		s.settleAfter(ctx, im.Channel, held, err)
		return 0, err
	}
	rest := held
	for i := range im.Messages {
		im.Messages[i].Files, rest = attachments(rest[:len(ids[i])]), rest[len(ids[i]):]
	}
	n, err := s.channels.Import(ctx, im)
	s.settleAfter(ctx, im.Channel, held, err)
	return n, err
}

// Edit commits an edit that adds the author's unposted files. It ignores those that the message has, so it is idempotent.
func (s *Service) Edit(ctx context.Context, a channel.Amendment, ids []topology.FileID) (channel.Amended, error) {
	if len(ids) > chat.FilesPerMessageMax {
		return channel.Amended{}, problem.Field("file_ids", "must have at most %d files", chat.FilesPerMessageMax)
	}
	m, err := s.channels.Get(ctx, a.Channel, a.Message)
	if err != nil {
		return channel.Amended{}, err
	}
	attached := change.FileIDs(m.Files)
	ids = slices.DeleteFunc(slices.Clone(ids), func(id topology.FileID) bool { return slices.Contains(attached, id) })
	for _, id := range ids {
		if slices.Contains(m.RemovedFiles, string(id)) || slices.Contains(a.Removals(), string(id)) {
			return channel.Amended{}, problem.Field("file_ids", "%.40q cannot be both attached and removed; upload it again", id)
		}
	}
	held, err := s.claim(ctx, a.Channel, a.User, editKeyPrefix+string(m.ID), ids)
	if err != nil {
		return channel.Amended{}, err
	}
	a.Attach = new(attachments(held))
	done, err := s.DeleteMessage(ctx, a) // the edit may also remove files
	s.settleAfter(ctx, a.Channel, held, err)
	return done, err
}

// Attach commits an import's edit that adds files, which the importer, by, has uploaded.
func (s *Service) Attach(ctx context.Context, a channel.Amendment, by topology.UserID, ids []topology.FileID) error {
	if len(ids) > chat.FilesPerMessageMax || a.Version == 0 {
		return problem.Field("file_ids", "must have at most %d files, and requires version", chat.FilesPerMessageMax)
	}
	held, err := s.claim(ctx, a.Channel, by, importKey, ids)
	if err != nil {
		return err
	}
	posts, err := s.findPosts(ctx, a.Channel, held) // see Import
	if i := slices.IndexFunc(held, func(f File) bool { return posts[f.ID] != nil }); i >= 0 {
		err = errImported(held[i].ID)
	}
	if err == nil {
		a.Attach = new(attachments(held))
		_, err = s.DeleteMessage(ctx, a) // the edit may also remove files
	}
	s.settleAfter(ctx, a.Channel, held, err)
	return err
}

func attachments(files []File) (out []change.File) {
	for i := range files {
		out = append(out, change.File(files[i].Wire().File))
	}
	return out
}

// claim reserves files for a post (F2) and returns their rows. A row's Due is 0 if an earlier attempt
// of the post may still be in flight, so that settle does not release that attempt's claim.
func (s *Service) claim(
	ctx context.Context, ch topology.ChannelRef, user topology.UserID, key string, ids []topology.FileID,
) (held []File, err error) {
	if len(slices.Compact(slices.Sorted(slices.Values(ids)))) < len(ids) {
		return nil, problem.Field("file_ids", "must not list a file twice")
	}
	head, err := s.head(ctx, ch)
	if err != nil {
		return nil, err
	}
	err = Update(ctx, s.dir, ch.Place, func(tx *Tx) error {
		held = held[:0]
		for _, id := range ids {
			f, err := s.claimFile(ctx, tx, id, File{Owner: user, Channel: ch.Channel, PostKey: key, AfterRev: head})
			if err != nil {
				return err
			}
			held = append(held, f)
		}
		return nil
	})
	return held, err
}

// claimFile claims one file for the post that the Owner, Channel, PostKey and AfterRev of post describe.
func (s *Service) claimFile(ctx context.Context, tx *Tx, id topology.FileID, post File) (File, error) {
	f, err := tx.Get(ctx, id)
	if err != nil {
		return f, err
	}
	retry := f.Channel == post.Channel && f.PostKey == post.PostKey
	if err := s.checkClaim(&f, id, post.Owner, retry); err != nil {
		return f, err
	}
	if f.State == StateReady {
		f.State, f.Channel, f.PostKey, f.AfterRev, f.Due = StateClaimed, post.Channel, post.PostKey, post.AfterRev, 0
	}
	if f.State == StateClaimed {
		f.Due = max(s.after(settleDelay), f.Due+1) // identifies this attempt
		err = tx.Put(ctx, f)
	}
	if retry {
		f.Due = 0
	}
	return f, err
}

// checkClaim returns an error unless user may post f. retry means that the same post claimed it before.
func (s *Service) checkClaim(f *File, id topology.FileID, user topology.UserID, retry bool) error {
	imported := f.PostKey == importKey && f.State != StateClaimed
	switch {
	case retry && imported:
		return errImported(id)
	case f.ID != "" && f.Owner == user && retry && (f.State == StateClaimed || f.Message != "" && f.TS > s.after(-retryWindow)):
		return nil
	case f.ID == "" || f.Owner != user || f.Gone():
		return problem.Field("file_ids", "%.40q is not a file that you have uploaded, or it has expired; upload it again", id)
	case f.State == StateUploading:
		return errIncomplete(f)
	case f.State == StateClaimed:
		return problem.New(problem.Conflict, "file %s is part of a post that has not finished; retry that post with its client_msg_id, or wait a minute", id)
	case f.State != StateReady:
		return problem.New(problem.Conflict, "file %s is already in use; upload it again to attach it to another message", id)
	default:
		return nil
	}
}

func errImported(id topology.FileID) error {
	return problem.New(problem.Conflict, "file %s has already been imported", id)
}

// head returns a channel's confirmed head, or NotFound if the channel has been deleted.
func (s *Service) head(ctx context.Context, ch topology.ChannelRef) (topology.Rev, error) {
	if _, err := s.dir.Channel(ctx, ch.Place, ch.Channel); err != nil {
		return 0, err
	}
	heads, err := s.channels.Heads(ctx, []topology.ChannelRef{ch})
	if err != nil {
		return 0, err
	}
	return heads[0].Rev, nil
}

// postsByFile maps files to the first post that has them. The files of a broadcast belong to its reply.
type postsByFile map[topology.FileID]*change.Change

func (p postsByFile) add(c *change.Change) {
	for _, f := range c.Files {
		switch t := c.Target; {
		case c.Kind.IsPost() && p[f.ID] == nil:
			p[f.ID] = c
		case c.Kind == change.Edited && t != nil && (p[f.ID] == nil || t.Root != ""): // the copy's edit can precede the reply's
			p[f.ID] = &change.Change{Author: t.Author, TS: t.TS, ID: t.ID, Root: t.Root}
		}
	}
}

// findPosts searches the log for the posts of claimed files. It returns Conflict if the log has been
// trimmed since they were claimed.
func (s *Service) findPosts(ctx context.Context, ch topology.ChannelRef, claimed []File) (postsByFile, error) {
	head, err := s.head(ctx, ch)
	if err != nil {
		return nil, err
	}
	posts, after := postsByFile{}, head
	for i := range claimed {
		if claimed[i].State == StateClaimed {
			after = min(after, claimed[i].AfterRev)
		}
	}
	for after < head && slices.ContainsFunc(claimed, func(f File) bool { return posts[f.ID] == nil }) {
		events, err := s.changes.Changes(ctx, ch, after, int(min(head-after, logPage)))
		if err != nil {
			return nil, err
		}
		for i := range events {
			if after++; events[i].Rev != after {
				return nil, problem.New(problem.Conflict, "the log no longer has rev %d", after)
			}
			posts.add(&events[i].Change)
		}
	}
	return posts, nil
}

func markPosted(f *File, post *change.Change) {
	f.State, f.Due = StatePosted, 0
	f.Owner, f.TS, f.Message, f.ThreadRoot = post.Author, post.TS, post.ID, post.Root
}

// settleAfter settles the claims of a request that returned cause, which may be nil. It leaves them
// to the sweeper if the request may still commit.
func (s *Service) settleAfter(ctx context.Context, ch topology.ChannelRef, held []File, cause error) {
	if !problem.Is(cause, problem.Unknown) && ctx.Err() == nil {
		s.logUnsettled(ch, s.settleFromLog(ctx, ch, held))
	}
}

func (s *Service) settleFromLog(ctx context.Context, ch topology.ChannelRef, held []File) error {
	posts, err := s.findPosts(ctx, ch, held)
	if err != nil {
		return err
	}
	return s.settle(ctx, ch.Place, held, posts)
}

// settle ends the claims in held. A file in posts becomes posted. Any other becomes ready again,
// unless another attempt has claimed it since.
func (s *Service) settle(ctx context.Context, p topology.Place, held []File, posts postsByFile) error {
	return s.edit(ctx, p, held, func(f, was *File) {
		switch post := posts[f.ID]; {
		case post != nil && (f.State == StateClaimed || f.State == StateReady):
			f.Channel, f.PostKey = was.Channel, was.PostKey // the sweeper may have released a stalled post's claim
			markPosted(f, post)
		case f.State == StateClaimed && f.Due == was.Due:
			f.State, f.Channel, f.PostKey, f.AfterRev, f.Due = StateReady, "", "", 0, s.after(unpostedTTL)
		}
	})
}

// edit rereads files in one transaction and stores the changes that change makes. was is the row as
// the caller saw it.
func (s *Service) edit(ctx context.Context, p topology.Place, files []File, change func(f, was *File)) error {
	return Update(ctx, s.dir, p, func(tx *Tx) error {
		for i := range files {
			stored, err := tx.Get(ctx, files[i].ID)
			if err != nil {
				return err
			}
			f := stored
			if change(&f, &files[i]); stored.ID == "" || f == stored {
				continue
			}
			if err := tx.Put(ctx, f); err != nil {
				return err
			}
		}
		return nil
	})
}

// logUnsettled logs the failure of a step that the sweeper will repeat (F3).
func (s *Service) logUnsettled(ch topology.ChannelRef, err error) {
	if err != nil && !problem.Is(err, problem.Moved) {
		s.log.Info("failed to update the files of a message; the sweeper will retry", "workspace", ch.Workspace, "channel", ch.Channel, "err", err)
	}
}
