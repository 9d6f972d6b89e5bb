package api

import (
	"context"
	"slices"

	"parley/client"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// historyQuery holds the arguments that conversations.history and conversations.replies share.
type historyQuery struct {
	channel chat.Channel
	client.TimeRange
	limit   int
	forward bool // pages go from older to newer messages
	resumed bool // the request has a cursor

	requestedOldest chat.Timestamp // Oldest before a cursor replaced it
}

func (r *request) historyQuery(ctx context.Context, defaultLimit int) (q historyQuery, err error) {
	if q.channel, err = r.conversation(ctx, "history"); err != nil {
		return q, err
	}
	if err := requireMember(q.channel); err != nil {
		return q, err
	}
	if q.limit, err = r.args.limit(defaultLimit, chat.PageMax); err != nil {
		return q, err
	}
	if q.TimeRange, err = r.args.timeRange(); err != nil {
		return q, err
	}
	q.requestedOldest = q.Oldest
	q.forward = q.Oldest != 0 && q.Latest == 0 // Slack then returns the messages closest to oldest
	kind, position, err := r.args.cursor("latest", "oldest")
	if err != nil || position == "" {
		return q, err
	}
	at, ok := parseTS(position)
	if !ok {
		return q, errInvalidCursor()
	}
	if q.resumed, q.forward = true, kind == "oldest"; q.forward {
		q.Oldest = at
	} else {
		q.Latest = at
	}
	return q, nil
}

// timeRange converts the arguments oldest, latest and inclusive.
func (a args) timeRange() (r client.TimeRange, err error) {
	bound := func(name string, inward chat.Timestamp) chat.Timestamp {
		ts, ok := parseTS(a[name])
		if !ok && a[name] != "" {
			err = fail("invalid_ts_"+name, "%s must be a timestamp such as 1700000000.123456", name)
		}
		if ts == 0 || a.flag("inclusive") {
			return ts
		}
		return max(1, ts+inward)
	}
	r = client.TimeRange{Oldest: bound("oldest", 1), Latest: bound("latest", -1)}
	return r, err
}

func conversationsHistory(ctx context.Context, r *request) (object, error) {
	q, err := r.historyQuery(ctx, 100)
	if err != nil {
		return nil, err
	}
	read := r.client.NewestBetween
	if q.forward {
		read = r.client.OldestBetween
	}
	found, kind, next, err := q.fill(func(between client.TimeRange, limit int) (chat.MessagePage, error) {
		wider := between
		if wider.Latest != 0 {
			wider.Latest += broadcastDelay
		}
		page, err := read(ctx, q.channel.ID, wider, min(limit+1, chat.PageMax))
		page.Messages = atReplyTimes(page.Messages, between)
		return page, err
	})
	if err == nil {
		err = r.replaceBroadcasts(ctx, found)
	}
	if err != nil {
		return nil, rename(err, problem.NotFound, "channel_not_found")
	}
	// A late broadcast can have a ts before oldest, which would move a polling bot back in time.
	found = slices.DeleteFunc(found, func(m chat.Message) bool { return m.TS < q.requestedOldest })
	if q.forward {
		slices.Reverse(found) // a page of history always starts with its newest message
	}
	pins, err := r.client.Pins(ctx, q.channel.ID)
	if err != nil {
		return nil, rename(err, problem.NotFound, "channel_not_found")
	}
	messages, err := r.slackMessages(ctx, found...)
	return withCursor(object{
		"messages": r.withRequestedMetadata(messages), "has_more": next != "", "pin_count": len(pins.Messages),
		"channel_actions_ts": nil, "channel_actions_count": 0,
	}, kind, next), err
}

// broadcastDelay is the time from a reply to the message that shows it in the channel.
const broadcastDelay chat.Timestamp = 1

// atReplyTimes gives each broadcast the time of its reply, because Slack has one message for both. A late broadcast
// keeps its time, which orders the page. It returns the messages that are then in r.
func atReplyTimes(messages []chat.Message, r client.TimeRange) []chat.Message {
	for i := range messages {
		if messages[i].BroadcastOf != nil && !messages[i].LateBroadcast {
			messages[i].TS -= broadcastDelay
		}
	}
	return slices.DeleteFunc(messages, func(m chat.Message) bool { return m.TS < r.Oldest || r.Latest != 0 && m.TS > r.Latest })
}

// replaceBroadcasts replaces each broadcast with its reply, which has the reactions that bots add and the
// exact ts.
func (b *bot) replaceBroadcasts(ctx context.Context, messages []chat.Message) error {
	for i, m := range messages {
		if m.BroadcastOf == nil {
			continue
		}
		reply, err := b.client.Message(ctx, m.ChannelID, m.BroadcastOf.MessageID)
		if err == nil {
			messages[i] = reply
		} else if !problem.Is(err, problem.NotFound) { // the thread may have expired
			return err
		}
	}
	return nil
}

// conversationsReplies returns a thread's root followed by a page of its replies.
func conversationsReplies(ctx context.Context, r *request) (object, error) {
	q, err := r.historyQuery(ctx, chat.PageMax)
	if err != nil {
		return nil, err
	}
	root, err := r.threadRoot(ctx, q.channel, r.args["ts"])
	if err != nil {
		return nil, err
	}
	if root.Deleted && !hasReplies(root) {
		return nil, fail("thread_not_found", "the message was deleted")
	}
	q.forward = true
	replies, kind, next, err := q.fill(func(between client.TimeRange, limit int) (chat.MessagePage, error) {
		return r.client.RepliesBetween(ctx, q.channel.ID, root.MessageID, between, limit)
	})
	if err != nil {
		return nil, rename(err, problem.NotFound, "thread_not_found")
	}
	messages, err := r.slackMessages(ctx, append([]chat.Message{root}, replies...)...)
	if err != nil {
		return nil, err
	}
	if q.resumed {
		messages = messages[1:]
	}
	return withCursor(object{"messages": r.withRequestedMetadata(messages), "has_more": next != ""}, kind, next), nil
}

// fill reads a page without the deleted messages, which Slack omits unless they have replies. It
// returns the kind and position of the next cursor. The page is short after many deletions, or if its
// messages are large.
func (q *historyQuery) fill(read func(client.TimeRange, int) (chat.MessagePage, error)) (found []chat.Message, kind, next string, err error) {
	const readsMax = 5
	var budget paging.Budget
	for reads, limit, full := 0, q.limit, false; reads < readsMax && len(found) < q.limit && !full; reads, limit = reads+1, chat.PageMax {
		page, err := read(q.TimeRange, limit)
		if err != nil {
			return nil, "", "", err
		}
		for _, m := range page.Messages {
			shown := !m.Deleted || hasReplies(m)
			if full = len(found) == q.limit || shown && !budget.Add(&m); full {
				break
			}
			if shown {
				found = append(found, m)
			}
			q.advancePast(m)
		}
		if !page.HasMore && !full {
			return found, "", "", nil
		}
	}
	if q.forward {
		return found, "oldest", formatTS(q.Oldest), nil
	}
	return found, "latest", formatTS(q.Latest), nil
}

func (q *historyQuery) advancePast(m chat.Message) {
	if q.forward {
		q.Oldest = m.TS + 1
	} else {
		q.Latest = m.TS - 1
	}
}
