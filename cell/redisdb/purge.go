package redisdb

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"parley/cell/change"
	"parley/cell/purge"
	"parley/cell/readstate"
	"parley/internal/topology"
)

const (
	// deleteBatchSize bounds the commands of one round trip.
	deleteBatchSize = 1000
	// scanCount is how many keys a server looks at for one answer.
	scanCount = 1000
)

var _ purge.Reading = (*readStateStore)(nil)

// ForgetReading implements purge.Reading: first in the journal, so that nothing is
// filled from there again, then in Redis. A filling that had begun before may put back
// what it has read, so the generation must be the same before and after.
func (s *readStateStore) ForgetReading(ctx context.Context, p topology.Place, us []topology.UserID, chs []topology.ChannelID) error {
	if err := contextError(ctx); err != nil {
		return err
	}
	broadcastChannels, err := s.keyCache.purge(ctx, s.journal, p, us, chs)
	if err != nil {
		return ensureKind(err, unavailable)
	}
	if len(chs) > 0 && slices.Contains(us, change.MentionAll) {
		broadcastChannels = chs
	}
	d := deletions{do: func(bucket int, cmds []command) error { return s.deleteRows(ctx, bucket, cmds) }}
	if err := s.queueDeletes(&d, p, change.MentionAll, broadcastChannels); err != nil {
		return err
	}
	for _, u := range us {
		if u == change.MentionAll {
			continue
		}
		if err := s.queueDeletes(&d, p, u, chs); err != nil {
			return err
		}
	}
	return d.flush()
}

// command is one of Redis's, whose second part is the key.
type command []any

// deletions are collected by bucket, and done when there are enough for a round trip.
type deletions struct {
	do      func(bucket int, cmds []command) error
	pending [readBuckets][]command
}

func (d *deletions) add(bucket int, cmds ...command) error {
	d.pending[bucket] = append(d.pending[bucket], cmds...)
	if len(d.pending[bucket]) < deleteBatchSize {
		return nil
	}
	return d.send(bucket)
}

func (d *deletions) send(bucket int) error {
	cmds := d.pending[bucket]
	d.pending[bucket] = nil
	return d.do(bucket, cmds)
}

func (d *deletions) flush() error {
	for bucket, cmds := range d.pending {
		if len(cmds) == 0 {
			continue
		}
		if err := d.send(bucket); err != nil {
			return err
		}
	}
	return nil
}

// queueDeletes adds what takes out a user's marks and mentions, or those of everybody, in
// some channels. No channels are all of a user's.
func (s *readStateStore) queueDeletes(d *deletions, p topology.Place, u topology.UserID, chs []topology.ChannelID) error {
	if u == change.MentionAll {
		for _, ch := range chs {
			name := owner(p, string(ch))
			bucket := s.buckets.forName(name)
			if err := d.add(bucket, command{"unlink", s.key(bucket, "e:", name)}); err != nil {
				return err
			}
		}
		return nil
	}
	name := owner(p, string(u))
	bucket := s.buckets.forName(name)
	marks, mentions := s.key(bucket, "m:", name), s.key(bucket, "n:", name)
	if len(chs) == 0 {
		return d.add(bucket, command{"unlink", marks, mentions})
	}
	for _, ch := range chs {
		prefix := rowPrefix(ch)
		if err := d.add(bucket, command{"hdel", marks, string(ch)}, command{"zremrangebylex", mentions, "[" + prefix, "(" + prefix + "\xff"}); err != nil {
			return err
		}
	}
	return nil
}

// send does commands in a bucket; the last is the answer to whether its generation is
// still there.
func (s *readStateStore) send(ctx context.Context, bucket int, cmds []command, g *generation) (genErr, err error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	p := s.d.client.Pipeline()
	for _, c := range cmds {
		p.Do(ctx, c...)
	}
	var check *redis.Cmd
	if g != nil {
		check = s.script(ctx, p, bucket, g, gateOpen, opCheck, nil, nil)
	}
	_, err = p.Exec(ctx)
	if check != nil {
		genErr = check.Err()
	}
	return genErr, err
}

// deleteRows does deletions in a bucket, again until one generation has seen them all.
func (s *readStateStore) deleteRows(ctx context.Context, bucket int, cmds []command) error {
	for {
		g, err := s.gates.await(ctx, bucket)
		if err != nil {
			return err
		}
		genErr, err := s.send(ctx, bucket, cmds, g)
		if isGenerationLost(genErr) {
			s.gates.invalidate(bucket, g)
			continue
		}
		return writeError(err)
	}
}

// entryOwner says whose an entry is, and in which channel, also of one that has ended.
func entryOwner(e readstate.Entry) (readstate.User, topology.ChannelID) {
	if len(e.Value) == 0 {
		e.Value = []byte{0} // any: without one it would not be read
	}
	u, ch, _, _ := decodeEntry(e)
	return u, ch
}

// applyTombstones takes out of the wanted buckets what has ended in the journal: a server that
// comes back with an old snapshot, or as a replica that was behind, has it still. Only
// what is gone for good ever ends, so all of its user and channel may go.
func (f *rebuilder) applyTombstones(ctx context.Context, wanted map[int]bool, es []readstate.Entry) {
	d := deletions{do: func(bucket int, cmds []command) error {
		if wanted[bucket] && f.failed[bucket] == nil {
			if _, err := f.g.s.send(ctx, bucket, cmds, nil); err != nil {
				f.failed[bucket] = err
			}
		}
		return nil
	}}
	for _, e := range es {
		if e.Value == nil {
			u, ch := entryOwner(e)
			_ = f.g.s.queueDeletes(&d, u.Place, u.ID, []topology.ChannelID{ch}) // failed has it
		}
	}
	_ = d.flush() // as above
}

// eachJournaled names the channels that the journal would fill read state with. An entry
// that has ended is handed over after older ones of its key, so channels of which any has
// are looked at again, key by key: there are few, of the last days.
func (s *readStateStore) eachJournaled(ctx context.Context, found func(topology.ChannelRef) error) error {
	live, tombstoned := map[topology.ChannelRef]struct{}{}, map[topology.ChannelRef]struct{}{}
	err := s.eachEntry(ctx, func(ref topology.ChannelRef, e readstate.Entry) {
		if e.Value == nil {
			tombstoned[ref] = struct{}{}
		} else {
			live[ref] = struct{}{}
		}
	})
	if err != nil {
		return err
	}
	keys := map[string]topology.ChannelRef{}
	if len(tombstoned) > 0 {
		err = s.eachEntry(ctx, func(ref topology.ChannelRef, e readstate.Entry) {
			if _, some := tombstoned[ref]; some && e.Value != nil {
				keys[string(e.Key)] = ref
			} else if some {
				delete(keys, string(e.Key))
			}
		})
		if err != nil {
			return err
		}
	}
	for ref := range tombstoned {
		delete(live, ref)
	}
	for _, ref := range keys {
		live[ref] = struct{}{}
	}
	for ref := range live {
		if err := found(ref); err != nil {
			return err
		}
	}
	return nil
}

func (s *readStateStore) eachEntry(ctx context.Context, do func(topology.ChannelRef, readstate.Entry)) error {
	err := s.journal.Replay(ctx, func(es []readstate.Entry) error {
		for _, e := range es {
			if u, ch := entryOwner(e); ch != "" { // else another version wrote it
				do(topology.ChannelRef{Place: u.Place, Channel: ch}, e)
			}
		}
		return nil
	})
	return ensureKind(err, unavailable)
}

// EachReading implements purge.Reading. It looks at all keys of all servers, and at all
// of the journal.
func (s *readStateStore) EachReading(ctx context.Context, found func(topology.ChannelRef) error) error {
	for bucket := range readBuckets {
		if _, err := s.gates.await(ctx, bucket); err != nil {
			return err
		}
	}
	var (
		mu  sync.Mutex // for found: servers are asked side by side
		err error
	)
	each := func(ctx context.Context, c *redis.Client) error {
		return s.scanServer(ctx, c, func(ref topology.ChannelRef) error {
			mu.Lock()
			defer mu.Unlock()
			return found(ref)
		})
	}
	switch c := s.d.client.(type) {
	case *redis.ClusterClient:
		err = c.ForEachMaster(ctx, each)
	case *redis.Client:
		err = each(ctx, c)
	}
	if err != nil {
		return err
	}
	return s.eachJournaled(ctx, found)
}

// scanServer names the channels that a server has rows of.
func (s *readStateStore) scanServer(ctx context.Context, c *redis.Client, found func(topology.ChannelRef) error) error {
	tags := setOf(s.buckets.tags)
	for cursor := uint64(0); ; {
		keys, next, err := c.Scan(ctx, cursor, "{"+s.d.connector.KeyPrefix+":r*", scanCount).Result()
		if err != nil {
			return unavailable(err)
		}
		for _, key := range keys {
			tag, rest, _ := strings.Cut(key, "}")
			if _, ours := tags[tag+"}"]; !ours || len(rest) < 2 || rest[1] != ':' {
				continue // a gate, a lock
			}
			if err := scanKey(ctx, c, key, rest, found); err != nil {
				return err
			}
		}
		if cursor = next; cursor == 0 {
			return nil
		}
	}
}

// scanKey names the channels that a key has rows of, which rest is the end of: what kind
// of rows, and whose.
func scanKey(ctx context.Context, c *redis.Client, key, suffix string, found func(topology.ChannelRef) error) error {
	p, id, ok := parseOwner(suffix[2:])
	if !ok {
		return nil
	}
	switch suffix[0] {
	case 'e':
		return found(topology.ChannelRef{Place: p, Channel: topology.ChannelID(id)})
	case 'm':
		chs, err := c.HKeys(ctx, key).Result()
		if err != nil {
			return unavailable(err)
		}
		for _, ch := range chs {
			if err := found(topology.ChannelRef{Place: p, Channel: topology.ChannelID(ch)}); err != nil {
				return err
			}
		}
		return nil
	case 'n':
		return scanMentions(ctx, c, key, p, found)
	default:
		return nil
	}
}

// scanMentions goes through a user's mentions from channel to channel.
func scanMentions(ctx context.Context, c *redis.Client, key string, p topology.Place, found func(topology.ChannelRef) error) error {
	for from := "-"; ; {
		rows, err := c.ZRangeArgs(ctx, redis.ZRangeArgs{Key: key, Start: from, Stop: "+", ByLex: true, Count: 1}).Result()
		if err != nil {
			return unavailable(err)
		}
		if len(rows) == 0 || len(rows[0]) == 0 || len(rows[0]) <= int(rows[0][0]) {
			return nil
		}
		ch := topology.ChannelID(rows[0][1 : 1+int(rows[0][0])])
		if err := found(topology.ChannelRef{Place: p, Channel: ch}); err != nil {
			return err
		}
		from = "(" + rowPrefix(ch) + "\xff"
	}
}

// parseOwner reads what owner has written.
func parseOwner(name string) (p topology.Place, id string, ok bool) {
	generation, rest, _ := strings.Cut(name, ":")
	length, rest, _ := strings.Cut(rest, ":")
	g, err := strconv.ParseUint(generation, 10, 64)
	n, lenErr := strconv.Atoi(length)
	if err != nil || lenErr != nil || n < 0 || n > len(rest) {
		return p, "", false
	}
	return topology.Place{Workspace: topology.WorkspaceID(rest[:n]), Generation: topology.Generation(g)}, rest[n:], true
}
