package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"

	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// channel is one of the export's, and where in the workspace its messages are or go.
type channel struct {
	*slack.Channel

	parts []*part // that people see
	open  []*part // of those, where an import may go on, by their newest messages
	lasts []chat.Timestamp

	// staging is a part that nobody sees yet. It gets what has no place in the others:
	// all, if there are none. nil = nothing is to go there.
	staging      *part
	needsStaging bool                // whether there is something for it
	digest       string              // names its file and what goes there, so that a second run finds it
	name         string              // what it is to be called
	stale        []chat.AdminChannel // begun by other imports, and never seen

	added  map[topology.ChannelID]int // messages that this run has brought
	warned bool                       // whether it was told where they are
	done   int                        // of the progress
	edits  int                        // messages that have another text in the export than here
}

// formatVersion counts the ways in which exports have been read: what an import with
// another one has begun is begun anew.
const formatVersion = "2"

// digestOf names what goes into a channel.
func (im *Importer) digestOf(ch *slack.Channel, subset string) string {
	h := sha256.Sum256([]byte(strings.Join([]string{formatVersion, im.export.Digest, ch.ID, subset}, "\n")))
	return hex.EncodeToString(h[:])
}

// legacyDigest is what versions before 2 called all of a channel.
func (im *Importer) legacyDigest(ch *slack.Channel) string { return im.export.Digest + ":" + ch.ID }

// findParts are the channels that imports made of this one: those that people see, and those
// that are being filled.
func (im *Importer) findParts(c *channel, made map[string][]chat.AdminChannel) (visible, hidden []chat.AdminChannel) {
	all := slices.Clone(made[im.origin(c.ID)])
	for _, a := range made[""] {
		if a.ImportDigest == im.legacyDigest(c.Channel) {
			all = append(all, a)
		}
	}
	for _, a := range all {
		if a.Importing {
			hidden = append(hidden, a)
		} else {
			visible = append(visible, a)
		}
	}
	return visible, hidden
}

// planChannel finds out what the workspace has of a channel, among those that imports made. It
// changes nothing there.
func (im *Importer) planChannel(ctx context.Context, c *channel, made map[string][]chat.AdminChannel) error {
	visible, hidden := im.findParts(c, made)
	whole := im.digestOf(c.Channel, "")
	*c = channel{Channel: c.Channel, added: c.added, warned: c.warned, needsStaging: true, digest: whole}
	for _, a := range visible {
		if a.ImportDigest == whole || a.Origin == "" {
			c.parts, c.needsStaging = []*part{{AdminChannel: a, complete: true}}, false
			return nil
		}
	}
	for _, a := range visible {
		p, err := im.read(ctx, a)
		if err != nil {
			return err
		}
		c.parts = append(c.parts, p)
		if !a.Posted && a.Private == c.Private { // what became private later must not be told to all
			c.open = append(c.open, p)
		}
	}
	if len(c.parts) > 0 {
		slices.SortFunc(c.open, func(a, b *part) int { return cmp.Compare(a.last(), b.last()) })
		for _, p := range c.open {
			c.lasts = append(c.lasts, p.last())
		}
		if err := im.planStaging(c); err != nil {
			return err
		}
	}
	for _, a := range hidden {
		if a.ImportDigest == c.digest && c.needsStaging && c.staging == nil {
			c.staging = newPart(a)
		} else {
			c.stale = append(c.stale, a)
		}
	}
	return nil
}

func newPart(a chat.AdminChannel) *part {
	return &part{AdminChannel: a, retimed: map[chat.Timestamp]chat.Timestamp{}}
}

// planStaging finds out what has no place in the parts that there are.
func (im *Importer) planStaging(c *channel) error {
	h := sha256.New()
	c.needsStaging = false
	for m, err := range c.Messages() {
		if err != nil {
			return err
		}
		if m.Absent != 0 || c.target(m.TS) != nil {
			continue
		}
		if _, _, in := c.findExisting(&m); in {
			continue
		}
		c.needsStaging = true
		_ = binary.Write(h, binary.BigEndian, int64(m.TS)) // it can't fail
	}
	c.digest = im.digestOf(c.Channel, hex.EncodeToString(h.Sum(nil)))
	return nil
}

// findExisting finds a message that was there before.
func (c *channel) findExisting(m *slack.Message) (*part, fingerprint, bool) {
	for _, p := range c.parts {
		if p.complete {
			return p, fingerprint{}, true
		}
		if s, ok := p.find(m); ok {
			return p, s, true
		}
	}
	return nil, fingerprint{}, false
}

// target is where a new message goes: where the newest one is the last before it, since
// a channel has one order. nil = into a channel beside.
func (c *channel) target(ts chat.Timestamp) *part {
	i, _ := slices.BinarySearch(c.lasts, ts)
	if i == 0 {
		return c.staging
	}
	return c.open[i-1]
}

// isLegacy reports whether a version that knew people by their names has imported it all.
func (c *channel) isLegacy() bool { return len(c.parts) == 1 && c.parts[0].Origin == "" }

// preview tells what make and fill would do.
func (im *Importer) preview(all []*channel) ([]Result, error) {
	for _, c := range all {
		if err := im.previewChannel(c); err != nil {
			return nil, err
		}
	}
	return im.results(all), nil
}

func (im *Importer) previewChannel(c *channel) error {
	if c.needsStaging {
		for _, a := range c.stale {
			im.warn(warnRestarted, 1, c.Channel, a.Name)
		}
		if c.staging == nil {
			c.staging = newPart(chat.AdminChannel{Channel: chat.Channel{Name: c.name, Private: c.Private}, Importing: true})
		}
	}
	im.warnDestination(c)
	for m, err := range c.Messages() {
		if err != nil {
			return err
		}
		p, _, in := c.findExisting(&m)
		if !in {
			if m.Absent != 0 {
				continue
			}
			p = c.target(m.TS)
			c.added[p.ID]++
		}
		p.counts.add(&m)
	}
	return nil
}
