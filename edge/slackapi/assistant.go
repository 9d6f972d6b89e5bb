package slackapi

import (
	"context"
	"fmt"

	"parley/internal/wire/chat"
)

func assistantSetStatus(ctx context.Context, r *request) (object, error) {
	ch, err := r.assistantChannel(ctx)
	if err != nil {
		return nil, err
	}
	root, err := r.threadRoot(ctx, ch, r.args["thread_ts"])
	if hasName(err, "thread_not_found") {
		err = fail("invalid_thread_ts", "thread_ts must be the ts of a message in this channel")
	}
	if err != nil {
		return nil, err
	}
	const statusRunesMax = 200
	status := fmt.Sprintf("%.*s", statusRunesMax, r.args["status"])
	if status != r.args["status"] {
		r.warn("message_truncated", "the status was shortened to %d characters", statusRunesMax)
	}
	return nil, r.client.SetThreadStatus(ctx, ch.ID, chat.ThreadStatusRequest{ThreadRoot: root.MessageID, Status: status})
}

// withoutEffect returns the handler of an assistant method for which Parley has no user interface. It
// succeeds with a warning, because Bolt's assistants call it before they reply.
func withoutEffect(reason string) handler {
	return func(ctx context.Context, r *request) (object, error) {
		_, err := r.assistantChannel(ctx)
		r.warn("no_effect", "%s", reason)
		return nil, err
	}
}

func (r *request) assistantChannel(ctx context.Context) (chat.Channel, error) {
	ch, err := r.channel(ctx, r.args["channel_id"])
	if err == nil {
		err = requireWritable(ch)
	}
	if err == nil && !r.postsWithoutJoining(ch) {
		err = requireMember(ch)
	}
	return ch, err
}
