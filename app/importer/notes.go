package importer

import (
	"cmp"
	"slices"

	"parley/internal/slack"
)

// warning is a kind of what an import tells beside what the export's reader does.
type warning struct {
	kind    string
	skipped bool
	text    string
}

// NoteNamesake is the kind of a note about people who may be here under their names.
const NoteNamesake = "person-namesake"

//nolint:gochecknoglobals // constants
var (
	warnEdited            = warning{"edited-since", true, "messages that were edited in Slack after an earlier import brought them; they keep their first text"}
	warnRestarted         = warning{"begun-anew", false, "channels that an import of another file had begun and nobody had seen yet, begun anew"}
	warnChannelRenamed    = warning{"channel-renamed", false, "channels whose names are taken here, and which have others now"}
	warnNewPosts          = warning{"channel-beside", false, "channels in which people have posted since the last import: what is new is in a channel beside"}
	warnVisibilityChanged = warning{"channel-beside-private", false, "channels that have become private, or public, since the last import: what is new is in a channel beside"}
	warnOlderMessages     = warning{"channel-beside-older", false, "channels that lacked messages older than their newest ones: those are in a channel beside"}
	warnMemberLeft        = warning{"member-left", false, "members of private channels who have left those in Slack since the last import, and are taken out here"}
	warnLegacyImport      = warning{"earlier-version", false, "channels that an earlier version of Parley imported; drop them and import again to have names and links in texts"}
	warnUnfinished        = warning{"unfinished", true, "channels of another export, whose import was cut off: nobody sees them until it is run again; or drop them"}
	warnNameConflict      = warning{NoteNamesake, false, "people whose names others have here already, and who are new people here"}
	warnAlreadyMapped     = warning{"person-settled", false, "people who are new by --people, but are known from an earlier import: they stay who they are; only another person's name or id changes that"}
	warnUserRenamed       = warning{"person-renamed", false, "people who have one name in Slack with others, and got another one here"}
)

// warn counts an oddity of a channel.
func (im *Importer) warn(o warning, n int, ch *slack.Channel, example string) {
	im.warnAt(o, n, ch.File, ch.Line, example)
}

func (im *Importer) warnAt(o warning, n int, file string, line int, example string) {
	im.mu.Lock()
	defer im.mu.Unlock()
	i := slices.IndexFunc(im.notes, func(n slack.Note) bool { return n.Kind == o.kind })
	if i >= 0 {
		im.notes[i].Count += n
		return
	}
	im.notes = append(im.notes, slack.Note{Kind: o.kind, Left: o.skipped, What: o.text, Count: n, File: file, Line: line, Example: example})
}

// Notes is what the export's reader and the import have to tell, the most important
// first: what is missing, then what there is much of.
func (im *Importer) Notes() []slack.Note {
	im.mu.Lock()
	defer im.mu.Unlock()
	out := append(slices.Clone(im.export.Notes), im.notes...)
	slices.SortStableFunc(out, func(a, b slack.Note) int {
		return cmp.Or(cmp.Compare(weight(&b), weight(&a)), cmp.Compare(b.Count, a.Count))
	})
	return out
}

// weight puts what people said before the rest. Every export has files that hold none of it.
func weight(n *slack.Note) int {
	switch {
	case n.Kind == "other-file":
		return 0
	case n.Left:
		return 2
	}
	return 1
}
