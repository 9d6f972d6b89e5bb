package channel

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/store/history"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// CheckMentions returns the error with which a server would now refuse the mentions in p, if p does not
// go to a direct conversation. It is for callers that accept text and post it later.
func CheckMentions(ctx context.Context, dir Directory, p Post) error {
	named, _, err := namedMentions(ctx, dir, p)
	if err != nil {
		return err
	}
	_, err = permitMentions(ctx, dir, p.Channel.Place, p.Author, named)
	return err
}

// permitMentions is like checkMayNotify, but drops a bot's mention of the whole channel, because nobody would repeat its alert.
func permitMentions(ctx context.Context, dir Directory, p topology.Place, u topology.UserID, mentions []topology.UserID) ([]topology.UserID, error) {
	err := checkMayNotify(ctx, dir, p, u, mentions)
	if problem.Is(err, problem.Denied) && dir.IsBot(ctx, p, u) {
		return slices.DeleteFunc(mentions, func(m topology.UserID) bool { return m == change.MentionAll }), nil
	}
	return mentions, err
}

// checkMayNotify returns an error if mentions include the whole channel and u may not notify it.
func checkMayNotify(ctx context.Context, dir Directory, p topology.Place, u topology.UserID, mentions []topology.UserID) error {
	if !slices.Contains(mentions, change.MentionAll) {
		return nil
	}
	rules, err := dir.Permissions(ctx, p)
	if err != nil || rules.NotifyEveryone == chat.AllowEveryone {
		return err
	}
	if allowed, err := dir.HasLevel(ctx, p, u, rules.NotifyEveryone); allowed || err != nil {
		return err
	}
	who := "only admins can"
	if rules.NotifyEveryone == chat.AllowMembers {
		who = "guests cannot"
	}
	return problem.New(problem.Denied, "%s use @channel, @here or @everyone in this workspace; remove the mention", who)
}

// editRefusals holds the errors that the workspace's permissions have for an edit. Whether they apply
// depends on the message's state when the edit is staged.
type editRefusals struct {
	window, mention error
}

// prepareEdit resolves the mentions of an edit, and looks up the permissions that apply to it.
func (op *amendOp) prepareEdit(ctx context.Context) (err error) {
	if op.Erasure {
		return nil
	}
	sh := op.channel.sh
	op.mentions, err = sh.resolveMentions(ctx, Post{Channel: op.Channel, Author: op.User, Text: op.Text}, op.info.Direct)
	if err != nil {
		return err
	}
	rules, err := sh.s.dir.Permissions(ctx, op.Channel.Place)
	if err != nil {
		return err
	}
	if !rules.AllowsEdit(sh.s.now().Sub(time.UnixMicro(op.message.target.TS))) {
		op.refusals.window = &problem.Error{
			Kind: problem.Denied, Field: chat.EditWindowField,
			Msg: chat.EditWindowField + ": the workspace's time limit for editing this message has passed; post a new message",
		}
	}
	if !op.info.Direct {
		op.mentions, op.refusals.mention = permitMentions(ctx, sh.s.dir, op.Channel.Place, op.User, op.mentions)
	}
	return nil
}

// checkPermissions enforces the refusals on an edit of m. An edit may keep a mention of everyone. The edit
// window does not apply to the removal of a file, or to a message that is being streamed.
func (op *amendOp) checkPermissions(d *draft, m *messageState) error {
	if op.refusals.window != nil && (m.text != op.Text || m.rich != op.Rich || op.attachesNew(m.files)) {
		if rich := history.RichToWire(m.rich); rich == nil || rich.Stream != chat.StreamOpen {
			return op.refusals.window
		}
	}
	if m.copyOf != nil && op.twin != nil { // the reply carries the mentions of a broadcast
		m = d.state(op.twin)
	}
	if slices.Contains(m.mentions, change.MentionAll) {
		return nil
	}
	return op.refusals.mention
}
