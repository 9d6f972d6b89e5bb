package redisdb

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"parley/cell/change"
	"parley/cell/readstate"
	"parley/internal/topology"
)

const (
	// keyCacheSize of the journal are remembered at most: some 40 MiB.
	keyCacheSize = 1 << 18
	// keyCacheTTL is how long they are good for once they are read.
	keyCacheTTL = time.Minute
)

// keyCache is what the journal has of a place, or of some of its channels. The journal is
// read whole for it, since its keys can't be made: marks have the process in them that
// took them, mentions their revs, of which Redis keeps the newest only. Who forgets for
// thousands of users does it in many calls, so what one has read of the others is kept.
type keyCache struct {
	mu       sync.Mutex // held by one call at a time, while it reads
	place    topology.Place
	channels []topology.ChannelID
	expires  time.Time // 0 = only the present call's users are in it
	count    int
	keys     map[topology.UserID]map[string]struct{}
	done     map[topology.UserID]struct{} // for whom it was used: who is asked for again is read again
	// broadcastChannels are the channels with mentions of everybody, those that have ended of late,
	// too: a call that was cut off may have left their rows in Redis.
	broadcastChannels map[topology.ChannelID]struct{}
}

// purge ends what users have in the journal, in some channels or in all. It gives the
// channels with mentions of everybody, if those are meant.
func (h *keyCache) purge(
	ctx context.Context, j readstate.Journal, p topology.Place, us []topology.UserID, chs []topology.ChannelID,
) (broadcastChannels []topology.ChannelID, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.place != p || !slices.Equal(h.channels, chs) || time.Now().After(h.expires) || slices.ContainsFunc(us, h.isDone) {
		if err := h.load(ctx, j, p, us, chs); err != nil {
			h.expires = time.Time{}
			return nil, err
		}
	}
	for _, u := range us {
		h.done[u] = struct{}{}
		if err := h.deleteKeys(ctx, j, u); err != nil {
			return nil, err
		}
		if u == change.MentionAll {
			for ch := range h.broadcastChannels {
				broadcastChannels = append(broadcastChannels, ch)
			}
		}
	}
	return broadcastChannels, nil
}

func (h *keyCache) isDone(u topology.UserID) bool {
	_, done := h.done[u]
	return done
}

// deleteKeys ends a user's keys.
func (h *keyCache) deleteKeys(ctx context.Context, j readstate.Journal, u topology.UserID) error {
	keys := make([][]byte, 0, len(h.keys[u]))
	for key := range h.keys[u] {
		keys = append(keys, []byte(key))
	}
	if len(keys) == 0 {
		return nil
	}
	if err := j.Forget(ctx, keys); err != nil {
		return err
	}
	h.count -= len(keys)
	delete(h.keys, u)
	return nil
}

func (h *keyCache) load(ctx context.Context, j readstate.Journal, p topology.Place, us []topology.UserID, chs []topology.ChannelID) error {
	h.place, h.channels, h.expires, h.count = p, slices.Clone(chs), time.Now().Add(keyCacheTTL), 0
	h.keys, h.done, h.broadcastChannels = map[topology.UserID]map[string]struct{}{}, map[topology.UserID]struct{}{}, map[topology.ChannelID]struct{}{}
	wanted, in := setOf(us), setOf(chs)
	prefix := appendName(appendNumber(nil, uint64(p.Generation)), string(p.Workspace)) // of each key, after its kind
	err := j.Replay(ctx, func(es []readstate.Entry) error {
		for _, e := range es {
			if len(e.Key) == 0 || !bytes.HasPrefix(e.Key[1:], prefix) {
				continue
			}
			u, ch := entryOwner(e)
			if _, meant := in[ch]; len(chs) > 0 && !meant {
				continue
			}
			if u.ID == change.MentionAll {
				h.broadcastChannels[ch] = struct{}{}
			}
			if _, now := wanted[u.ID]; now || !h.expires.IsZero() {
				h.record(u.ID, e)
			}
		}
		return h.enforceLimit(ctx, j, us)
	})
	if !h.expires.IsZero() { // a large journal takes longer to read than what it had is good for
		h.expires = time.Now().Add(keyCacheTTL)
	}
	return err
}

func setOf[T comparable](all []T) map[T]struct{} {
	set := make(map[T]struct{}, len(all))
	for _, one := range all {
		set[one] = struct{}{}
	}
	return set
}

// record notes a key, or that it has ended.
func (h *keyCache) record(u topology.UserID, e readstate.Entry) {
	keys := h.keys[u]
	if keys == nil {
		keys = map[string]struct{}{}
		h.keys[u] = keys
	}
	h.count -= len(keys)
	if e.Value != nil {
		keys[string(e.Key)] = struct{}{}
	} else {
		delete(keys, string(e.Key))
	}
	h.count += len(keys)
}

// enforceLimit keeps what is remembered from growing: what others have is dropped, for their
// calls to read again, and that of the present call's users is ended at once.
func (h *keyCache) enforceLimit(ctx context.Context, j readstate.Journal, us []topology.UserID) error {
	if h.count < keyCacheSize {
		return nil
	}
	h.expires = time.Time{}
	for _, u := range us {
		if err := h.deleteKeys(ctx, j, u); err != nil {
			return err
		}
	}
	clear(h.keys)
	h.count = 0
	return nil
}
