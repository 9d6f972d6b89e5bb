package chatui

import (
	"maps"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// maxCachedViews limits the number of channels and threads in a viewCache.
const maxCachedViews = 100

// viewCache is an LRU cache of the messages in recently closed channels and threads. It lets them
// reopen instantly, even when no edge is reachable.
type viewCache struct {
	order    []target
	messages map[target][]chat.Message
}

func (k *viewCache) put(at target, messages []chat.Message) {
	if len(messages) == 0 {
		return
	}
	k.order = append(slices.DeleteFunc(k.order, func(t target) bool { return t == at }), at)
	if k.messages == nil {
		k.messages = map[target][]chat.Message{}
	}
	k.messages[at] = messages
	if len(k.order) > maxCachedViews {
		delete(k.messages, k.order[0])
		k.order = k.order[1:]
	}
}

func (k *viewCache) get(at target) []chat.Message { return k.messages[at] }

// dropChannel removes the views of a channel and its threads.
func (k *viewCache) dropChannel(ch topology.ChannelID) {
	k.order = slices.DeleteFunc(k.order, func(t target) bool { return t.channel == ch })
	maps.DeleteFunc(k.messages, func(t target, _ []chat.Message) bool { return t.channel == ch })
}

func (k *viewCache) amend(e chat.AmendmentEvent) {
	for _, root := range []topology.MessageID{e.ThreadRoot, e.MessageID} { // a root is also in its thread's view
		messages := k.messages[target{e.ChannelID, root}]
		for i := range messages {
			applyAmendment(&messages[i], e)
		}
	}
}
