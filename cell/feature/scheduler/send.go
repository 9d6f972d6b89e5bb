package scheduler

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"parley/cell/change/mention"
	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/apps"
	"parley/cell/feature/inbox"
	"parley/cell/store/history"
	"parley/internal/locale"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// clockSkew is the assumed limit of the difference between the clocks of two processes.
	clockSkew = 5 * time.Minute
	// searchPage and searchPages limit the search for the message of an earlier attempt.
	searchPage, searchPages = 100, 100
)

// The refusals of the scheduler itself. The channel server has the others.
var (
	errDeactivated = problem.New(problem.Denied, "your account was deactivated")
	errNoScope     = problem.New(problem.Denied, "the bot no longer has the scope chat:write")
	errLocked      = problem.New(problem.Denied, "the workspace was locked after a failover or a restore from backup; check whether it was sent before that")
	errUnconfirmed = problem.New(problem.Conflict, "an outage interrupted the delivery; check whether it was sent")
	errRemoved     = problem.New(problem.Denied, "you are no longer a member of the channel")
	errLinkHidden  = problem.New(problem.Denied, "you can no longer read the message that it is about")
)

// batch holds what the items of one claim share.
type batch struct {
	*Service

	place  topology.Place
	locked bool
	sender topology.UserID // of personal reminders
}

func (s *Service) newBatch(ctx context.Context, p topology.Place) (*batch, error) {
	ws, err := s.deps.Directory.Workspace(ctx, p.Workspace)
	if err != nil {
		return nil, err
	}
	b := &batch{Service: s, place: p}
	if b.locked, err = s.deps.Directory.Locked(ctx, ws); err != nil {
		return nil, err
	}
	b.sender, err = reminderSender(ctx, s.deps.Directory, p)
	return b, err
}

// send makes one attempt for a claimed item. It returns an error if the item needs another.
func (b *batch) send(ctx context.Context, item Item) (outcome, error) {
	result := outcome{Item: item}
	author, err := b.deps.Directory.User(ctx, b.place, item.Author)
	if err != nil {
		return result, err
	}
	err = b.postOnce(ctx, author, item)
	recurring := item.Repeat != chat.RepeatNever
	switch refusal := refusalOf(err); {
	case err == nil:
		b.delay.Observe(b.deps.Now().Sub(time.UnixMicro(item.Due)).Seconds())
	case refusal == "":
		return result, err
	case recurring && (errors.Is(err, errLocked) || errors.Is(err, errUnconfirmed)): // only this occurrence is affected
		b.failures.Inc()
	default:
		b.failures.Inc()
		result.Failure = refusal
		if !author.Inactive && !b.locked {
			b.logRetry(ctx, b.place.Workspace, b.reportFailure(ctx, item, err))
		}
		return result, nil
	}
	if recurring { // occurrences that an outage has missed are skipped
		after := time.UnixMicro(max(item.Due, b.deps.Now().UnixMicro()))
		result.Next = nextOccurrence(item.Repeat, time.UnixMicro(item.Wall).UTC(), after, b.zoneOf(author)).UnixMicro()
	}
	return result, nil
}

// refusalOf returns the message of an error that another attempt would not resolve, or "".
func refusalOf(err error) string {
	e, ok := errors.AsType[*problem.Error](err)
	if !ok || !slices.Contains([]problem.Kind{problem.Invalid, problem.Denied, problem.NotFound, problem.Conflict}, e.Kind) {
		return ""
	}
	return e.Msg
}

// postOnce posts an item unless an earlier attempt has. The channel server deduplicates the post, but only
// for history.Window and while the author is a member, so in other cases postOnce searches the channel.
func (b *batch) postOnce(ctx context.Context, author directory.User, item Item) error {
	post, claimed := b.postOf(item, b.languageOf(ctx, item.Author)), time.UnixMicro(item.Claimed)
	if b.deps.Now().Sub(claimed) > history.Window-time.Hour && item.Attempts <= maxAttempts {
		if posted, err := b.wasPosted(ctx, post, claimed); posted || err != nil {
			return err
		}
	}
	err := b.checkAccess(ctx, author, item)
	if err == nil {
		if _, err = b.deps.Channels.Post(ctx, post); refusalOf(err) != "" && b.wasRemoved(ctx, author, item) {
			err = errRemoved
		}
	}
	if item.Attempts == 1 || refusalOf(err) == "" {
		return err
	}
	switch posted, searchErr := b.wasPosted(ctx, post, claimed); {
	case posted:
		return nil
	case searchErr != nil && item.Attempts <= maxAttempts:
		return searchErr
	default:
		return err
	}
}

// checkAccess runs the checks that the channel server does not.
func (b *batch) checkAccess(ctx context.Context, author directory.User, item Item) (err error) {
	switch {
	case item.Attempts > maxAttempts:
		return errUnconfirmed
	case author.Inactive:
		return errDeactivated
	case item.Failure != "":
		return problem.New(problem.Denied, "%s", item.Failure)
	case b.locked:
		return errLocked
	case item.LinkChannel != "":
		_, err = directory.Readable(ctx, b.deps.Directory, b.place, author.ID, false, item.LinkChannel)
		if problem.Is(err, problem.NotFound) {
			return errLinkHidden
		}
	}
	if err == nil && author.Bot {
		err = b.checkScope(ctx, author.ID)
	}
	return err
}

// wasRemoved reports whether an item's author has left its channel. The channel server tells a former member of a
// private channel only that there is no such channel.
func (b *batch) wasRemoved(ctx context.Context, author directory.User, item Item) bool {
	if author.Bot || item.Kind == kindPersonalReminder { // a bot may post without joining
		return false
	}
	_, member, err := b.deps.Directory.Member(ctx, b.place, item.Channel, author.ID)
	return err == nil && !member
}

// checkScope repeats the check that the edge made when a bot scheduled its message.
func (b *batch) checkScope(ctx context.Context, u topology.UserID) error {
	bot, err := apps.LoadBot(ctx, b.deps.Directory, b.place, u)
	switch {
	case problem.Is(err, problem.NotFound): // a bot user with an ordinary token has no scopes
		return nil
	case err == nil && !slices.Contains(bot.Scopes, "chat:write"):
		return errNoScope
	default:
		return err
	}
}

func (b *batch) languageOf(ctx context.Context, u topology.UserID) locale.Language {
	return inbox.Languages(ctx, b.deps.ReadState, b.place, u)[u]
}

// postOf returns a post with the same key for every attempt of an occurrence. If the author's language has changed since an
// attempt that succeeded, the channel server refuses the other text, and postOnce finds the earlier message.
func (b *batch) postOf(item Item, lang locale.Language) channel.Post {
	post := channel.Post{
		Channel: topology.ChannelRef{Place: b.place, Channel: item.Channel}, Author: item.Author, Root: item.Root, Broadcast: item.Broadcast,
		Text: item.Text, Rich: item.Rich, Key: keyOf(item),
	}
	if item.Kind != kindMessage {
		post.Text = lang.Sprintf("Reminder: %s", strings.TrimSpace(item.Text+"\n"+item.Link))
	}
	if item.Kind == kindPersonalReminder {
		post.Author = b.sender
	}
	return post
}

func keyOf(item Item) string {
	return mention.ScheduledKeyPrefix + item.ID + ":" + strconv.FormatInt(item.Due, 10)
}

// wasPosted reports whether the channel has a post that was first attempted at the given time. It returns
// errUnconfirmed if the post may have expired or is too far back.
func (b *batch) wasPosted(ctx context.Context, post channel.Post, attempted time.Time) (bool, error) {
	since := attempted.Add(-clockSkew).UnixMicro()
	var before topology.Seq
	for range searchPages {
		page, err := b.pageBefore(ctx, post, before)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(page, func(m history.Message) bool { return m.Author == post.Author && m.ClientMsgID == post.Key }) {
			return true, nil
		}
		if n := len(page); n > 0 && page[n-1].Seq > 1 && page[n-1].TS >= since {
			before = page[n-1].Seq
			continue
		}
		heads, err := b.deps.Channels.Heads(ctx, []topology.ChannelRef{post.Channel})
		if err == nil && heads[0].Expired.TS >= since {
			err = errUnconfirmed
		}
		return false, err
	}
	return false, errUnconfirmed
}

// pageBefore returns messages of the post's channel or thread, newest first. It starts at the end if before is 0.
func (b *batch) pageBefore(ctx context.Context, post channel.Post, before topology.Seq) ([]history.Message, error) {
	if post.Root == "" {
		return b.deps.Channels.Page(ctx, post.Channel, history.PageQuery{Before: before, Limit: searchPage})
	}
	if before == 0 {
		root, err := b.deps.Channels.Get(ctx, post.Channel, post.Root)
		if err != nil {
			return nil, err
		}
		before = topology.Seq(root.ReplyCount) + 1
	}
	page, err := b.deps.Channels.Thread(ctx, post.Channel, post.Root, before-1-min(before-1, searchPage), searchPage)
	page = slices.DeleteFunc(slices.Clone(page), func(m history.Message) bool { return m.Seq >= before })
	slices.Reverse(page)
	return page, err
}
