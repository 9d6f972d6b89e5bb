package importer

import (
	"context"
	"strconv"
	"sync"

	"parley/internal/problem"
	"parley/internal/wire/chat"
	"parley/slack/archive"
)

// Fits returns an error if any exported channel name is invalid once prefix is added.
func Fits(e *archive.Export, prefix string) error {
	for i := range e.Channels {
		ch := &e.Channels[i]
		if err := chat.CheckChannelName(prefix + ch.Name); err != nil {
			return problem.New(problem.Invalid, "%s:%d: with --prefix %q: %s", ch.File, ch.Line, prefix, problem.Show(err))
		}
	}
	return nil
}

// nameAllocator tracks the channel names that exist or are reserved by this import.
type nameAllocator struct {
	mu    sync.Mutex
	taken map[string]bool
}

// choose reserves preferred, adding the first free numeric suffix if it is taken.
func (n *nameAllocator) choose(preferred string) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	name := preferred
	for i := 2; n.taken[name]; i++ {
		end := "-" + strconv.Itoa(i)
		runes := []rune(preferred)
		name = string(runes[:min(len(runes), chat.NameRunesMax-len(end))]) + end
	}
	n.taken[name] = true
	return name
}

// chooseNames names the channels to create. Channels without a conflict go first, so that a renamed
// "plans" cannot take the name of an exported "plans-2", and archived channels go after the others.
func (im *Importer) chooseNames(ctx context.Context, all []*channel, made map[string][]chat.AdminChannel) error {
	if err := im.readNames(ctx); err != nil {
		return err
	}
	for _, as := range made { // includes hidden channels
		for _, a := range as {
			im.names.taken[a.Name] = true
		}
	}
	for _, c := range all {
		for _, a := range c.stale { // will be deleted
			delete(im.names.taken, a.Name)
		}
	}
	if err := im.planTakeOver(ctx, all); err != nil {
		return err
	}
	var live, archived, rest []*channel
	for _, c := range all {
		if c.Archived {
			archived = append(archived, c)
		} else {
			live = append(live, c)
		}
	}
	for _, c := range append(live, archived...) {
		switch preferred := im.Prefix + c.Name; {
		case !c.needsStaging || c.staging != nil:
		case im.names.taken[preferred]:
			rest = append(rest, c)
		default:
			c.name = im.names.choose(preferred)
		}
	}
	for _, c := range rest {
		c.name = im.names.choose(im.Prefix + c.Name)
	}
	return nil
}

// readNames records the names of the workspace's visible channels, and its default channels.
func (im *Importer) readNames(ctx context.Context) error {
	im.names.taken, im.defaults = map[string]bool{}, nil
	for after := ""; ; {
		page, err := im.api.AllChannels(ctx, after, chat.PageMax)
		if err != nil {
			return err
		}
		for _, ch := range page.Channels {
			im.names.taken[ch.Name] = true
			if ch.Default {
				im.defaults = append(im.defaults, ch)
			}
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}
