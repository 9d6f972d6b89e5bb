package mrkdwn

import (
	"bytes"
	"encoding/json"
	"strings"

	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Compose converts the content of a Slack post or update to the Text and Rich of a Parley request.
// in.Text is the mrkdwn that the bot sent. The result has no Rich if Parley's text can express the
// content. The text is blank if the message has no content. The error is that of Validate.
func Compose(in chat.Rich, o Options) (text string, rich *chat.Rich, err error) {
	in.Blocks, in.Attachments = normalizeList(in.Blocks), normalizeList(in.Attachments)
	in.Literal, in.LinkNames = o.Literal, o.LinkNames
	if len(in.Blocks)+len(in.Attachments)+len(in.Username)+len(in.IconEmoji)+len(in.IconURL) == 0 {
		if text = ToText(in.Text, o); text == Convert(in.Text, noNames{}) {
			return text, nil, nil
		}
	}
	if err := Validate(&in); err != nil {
		return "", nil, err
	}
	return Fallback(&in), &in, nil
}

// normalizeList returns nil for an empty or null list. It also unwraps a list that was sent as a
// JSON string, which Slack accepts.
func normalizeList(raw json.RawMessage) json.RawMessage {
	var s string
	if json.Unmarshal(raw, &s) == nil { // null leaves s empty
		raw = json.RawMessage(s)
	}
	var list []json.RawMessage
	if len(bytes.TrimSpace(raw)) == 0 || json.Unmarshal(raw, &list) == nil && len(list) == 0 {
		return nil
	}
	return raw
}

// textlessBlocks is the fallback of a message whose blocks have no text, such as a single divider.
const textlessBlocks = "This message has no text. Open it in the web client."

// Fallback returns all text of r as Parley's text, shortened to the length limit of a message.
func Fallback(r *chat.Rich) string {
	var blocks []Block
	var attachments []attachment
	// Unmarshal skips a field of an unexpected type and still decodes the others.
	_, _ = json.Unmarshal(r.Blocks, &blocks), json.Unmarshal(r.Attachments, &attachments)
	var w Builder
	if r.Literal {
		w.Add(withoutFormatting(r.Text))
	} else {
		w.Add(r.Text)
	}
	w.addBlocks(blocks)
	for i := range attachments {
		w.Add(attachments[i].content())
	}
	if w.IsEmpty() && len(blocks) > 0 {
		return textlessBlocks
	}
	return shorten(ToText(w.String(), Options{LinkNames: r.LinkNames}))
}

func (w *Builder) addBlocks(blocks []Block) {
	for _, b := range blocks {
		w.AddAll(b.paragraphs())
		w.addLinks(b.links())
	}
}

// addLinks adds a line of links, even if their labels repeat earlier text.
func (w *Builder) addLinks(links []string) {
	if len(links) > 0 {
		w.parts, w.normalized = append(w.parts, strings.Join(links, " ")), append(w.normalized, "")
	}
}

// content returns the text of an attachment as mrkdwn.
func (a *attachment) content() string {
	var w Builder
	title := a.Title.Text
	if title != "" && !strings.ContainsAny(title, "<>") {
		title = Link(Unescape(a.TitleLink), title)
	}
	w.AddAll([]string{a.Pretext.Text, a.AuthorName.Text, title, a.Text.Text})
	for _, f := range a.Fields {
		if f.Title.Text == "" || f.Value.Text == "" {
			w.Add(f.Title.Text + f.Value.Text)
		} else {
			w.Add(strings.TrimSuffix(f.Title.Text, ":") + ": " + f.Value.Text)
		}
	}
	if w.addBlocks(a.Blocks); w.IsEmpty() {
		w.Add(a.Fallback.Text)
	}
	w.Add(Link(a.ImageURL, ""))
	w.addLinks(Block{Type: "actions", Elements: a.Actions}.links())
	w.Add(a.Footer.Text)
	return w.String()
}

// shorten cuts text to the length limit of a message. It keeps the mentions that it cuts off, so
// that they still notify.
func shorten(text string) string {
	runes := []rune(text)
	if len(runes) <= chat.TextRunesMax {
		return text
	}
	const reserved = 4000 // characters for the mentions
	head := string(runes[:chat.TextRunesMax-reserved])
	end, at, seen := "…", 0, map[string]bool{}
	for s := range markup.Spans(text) {
		start := at
		if at += len(s.Raw); at <= len(head) {
			continue
		}
		if start < len(head) && s.Kind != markup.Plain && s.Kind != markup.Code {
			head = head[:start]
		}
		isMention := s.Kind == markup.Person || s.Kind == markup.Everyone || s.Kind == markup.Name
		if isMention && !seen[s.Raw] && len(end)+len(s.Raw) < reserved-len(codeFence) {
			end, seen[s.Raw] = end+" "+s.Raw, true
		}
	}
	if strings.Count(head, codeFence)%2 == 1 {
		head += codeFence
	}
	return head + end
}

const codeFence = "```"
