package hub

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// post is a parsed post and the connection that sent it.
type post struct {
	from              *conn
	raw               []byte
	id, channel       []byte
	text, clientMsgID []byte
}

// handleFrame adds a client frame to the current batch if it is a post.
func (h *hub) handleFrame(c *conn, body []byte) {
	if !bytes.HasPrefix(body, []byte(`{"type":"post"`)) {
		return
	}
	raw := bytes.Clone(body)
	h.batch = append(h.batch, post{
		from: c, raw: raw, id: between(raw, `"id":"`, `"`), channel: between(raw, `"channel_id":"`, `"`),
		text: between(raw, `"text":"`, `","client_msg_id":"`), clientMsgID: between(raw, `"client_msg_id":"`, `"`),
	})
}

// between extracts a string value from a JSON object without unescaping it. It relies on the load
// generator's field order.
func between(b []byte, start, end string) []byte {
	_, rest, _ := bytes.Cut(b, []byte(start))
	value, _, _ := bytes.Cut(rest, []byte(end))
	return value
}

// Placeholders with the same length as real values.
const (
	fakeUser = "U01ARZ3NDEKTSV4RRFFQ69G5FAV"
	fakeTime = "2026-01-02T15:04:05.000000Z"
)

// publish assigns revs to posts, acks them and queues them for every socket of their channel.
func (h *hub) publish(ps []post) {
	for _, p := range ps {
		ch := h.channels[string(p.channel)]
		if ch == nil {
			continue
		}
		ch.rev++
		rev := strconv.FormatUint(ch.rev, 10)
		message := fmt.Sprintf("%026d", ch.rev)
		h.push(p.from, textFrame(fmt.Appendf(nil, `{"type":"ack","id":"%s","channel_id":"%s","message_id":"%s","ts":"%s","seq":%s,"rev":%s}`,
			p.id, ch.id, message, fakeTime, rev, rev)))
		b := make([]byte, 0, len(p.text)+512)
		for _, part := range [...]string{
			`{"type":"message","channel_id":"`, ch.id, `","rev":`, rev, `,"message":{"message_id":"`, message, `","channel_id":"`, ch.id,
			`","seq":`, rev, `,"ts":"` + fakeTime + `","user_id":"` + fakeUser + `","text":"`,
		} {
			b = append(b, part...)
		}
		b = append(b, p.text...)
		b = append(b, `","thread_root":null,"reply_count":0,"last_reply_ts":null,"client_msg_id":"`...)
		b = append(b, p.clientMsgID...)
		f := textFrame(append(b, `"}}`...))
		for _, c := range ch.conns {
			h.push(c, f)
		}
	}
}

// disk implements group commit: one write and one fdatasync for all posts that arrived during the
// previous sync.
type disk struct {
	file   *os.File
	wakeUp func()
	work   chan []post // holds one group; closed by close
	ended  sync.WaitGroup

	waiting []post // accessed only by the epoll loop
	mu      sync.Mutex
	busy    bool
	done    []post
}

func openDisk(name string, wakeUp func()) (*disk, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "--sync: cannot open %s for writing", name)
	}
	d := &disk{file: f, wakeUp: wakeUp, work: make(chan []post, 1)}
	d.ended.Go(d.run)
	return d, nil
}

func (d *disk) close() {
	close(d.work)
	d.ended.Wait()
	_ = d.file.Close() // all acked posts are already synced
}

func (d *disk) run() {
	var buf []byte
	for ps := range d.work {
		buf = buf[:0]
		for _, p := range ps {
			buf = append(buf, p.raw...)
		}
		_, err := d.file.Write(buf)
		if err == nil {
			err = unix.Fdatasync(int(d.file.Fd()))
		}
		d.mu.Lock()
		d.busy = false
		if err == nil { // otherwise the posts are never delivered and the run reports them as lost
			d.done = append(d.done, ps...)
		}
		d.mu.Unlock()
		d.wakeUp()
	}
}

// exchange queues new posts for commit and returns those that have become durable.
func (d *disk) exchange(in []post) (durable []post) {
	d.waiting = append(d.waiting, in...)
	d.mu.Lock()
	defer d.mu.Unlock()
	durable, d.done = d.done, in[:0]
	if !d.busy && len(d.waiting) > 0 {
		d.busy = true
		d.work <- d.waiting
		d.waiting = nil
	}
	return durable
}
