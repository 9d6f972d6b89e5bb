// Package slack reads a Slack workspace export: a ZIP file with users.json,
// channels.json (and groups.json for private channels), and one JSON file per
// channel and day.
//
// Exports of ten years have been through many forms, tools and systems. What order and
// safety need is held; else what is there is taken, and a Note says what was odd. Only
// what is no export, or is cut off, is refused, with file and line.
//
// Files are read one entry at a time. Messages go, a channel after the other, to a
// file for temporary use: first as they come (stage), then in their order (spool).
package slack

import (
	"archive/zip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"iter"
	"os"
	"slices"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// User is a person or a bot.
type User struct {
	ID, Team, Name, DisplayName, Email string // Name is one that Parley takes; two may have the same
	Bot, Left                          bool   // Left: the account is closed in Slack
	File                               string // with Line: where the export speaks of them first
	Line                               int
}

// Channel is a channel; its messages are in the export's spool file.
type Channel struct {
	ID, Name, Topic   string // Name is one that Parley takes; a public and a private channel may have the same
	Private, Archived bool
	Created           chat.Timestamp // before its first message
	Members           []string       // ids of users, each once
	Count             int            // messages and replies
	First, Last       chat.Timestamp // of its messages
	File              string         // with Line: where the export describes it
	Line              int

	start  int64 // of its messages, in the spool
	export *Export
}

// Messages gives the channel's messages, rising in time, no two of one time. It may be
// called again, also side by side for different channels.
func (c *Channel) Messages() iter.Seq2[Message, error] {
	return func(yield func(Message, error) bool) {
		if c.Count == 0 {
			return
		}
		if c.export.spool == nil {
			yield(Message{}, os.ErrClosed)
			return
		}
		from, at := spoolReader{f: c.export.spool.f}, c.start
		for range c.Count {
			record, err := from.record(at)
			if err != nil {
				yield(Message{}, err)
				return
			}
			at += headerLen + int64(len(record))
			f := recordBuffer(record)
			m := Message{User: c.export.users.all[f.int()].ID, TS: f.time(), Root: f.time(), Absent: f.time()}
			m.Text = c.export.addLabels(f.text())
			if !yield(m, nil) {
				return
			}
		}
	}
}

// Fault is an error of what the export says about the channel.
func (c *Channel) Fault(err error) error { return fileError(c.File, c.Line, "%s", problem.Show(err)) }

// Message is a message or a reply.
type Message struct {
	User string // id; one of Export.Users
	TS   chat.Timestamp
	Text string         // in Parley's form, people and channels by their Slack ids
	Root chat.Timestamp // of the message replied to, as it stands in this channel; 0 = top-level
	// Absent is for a message that stands for a thread's first one, which the export
	// lacks: that one's own time; else 0.
	Absent chat.Timestamp
}

// Export is a whole export. Close it.
type Export struct {
	Digest   string // of the file, SHA-256 in hex
	Team     string // Slack's id of the workspace; "" if the export tells none
	Users    []User
	Channels []Channel
	Notes    []Note // what was left out, or read otherwise than it stands

	spool       *spool
	users       *userTable
	publicNames map[string]string // what everybody may read of the export's channels, by id
}

// Close removes what Open wrote to the disk. It may be called again.
func (e *Export) Close() error {
	if e.spool == nil {
		return nil
	}
	err := e.spool.close()
	e.spool = nil
	return err
}

// privateChannel stands for a private channel's name: texts are read by people who are not
// in it, and old exports have the name in each mention.
const privateChannel = "private-channel"

// addLabels names people and public channels in a text, all of whom are known only when
// the export has been read. Who can't see a private channel doesn't read its name.
func (e *Export) addLabels(text string) string {
	if !strings.Contains(text, "<@") && !strings.Contains(text, "<#") {
		return text
	}
	return markup.Rewrite(text, func(s markup.Span) string {
		name := ""
		if s.Kind == markup.Person {
			name = sanitizeLabel(e.users.displayName(s.ID))
		}
		if s.Kind == markup.Channel {
			name = sanitizeLabel(e.publicNames[s.ID])
		}
		if name == "" {
			return s.Raw
		}
		return s.Raw[:2] + s.ID + "|" + name + ">"
	})
}

// Open reads an export. now bounds the times of messages.
func Open(file string, now time.Time) (*Export, error) {
	digest, size, err := hashFile(file)
	if err != nil {
		return nil, err
	}
	z, err := zip.OpenReader(file)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "%s is not a ZIP file, or not a whole one: %v", file, err)
	}
	defer func() { _ = z.Close() }() // it was only read
	a, err := newArchive(file, &z.Reader, size)
	if err != nil {
		return nil, err
	}
	stage, err := newSpool()
	if err != nil {
		return nil, err
	}
	defer func() { _ = stage.close() }() // it is done with
	e := &Export{Digest: digest, publicNames: map[string]string{}}
	if e.spool, err = newSpool(); err != nil {
		return nil, err
	}
	n := warnings{}
	e.users = newUserTable(n)
	r := &reader{archive: a, export: e, users: e.users, publicNames: e.publicNames, warnings: n, now: now, stage: stage, spool: e.spool, threads: map[chat.Timestamp]string{}}
	if err := r.readAll(file); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

func hashFile(file string) (digest string, size int64, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", 0, problem.Wrap(err, problem.Invalid, "%s can't be read: %v", file, errors.Unwrap(err))
	}
	defer func() { _ = f.Close() }() // it was only read
	h := sha256.New()
	if size, err = io.Copy(h, f); err != nil {
		return "", 0, problem.Wrap(err, problem.Invalid, "%s can't be read", file)
	}
	return hex.EncodeToString(h.Sum(nil)), size, nil
}

// reader reads one export.
type reader struct {
	archive

	export      *Export
	users       *userTable
	publicNames map[string]string
	warnings    warnings
	now         time.Time
	stage       *spool // of the channel that is being read
	spool       *spool
	total       int
	// threads are the first messages that replies in the channel name, with their authors
	// where replies name them.
	threads map[chat.Timestamp]string
}

func (r *reader) readAll(name string) error {
	if !slices.ContainsFunc(listNames, func(list string) bool { return len(r.lists[list]) > 0 }) {
		return problem.New(problem.Invalid, "%s has neither channels.json nor groups.json: is this a Slack export?", name)
	}
	if err := r.users.read(r.archive); err != nil {
		return err
	}
	if err := r.readChannels(); err != nil {
		return err
	}
	if err := r.countSkipped(); err != nil {
		return err
	}
	if err := r.spool.flush(); err != nil {
		return err
	}
	e := r.export
	e.Team, e.Users = r.users.finish()
	for i := range e.Channels {
		e.Channels[i].export = e
	}
	e.Notes = r.warnings.sorted()
	for i := range e.Notes {
		e.Notes[i].Example = plainText(e.Notes[i].Example, r)
	}
	return nil
}

func (r *reader) person(id string) string  { return r.users.displayName(id) }
func (r *reader) channel(id string) string { return r.publicNames[id] }
func (r *reader) taken(name string) bool   { return r.users.isMention(name) }
