package chatui

import (
	"slices"

	"parley/internal/wire/chat"
)

// maxCachedViews bounds the channels and threads of which something is kept.
const maxCachedViews = 100

// viewCache is what channels and threads showed when they were left, the last one last: it is
// there at once when they are opened again, also while no edge answers.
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
