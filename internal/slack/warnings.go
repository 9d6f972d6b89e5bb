package slack

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"parley/internal/jsontext"
)

// Note is one kind of oddity, counted.
type Note struct {
	Kind    string `json:"kind"`     // for scripts
	Left    bool   `json:"left_out"` // something is missing in Parley; else it is read otherwise than it stands
	What    string `json:"what"`     // for people
	Count   int    `json:"count"`
	File    string `json:"file"` // with Line and Example: the first one
	Line    int    `json:"line"`
	Example string `json:"example"`
}

// noticeKind begins the kinds of Slack's notices; the subtype follows.
const noticeKind = "notice:"

type warningKind struct {
	skipped     bool
	description string
}

// kinds are what a Note may be, beside notices.
var kinds = map[string]warningKind{ //nolint:gochecknoglobals // a constant table
	"reaction":       {true, "reactions, which Parley does not have yet"},
	"edit":           {true, "marks that a message was edited"},
	"pin":            {true, "pinned messages, which are messages like others here"},
	"star":           {true, "starred messages, which are messages like others here"},
	"file":           {true, "files, of which the name and the link are taken"},
	"deleted-file":   {true, "files that were deleted in Slack, or that its plan hides"},
	"deleted":        {true, "messages that were deleted in Slack"},
	"blank":          {true, "messages without any words"},
	"bad-time":       {true, "messages without a time that can be read"},
	"old-time":       {true, "messages from before 2000: their time is made up, or in other units"},
	"future":         {true, "messages from the future"},
	"direct-message": {true, "direct messages, which Parley does not have yet"},
	"unknown-folder": {true, "messages in folders that no list of channels names"},
	"other-file":     {true, "files that hold no conversations"},
	"no-message":     {true, "entries that are no messages, such as canvases"},
	"no-entry":       {true, "entries that say nothing"},
	"odd-field":      {true, "entries with a field that can't be read, which is left out"},
	"purpose":        {true, "channels' purposes that don't fit beside the topic"},
	"topic-cut":      {true, "channels' topics that are too long, and are cut"},

	"archived-channel": {false, "archived channels, which are open here"},
	"closed-account":   {false, "people who have left, whose accounts are open here"},
	"channel-name":     {false, "channels whose names are written as Parley takes them"},
	"channel-created":  {false, "channels without a date that can be read: as old as their first message"},
	"same-folder":      {false, "channels of one name with one folder: its messages are taken as the private channel's"},
	"listed-twice":     {false, "people or channels that are listed twice, and taken once"},
	"member-twice":     {false, "members named twice in one channel, who are members once"},
	"user-name":        {false, "people without a name that Parley takes, who get one"},
	"no-users":         {false, "exports without a list of people, who are named by what messages say of them"},
	"stranger":         {false, "people who are in no list, named by what messages say of them, else by their ids"},
	"no-author":        {false, "messages without an author"},
	"empty-file":       {false, "empty files"},
	"broken-character": {false, "entries with broken characters, which are shown as \uFFFD"},
	"same-message":     {false, "messages that stand there twice, taken once"},
	"also-to-channel":  {false, "replies also sent to the channel, which stand in their threads only"},
	"same-time":        {false, "messages of the same time as another, put right behind it"},
	"long-text":        {false, "messages that are too long, divided into several"},
	"thread-notice":    {false, "notices and deleted messages that are kept, since a thread hangs on them"},
	"thread-start":     {false, "threads whose first message is not in the export: a message says so in its place"},
	"reply-to-reply":   {false, "replies to a reply, put into the thread of that reply"},
	"early-reply":      {false, "replies that are older than what they reply to, made messages of the channel"},
}

// position is where in the export something stands.
type position struct {
	file string
	line int
}

type warnings map[string]*Note

func (n warnings) add(kind string, count int, at position, example string) {
	if count <= 0 {
		return
	}
	if old := n[kind]; old != nil {
		old.Count += count
		return
	}
	m := kinds[kind]
	if subtype, ok := strings.CutPrefix(kind, noticeKind); ok {
		m = warningKind{true, "notices of Slack (" + subtype + ")"}
	}
	n[kind] = &Note{
		Kind: kind, Left: m.skipped, What: m.description, Count: count,
		File: printable(at.file), Line: at.line, Example: printable(truncate(strings.Join(strings.Fields(truncate(example, 4*exampleRunes)), " "), exampleRunes)),
	}
}

// sorted has what is missing first, and what is most of it.
func (n warnings) sorted() []Note {
	var out []Note
	for _, note := range n {
		out = append(out, *note)
	}
	slices.SortFunc(out, func(a, b Note) int {
		if a.Left != b.Left {
			if a.Left {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Kind, b.Kind))
	})
	return out
}

// truncate is the beginning of a text, with a sign that it goes on.
func truncate(s string, maxRunes int) string {
	n := 0
	for i := range s {
		if n++; n == maxRunes && utf8.RuneCountInString(s[i:min(len(s), i+2*utf8.UTFMax)]) > 1 {
			return strings.TrimRight(s[:i], " \n") + "…"
		}
	}
	return s
}

// decode reads an entry; ok is false if it is none.
func (n warnings) decode(raw []byte, at position, to any) (ok bool, err error) {
	if raw[0] != '{' {
		if !json.Valid(raw) {
			return false, fileError(at.file, at.line, "is no JSON: %s", truncate(string(raw), exampleRunes))
		}
		n.add("no-entry", 1, at, string(raw))
		return false, nil
	}
	if _, err := jsontext.Check(raw); err != nil {
		n.add("broken-character", 1, at, err.Error())
	}
	dropped, err := decode(raw, to)
	if err != nil {
		return false, decodeError(err, raw, at)
	}
	if dropped {
		n.add("odd-field", 1, at, string(raw))
	}
	return true, nil
}

// readList is each for a list, without which an export is none.
func (n warnings) readList(f file, do func(raw []byte, at position) error) error {
	err := forEachElement(f, do)
	switch {
	case errors.Is(err, errEmpty):
		n.add("empty-file", 1, position{file: f.path}, f.path)
		return nil
	case errors.Is(err, errNotArray):
		return fileError(f.path, 1, "%v", err)
	}
	return err
}
