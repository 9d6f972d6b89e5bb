// Package archive generates synthetic Slack exports for benchmarks to import, and supplies message
// texts for them to post.
//
// The texts load a search index like real ones: a message has 11 words on average and a median of
// 8, the most common word accounts for one word in thirty, and most words are rare. One message in
// five is a reply. The output is deterministic for a given name.
package archive

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"os"
	"strings"

	"parley/internal/problem"
)

// Config describes an export. The importer treats exports with the same name as identical. Exports
// with different names have the same users but different channels.
type Config struct {
	Name     string // lowercase letters and digits
	Messages int
	Channels int // messages are divided evenly among the channels
}

// Shape of the conversations.
const (
	userCount   = 200
	members     = 50 // per channel
	replyOneIn  = 5
	replyWindow = 20 // number of recent top-level messages that a reply can target
	startUnix   = 1_500_000_000
	gapSeconds  = 60 // seconds between two messages
)

type object = map[string]any

// Write writes an export into a file.
func Write(file string, c Config) (err error) {
	if c.Name == "" || c.Channels < 1 || c.Messages < c.Channels {
		return problem.Field("messages", "the export needs a name, at least one channel and at least one message per channel")
	}
	f, err := os.Create(file)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot create %s", file)
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	z := zip.NewWriter(f)
	defer func() { err = errors.Join(err, z.Close()) }()
	seed := fnv.New64a()
	_, _ = io.WriteString(seed, c.Name) // hash writes never fail
	w := writer{Config: c, zip: z, random: rand.New(rand.NewPCG(seed.Sum64(), 1))}
	w.words = newVocabulary(w.random)
	return w.writeAll()
}

// newVocabulary returns a generator of word ranks.
func newVocabulary(random *rand.Rand) *rand.Zipf { return rand.NewZipf(random, 1.2, 8, 60_000) }

type writer struct {
	Config

	zip    *zip.Writer
	random *rand.Rand
	words  *rand.Zipf
}

func (w *writer) writeAll() error {
	users := make([]object, userCount)
	for i := range users {
		name := fmt.Sprintf("archivist-%d", i+1)
		users[i] = object{"id": user(i), "team_id": "TARCHIVE", "name": name, "profile": object{"real_name": name, "email": name + "@archive.example"}}
	}
	channels := make([]object, w.Channels)
	for i := range channels {
		in := make([]string, members)
		for n := range in {
			in[n] = user(i*members + n)
		}
		channels[i] = object{"id": fmt.Sprintf("C%s%d", strings.ToUpper(w.Name), i+1), "name": w.channel(i), "created": startUnix - 1, "members": in}
	}
	if err := w.writeJSON("users.json", users); err != nil {
		return err
	}
	if err := w.writeJSON("channels.json", channels); err != nil {
		return err
	}
	for i := range channels {
		if err := w.writeJSON(w.channel(i)+"/2017-07-14.json", w.messages(i)); err != nil {
			return err
		}
	}
	return nil
}

func user(n int) string { return fmt.Sprintf("UARCHIVE%d", n%userCount+1) }

func (c Config) channel(n int) string { return fmt.Sprintf("archive-%s-%d", c.Name, n+1) }

// Last maps each channel name to a word that occurs only in that channel's last message.
func (c Config) Last() map[string]string {
	out := map[string]string{}
	for i := range c.Channels {
		out[c.channel(i)] = fmt.Sprintf("last%sof%d", c.Name, i+1)
	}
	return out
}

func (w *writer) writeJSON(name string, value any) error {
	f, err := w.zip.Create(name)
	if err == nil {
		err = json.NewEncoder(f).Encode(value)
	}
	return err
}

// messages generates the messages of a channel.
func (w *writer) messages(channel int) []object {
	msgs := make([]object, w.Messages/w.Channels)
	var roots []string // timestamps of possible thread roots
	for i := range msgs {
		ts := fmt.Sprintf("%d.%06d", startUnix+i*gapSeconds, channel)
		text := w.text()
		if i == len(msgs)-1 {
			text += " " + w.Last()[w.channel(channel)]
		}
		msgs[i] = object{"type": "message", "user": user(channel*members + w.random.IntN(members)), "text": text, "ts": ts}
		if len(roots) > 0 && w.random.IntN(replyOneIn) == 0 {
			msgs[i]["thread_ts"] = roots[len(roots)-1-w.random.IntN(min(replyWindow, len(roots)))]
			continue
		}
		roots = append(roots, ts)
	}
	return msgs
}

// text returns a random message text.
func (w *writer) text() string {
	var b strings.Builder
	for range 1 + int(w.random.ExpFloat64()*10.5) {
		if b.Len() > 0 {
			b.WriteByte(' ')
		}
		writeWord(&b, w.words.Uint64())
	}
	return b.String()
}

// writeWord writes the nth most common word to b. More common words are shorter.
func writeWord(b *strings.Builder, n uint64) {
	const first, second = "bdfghklmnprstvwz", "aeiou"
	const syllables = uint64(len(first) * len(second))
	for {
		s := n % syllables
		b.WriteByte(first[s/uint64(len(second))])
		b.WriteByte(second[s%uint64(len(second))])
		if n /= syllables; n == 0 {
			break
		}
		n--
	}
	b.WriteByte('n')
}
