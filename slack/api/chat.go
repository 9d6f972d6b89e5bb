package api

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"time"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/internal/wire/emoji"
	"parley/internal/wire/markup"
	"parley/slack/mrkdwn"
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
	files, err := r.withReferencedFiles(ctx, ch, c, files)
	if err != nil {
		return nil, err
	}
	p := chat.PostRequest{Text: c.text, Rich: c.rich, FileIDs: files}
	if r.credential.Kind == cellapi.WebhookToken {
		p.ClientMsgID = webhookKeyPrefix + rand.Text()
	}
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
	if err != nil {
		return nil, rename(contentError(unconfirmed(err)), problem.NotFound, "channel_not_found")
	}
	r.sent, r.posted = c, chat.Message{
		MessageID: posted.MessageID, ChannelID: ch.ID, TS: posted.TS, UserID: r.User, Text: p.Text, Rich: p.Rich, ThreadRoot: p.ThreadRoot, Broadcast: p.Broadcast,
	}
	return r.slackMessage(r.posted, refs), nil
}

// unconfirmed changes the error of a write to Unknown if an SDK must not retry it. A cell that has failed is
// reported with the minimum delay, possibly after an attempt of the client that was applied. A cell that is busy
// asks for a longer one, and has applied nothing.
func unconfirmed(err error) error {
	if problem.Is(err, problem.Unavailable) && client.RetryAfter(err) <= time.Second {
		return problem.Wrap(err, problem.Unknown, "the workspace did not confirm the post: %s", problem.Show(err))
	}
	return err
}

// postsWithoutJoining reports whether the bot is an app that can post to a channel that it is not in.
func (b *bot) postsWithoutJoining(ch chat.Channel) bool {
	return b.App != nil && !ch.IsMember && !ch.Private && b.can("chat:write.public")
}

// joinToPost makes a bot that is not an app a member of a public channel, so that it can post.
func (b *bot) joinToPost(ctx context.Context, ch chat.Channel) error {
	if b.postsWithoutJoining(ch) {
		return nil
	}
	if ch.IsMember || !b.can("chat:write.public") {
		return requireMember(ch)
	}
	_, err := b.client.Join(ctx, ch.ID)
	return rename(err, problem.NotFound, "channel_not_found")
}

// target returns the existing message that the arguments channel and tsName identify. For the
// broadcast of a reply, it returns the reply. Outside its channels, an app finds only its own messages.
func (r *request) target(ctx context.Context, tsName string) (chat.Channel, chat.Message, error) {
	ch, err := r.postableChannel(ctx, r.args["channel"])
	if err != nil {
		return ch, chat.Message{}, err
	}
	m, err := r.messageAt(ctx, ch, r.args[tsName], "message_not_found")
	if err == nil && m.BroadcastOf != nil {
		m, err = r.client.Message(ctx, ch.ID, m.BroadcastOf.MessageID)
	}
	if err == nil && m.UserID != r.User {
		err = requireMember(ch)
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
	if isStreaming(m) {
		return nil, fail("streaming_state_conflict", "the message is being streamed; call chat.stopStream first")
	}
	var c content
	var commit func() error
	if r.args.flag("reply_broadcast") && (!m.Broadcast || !r.updatesContent()) {
		commit, err = r.prepareBroadcast(ctx, &m)
	} else if c, err = r.updatedContent(m); err == nil {
		commit, err = r.prepareEdit(ctx, ch, &m, c)
	}
	if err != nil {
		return nil, err
	}
	messages, err := r.slackMessages(ctx, m) // before the commit, so that no failure follows it
	if err != nil {
		return nil, err
	}
	if err := commit(); err != nil {
		return nil, rename(err, problem.NotFound, "message_not_found")
	}
	r.sent = c
	return object{"channel": conversationID(ch), "ts": formatTS(m.TS), "text": messages[0]["text"], "message": messages[0]}, nil
}

// prepareBroadcast marks the reply m as sent to the channel, and returns the function that sends it.
func (r *request) prepareBroadcast(ctx context.Context, m *chat.Message) (commit func() error, _ error) {
	const refused = "cant_broadcast_message"
	switch {
	case m.ThreadRoot == nil:
		return nil, fail(refused, "reply_broadcast applies only to a reply")
	case r.updatesContent():
		return nil, fail("no_dual_broadcast_content_update", "cannot broadcast a reply and update its content at once; make two calls")
	}
	m.Broadcast = true
	return func() error {
		_, err := r.client.Broadcast(ctx, m.ChannelID, m.MessageID)
		return rename(rename(err, problem.Denied, refused), problem.Conflict, refused)
	}, nil
}

// prepareEdit gives m the content c and the request's files, and returns the function that stores that.
func (r *request) prepareEdit(ctx context.Context, ch chat.Channel, m *chat.Message, c content) (commit func() error, _ error) {
	files, err := r.updatedFiles(ctx, ch, *m, c)
	if err != nil {
		return nil, err
	}
	edit := chat.EditRequest{Text: c.text, Rich: c.rich, FileIDs: idsNotIn(files, m.Files), RemoveFileIDs: idsNotIn(m.Files, files)}
	m.Text, m.Rich, m.Files = c.text, c.rich, files
	return func() error {
		_, err := r.client.Edit(ctx, ch.ID, m.MessageID, edit)
		return rename(contentError(err), problem.Conflict, "cant_update_message")
	}, nil
}

// updatesContent reports whether a chat.update has an argument that changes the content.
func (r *request) updatesContent() bool {
	isGiven := func(name string) bool { return r.args[name] != "" }
	return slices.ContainsFunc([]string{"text", "markdown_text", "blocks", "attachments", "metadata", "file_ids"}, isGiven)
}

// updatedContent applies the arguments of chat.update to the content of m.
func (r *request) updatedContent(m chat.Message) (content, error) {
	if !r.updatesContent() && r.args["reply_broadcast"] == "" {
		return content{}, errNoText()
	}
	in := chat.Rich{Text: mrkdwn.ForBot(m.Text, nil)}
	if m.Rich != nil {
		in = *m.Rich
		in.Text, in.Stream = slackText(m.Rich), ""
	}
	in.Metadata = r.metadata(in.Metadata)
	c, err := r.withControlIDs(r.args.compose(in))
	if hasName(err, "no_text") && (len(m.Files) > 0 || r.args["file_ids"] != "") { // files need no text
		return c, nil
	}
	return c, err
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
	if err == nil {
		err = requireMember(ch)
	}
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
