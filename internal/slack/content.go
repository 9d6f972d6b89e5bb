package slack

import (
	"bytes"
	"slices"
	"strings"
	"unicode"

	"parley/internal/wire/markup"
)

// contentBuilder collects the content of a message as Slack markup and removes duplicates. Slack
// often repeats the same content as text, as blocks and as a fallback.
type contentBuilder struct {
	parts      []string
	normalized []string // parts without markup, for comparison
}

// maxCompared limits the number of parts checked for duplicates.
const maxCompared = 100

// add appends part unless it is a duplicate. If part extends an existing one, it replaces it,
// because apps also send a shortened version for notifications.
func (w *contentBuilder) add(part string) {
	part = strings.Trim(part, "\n")
	if markup.IsBlank(part) || slices.Contains(w.parts[:min(len(w.parts), maxCompared)], part) {
		return
	}
	bare := normalize(part)
	if bare != "" && len(w.parts) > 0 && len(w.parts) < maxCompared {
		if strings.Contains(" "+strings.Join(w.normalized, " ")+" ", " "+bare+" ") {
			return
		}
		for i, existing := range w.normalized {
			if existing != "" && strings.HasPrefix(bare, existing+" ") && !strings.Contains(w.parts[i], "<") {
				w.parts[i], w.normalized[i] = part, bare
				return
			}
		}
	}
	w.parts, w.normalized = append(w.parts, part), append(w.normalized, bare)
}

func (w *contentBuilder) addAll(parts []string) {
	for _, p := range parts {
		w.add(p)
	}
}

func (w *contentBuilder) String() string { return strings.Join(w.parts, "\n") }

// normalize lowercases s and strips markup, extra whitespace and punctuation around words.
func normalize(s string) string {
	if strings.Contains(s, "<") {
		s = flattenReferences(s)
	}
	fields := strings.FieldsFunc(unescaper.Replace(s), func(r rune) bool {
		return unicode.IsSpace(r) || strings.ContainsRune("*_~`<>|•◦▪", r)
	})
	out := fields[:0]
	for _, f := range fields {
		if f = strings.Trim(f, `.,:;!?()"'`); f != "" {
			out = append(out, strings.ToLower(f))
		}
	}
	return strings.Join(out, " ")
}

// flattenReferences reduces each mention to its ID and each link to its label, because only some
// copies of a text include labels.
func flattenReferences(s string) string {
	var out strings.Builder
	for {
		before, rest, found := strings.Cut(s, "<")
		out.WriteString(before)
		if !found {
			return out.String()
		}
		ref, after, _ := strings.Cut(rest, ">")
		id, label, _ := strings.Cut(ref, "|")
		if label == "" || strings.ContainsAny(id[:min(len(id), 1)], "@#!") {
			label = id
		}
		out.WriteString(label)
		s = after
	}
}

// content returns the full text of a message, including its attachments and files.
func (m *messageJSON) content() string { return m.contentWithout(nil) }

// contentWithout is like content, but omits the links to the files with the given indexes.
func (m *messageJSON) contentWithout(files []int) string {
	redundant := m.blocksRedundant()
	if redundant && len(m.Attachments)+len(m.Files) == 0 && m.File == nil && m.Comment.Comment == "" {
		return m.Text
	}
	w := contentBuilder{}
	if m.Comment.Comment != "" {
		w.add(m.Comment.Comment)
	} else {
		w.add(m.Text)
	}
	if !redundant {
		var list []blockJSON
		if _, err := decode(m.Blocks, &list); err == nil { // already validated as part of the message
			w.addAll(renderBlocks(list))
		}
	}
	for _, a := range m.Attachments {
		w.add(a.content(m.Text))
	}
	for i, f := range m.allFiles() {
		w.add(f.InitialComment.Comment)
		if s := f.content(); !slices.Contains(files, i) && (!f.linkedIn(m.Text) || m.Comment.Comment != "") {
			w.add(s)
		}
	}
	return w.String()
}

// blocksRedundant reports whether the blocks only repeat the text, as they do in messages typed by
// users. Decoding blocks costs more than all other parsing combined.
func (m *messageJSON) blocksRedundant() bool {
	return len(m.Blocks) == 0 || m.BotID == "" && !markup.IsBlank(m.Text) &&
		bytes.Count(m.Blocks, []byte(`"rich_text"`)) == 1 && bytes.Count(m.Blocks, []byte(`"block_id"`)) == 1
}

// allFiles returns the message's files, falling back to the legacy single-file field.
func (m *messageJSON) allFiles() []fileJSON {
	if m.File != nil && len(m.Files) == 0 {
		return []fileJSON{*m.File}
	}
	return m.Files
}

// content returns the text of an attachment. A forwarded message is rendered as "author: text".
func (a attachmentJSON) content(text string) string {
	w := contentBuilder{}
	forwarded := a.IsShare || a.IsUnfurl
	title := a.Title
	if a.TitleLink != "" && title != "" && !strings.Contains(text, escaper.Replace(a.TitleLink)) && !strings.Contains(title, "<") {
		title = link(unescaper.Replace(a.TitleLink), title)
	}
	w.add(a.Pretext)
	if !forwarded {
		w.add(a.AuthorName)
	}
	w.add(title)
	w.add(a.Text)
	for _, f := range a.Fields {
		switch {
		case f.Title == "" || f.Value == "":
			w.add(f.Title + f.Value)
		default:
			w.add(strings.TrimSuffix(f.Title, ":") + ": " + f.Value)
		}
	}
	w.addAll(renderBlocks(a.Blocks))
	for _, m := range a.MessageBlocks {
		w.addAll(renderBlocks(m.Message.Blocks))
	}
	for _, f := range a.Files {
		w.add(f.content())
	}
	if !forwarded { // a forwarded message's footer names its channel, which may be private
		w.add(a.Footer)
	}
	for _, s := range []string{a.Fallback, link(unescaper.Replace(a.ImageURL), "")} {
		if len(w.parts) == 0 && s != "<>" {
			w.add(s)
		}
	}
	if forwarded && a.AuthorName != "" && len(w.parts) > 0 {
		return a.AuthorName + ": " + w.String()
	}
	return w.String()
}

// unavailable reports whether the file was deleted or is hidden by the Slack plan's limits.
func (f fileJSON) unavailable() bool { return f.Mode == "tombstone" || f.Mode == "hidden_by_limit" }

// content returns the file's name as a link, or a placeholder if the file is unavailable.
func (f fileJSON) content() string {
	name := escaper.Replace(f.Name)
	if title := escaper.Replace(f.Title); name == "" {
		name = title
	} else if title != "" && !strings.HasPrefix(name, title) {
		name = title + " (" + name + ")"
	}
	switch address := f.address(); {
	case f.Mode == "tombstone":
		return "This file was deleted."
	case f.Mode == "hidden_by_limit":
		return "This file is hidden in Slack."
	case address != "":
		return link(address, name)
	case name == "":
		return f.ID
	}
	return name
}

func (f fileJSON) address() string {
	if f.Permalink != "" {
		return f.Permalink
	}
	return f.URLPrivate
}

// linkedIn reports whether text, such as an upload notice, already links to the file.
func (f fileJSON) linkedIn(text string) bool {
	for _, s := range []string{f.Permalink, withoutToken(f.URLPrivate)} {
		if s != "" && strings.Contains(text, escaper.Replace(s)) {
			return true
		}
	}
	return false
}
