package slackapi

import (
	"context"
	"strings"
	"time"

	"parley/client"
	"parley/internal/mrkdwn"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/emoji"
	"parley/internal/wire/markup"
)

func chatPostMessage(ctx context.Context, r *request) (object, error) {
	c, err := r.content()
	if err != nil {
		return nil, err
	}
	ch, err := r.destination(ctx, r.args["channel"])
	if err != nil {
		return nil, err
	}
	message, err := r.post(ctx, ch, c, nil)
	if err != nil {
		return nil, err
	}
	return object{"channel": conversationID(ch), "ts": message["ts"], "message": message}, nil
}

// chatMeMessage posts text in italics, as the command /me does.
func chatMeMessage(ctx context.Context, r *request) (object, error) {
	r.args = args{"channel": r.args["channel"], "text": markup.Italic(r.args["text"])}
	out, err := chatPostMessage(ctx, r)
	delete(out, "message")
	return out, err
}

// post posts to a channel, in the thread that the request names, and returns the message in Slack's
// form. The client retries with one idempotency key, so the message appears once.
func (r *request) post(ctx context.Context, ch chat.Channel, c content, files []topology.FileID) (object, error) {
	if err := requireWritable(ch); err != nil {
		return nil, err
	}
	p := chat.PostRequest{Text: c.text, Rich: c.rich, FileIDs: files}
	refs := references{authors: map[topology.UserID]chat.User{r.User: r.self()}}
	if ts := r.args["thread_ts"]; ts != "" {
		root, err := r.threadRoot(ctx, ch, ts)
		if err != nil {
			return nil, err
		}
		p.ThreadRoot, p.Broadcast = &root.MessageID, r.args.flag("reply_broadcast")
		refs.roots = map[topology.MessageID]chat.Message{root.MessageID: root}
	}
	if err := r.joinToPost(ctx, ch); err != nil {
		return nil, err
	}
	posted, err := r.client.Post(ctx, ch.ID, p)
	// A cell that has failed is reported with the minimum delay, possibly after an attempt of the client that was
	// applied, so an SDK must not retry. A cell that is busy asks for a longer one, and has applied nothing.
	if problem.Is(err, problem.Unavailable) && client.RetryAfter(err) <= time.Second {
		err = problem.Wrap(err, problem.Unknown, "the workspace did not confirm the post: %s", problem.Show(err))
	}
	if err != nil {
		return nil, rename(contentError(err), problem.NotFound, "channel_not_found")
	}
	r.sent = c
	return r.slackMessage(chat.Message{
		MessageID: posted.MessageID, TS: posted.TS, UserID: r.User, Text: p.Text, Rich: p.Rich, ThreadRoot: p.ThreadRoot, Broadcast: p.Broadcast,
	}, refs), nil
}

// joinToPost makes the bot a member of a public channel, because only members can post.
func (b *bot) joinToPost(ctx context.Context, ch chat.Channel) error {
	if ch.IsMember || !b.can("chat:write.public") {
		return requireMember(ch)
	}
	_, err := b.client.Join(ctx, ch.ID)
	return rename(err, problem.NotFound, "channel_not_found")
}

// target returns the existing message that the arguments channel and tsName identify. For the
// broadcast of a reply, it returns the reply.
func (r *request) target(ctx context.Context, tsName string) (chat.Channel, chat.Message, error) {
	ch, err := r.channel(ctx, r.args["channel"])
	if err == nil {
		err = requireWritableMember(ch)
	}
	if err != nil {
		return ch, chat.Message{}, err
	}
	m, err := r.messageAt(ctx, ch, r.args[tsName], "message_not_found")
	if err == nil && m.BroadcastOf != nil {
		m, err = r.client.Message(ctx, ch.ID, m.BroadcastOf.MessageID)
	}
	if err == nil && m.Deleted {
		err = fail("message_not_found", "the message was deleted")
	}
	return ch, m, rename(err, problem.NotFound, "message_not_found")
}

func chatUpdate(ctx context.Context, r *request) (object, error) {
	ch, m, err := r.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	if m.UserID != r.User {
		return nil, fail("cant_update_message", "a bot can update only its own messages")
	}
	if r.args["text"]+r.args["markdown_text"]+r.args["blocks"]+r.args["attachments"] == "" {
		return nil, errNoText()
	}
	previous := chat.Rich{Text: mrkdwn.ForBot(m.Text, nil)}
	if m.Rich != nil {
		previous = *m.Rich
	}
	c, err := r.args.compose(previous)
	if err != nil {
		return nil, err
	}
	m.Text, m.Rich = c.text, c.rich
	messages, err := r.slackMessages(ctx, m) // before the edit, so that no failure follows it
	if err != nil {
		return nil, err
	}
	if _, err := r.client.Edit(ctx, ch.ID, m.MessageID, chat.EditRequest{Text: c.text, Rich: c.rich}); err != nil {
		return nil, rename(rename(contentError(err), problem.NotFound, "message_not_found"), problem.Conflict, "cant_update_message")
	}
	r.sent = c
	return object{"channel": conversationID(ch), "ts": formatTS(m.TS), "text": messages[0]["text"], "message": messages[0]}, nil
}

func chatDelete(ctx context.Context, r *request) (object, error) {
	ch, m, err := r.target(ctx, "ts")
	if err != nil {
		return nil, err
	}
	if _, err := r.client.DeleteMessage(ctx, ch.ID, m.MessageID); err != nil {
		return nil, rename(rename(err, problem.NotFound, "message_not_found"), problem.Denied, "cant_delete_message")
	}
	return object{"channel": conversationID(ch), "ts": formatTS(m.TS)}, nil
}

func reactionsAdd(ctx context.Context, r *request) (object, error) {
	return nil, r.setReaction(ctx, true, fail("already_reacted", "the bot has already added this reaction"))
}

func reactionsRemove(ctx context.Context, r *request) (object, error) {
	return nil, r.setReaction(ctx, false, fail("no_reaction", "the bot has not added this reaction"))
}

// setReaction adds or removes the bot's reaction. It returns unchanged if that has no effect.
func (r *request) setReaction(ctx context.Context, on bool, unchanged error) error {
	if r.args["channel"] == "" || r.args["timestamp"] == "" {
		return fail("no_item_specified", "pass channel and timestamp")
	}
	name, ok := emoji.Name(strings.Trim(r.args["name"], ":"))
	if !ok {
		return fail("invalid_name", "%.80q is not an emoji name such as thumbsup", r.args["name"])
	}
	ch, m, err := r.target(ctx, "timestamp")
	if err != nil {
		return err
	}
	done, err := r.client.SetReaction(ctx, ch.ID, m.MessageID, name, on)
	if err == nil && !done.Changed {
		return unchanged
	}
	if problem.Is(err, problem.Invalid) && !emoji.IsStandard(name) {
		return fail("invalid_name", "the workspace has no emoji named %q", name)
	}
	return rename(rename(err, problem.NotFound, "message_not_found"), problem.Conflict, "too_many_reactions")
}
