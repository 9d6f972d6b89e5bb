package scheduler

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"parley/cell/chat/channel"
	"parley/internal/locale"
	"parley/internal/problem"
	"parley/internal/topology"
)

// quotedRunes limits the text that a failure report quotes.
const quotedRunes = 300

// reportFailure tells the author that an item was not sent. The item stays listed even if this fails.
func (b *batch) reportFailure(ctx context.Context, item Item, refusal error) error {
	sender, conversation, err := b.conversationWith(ctx, b.place, item.Author)
	if err != nil {
		return err
	}
	lang := b.languageOf(ctx, item.Author)
	reason := lang.Text(strings.TrimPrefix(refusalOf(refusal), "thread_root: "))
	lines := []string{lang.Sprintf("%s failed: %s.", b.nameOf(ctx, item, lang), reason)}
	// An item that was marked as failed in advance is about to be erased, or may have been written with a leaked token.
	if text := strings.Join(strings.Fields(item.Text), " "); text != "" && item.Failure == "" {
		lines = append(lines, "> "+shorten(text))
	}
	if errors.Is(refusal, errRemoved) || errors.Is(refusal, errLinkHidden) || b.channelIsDeleted(ctx, item) {
		lines = append(lines, lang.Text("Open Scheduled in the sidebar to copy or delete it."))
	} else {
		lines = append(lines, lang.Text("Open Scheduled in the sidebar to copy it or choose a new time."))
	}
	_, err = b.deps.Channels.Post(ctx, channel.Post{
		Channel: topology.ChannelRef{Place: b.place, Channel: conversation}, Author: sender, Key: keyOf(item) + ":failed",
		Text: strings.Join(lines, "\n"),
	})
	return err
}

// nameOf describes an item by its kind and its channel, if that has a name. The name is not a link, because the author may
// have lost access.
func (b *batch) nameOf(ctx context.Context, item Item, lang locale.Language) string {
	what := lang.Text("A reminder")
	if item.Kind == kindMessage {
		what = lang.Text("A scheduled message")
	}
	row, err := b.deps.Directory.Channel(ctx, b.place, item.Channel)
	if err != nil || row.IsDirect() {
		return what
	}
	return lang.Sprintf("%s in #%s", what, row.Name)
}

func (b *batch) channelIsDeleted(ctx context.Context, item Item) bool {
	_, err := b.deps.Directory.Channel(ctx, b.place, item.Channel)
	return problem.Is(err, problem.NotFound)
}

func shorten(text string) string {
	if start := fmt.Sprintf("%.*s", quotedRunes, text); start != text {
		return start + "…"
	}
	return text
}
