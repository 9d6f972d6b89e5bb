package slack

import (
	"fmt"
	"strconv"
	"strings"
)

// renderBlocks converts blocks to paragraphs of Slack markup.
func renderBlocks(list []blockJSON) (parts []string) {
	for _, b := range list {
		parts = append(parts, b.paragraphs()...)
	}
	return parts
}

// paragraphs returns the text of a block, from top to bottom.
func (b blockJSON) paragraphs() (out []string) {
	switch b.Type {
	case "actions", "divider": // buttons and dividers are not message content
		return nil
	case "rich_text":
		return []string{b.richText()}
	case "context":
		var line []string
		for _, e := range b.Elements {
			if s := e.Text.markup(); s != "" {
				line = append(line, s)
			}
		}
		return []string{strings.Join(line, " ")}
	case "table":
		for _, row := range b.Rows {
			var cells []string
			for _, c := range row {
				cells = append(cells, strings.TrimSpace(c.Text.markup()+c.richText()))
			}
			out = append(out, strings.Join(cells, " | "))
		}
		return out
	}
	title := b.Title.markup()
	if b.TitleURL != "" && title != "" {
		title = link(b.TitleURL, title)
	}
	out = []string{title, b.Text.markup(), b.Description.markup()}
	for _, f := range b.Fields {
		out = append(out, f.markup())
	}
	if b.Type == "image" && title == "" {
		out = append(out, escaper.Replace(b.AltText))
	}
	return append(out, renderBlocks(b.Elements)...)
}

// richText converts a rich text block to Slack markup.
func (b blockJSON) richText() string {
	var out strings.Builder
	for i, e := range b.Elements {
		switch e.Type {
		case "rich_text_section":
			out.WriteString(e.inline())
		case "rich_text_preformatted":
			out.WriteString("```" + strings.TrimSuffix(e.inline(), "\n") + "```\n")
		case "rich_text_quote":
			out.WriteString("&gt; " + strings.ReplaceAll(strings.TrimSuffix(e.inline(), "\n"), "\n", "\n&gt; ") + "\n")
		case "rich_text_list":
			out.WriteString(e.listItems())
		}
		if i < len(b.Elements)-1 && !strings.HasSuffix(out.String(), "\n") {
			out.WriteByte('\n')
		}
	}
	return strings.TrimSuffix(out.String(), "\n")
}

func (b blockJSON) listItems() string {
	var out strings.Builder
	for i, item := range b.Elements {
		sign := "•"
		if b.Style.list == "ordered" {
			sign = strconv.Itoa(b.Offset+i+1) + "."
		}
		const indentMax = 8 // Slack's limit
		fmt.Fprintf(&out, "%s%s %s\n", strings.Repeat("    ", min(max(b.Indent, 0), indentMax)), sign, strings.TrimSuffix(item.inline(), "\n"))
	}
	return out.String()
}

// inline renders the inline elements of a rich text section with their styles.
func (b blockJSON) inline() string {
	var out strings.Builder
	for _, e := range b.Elements {
		out.WriteString(e.Style.apply(e.inlineElement()))
	}
	return out.String()
}

// inlineElement renders one inline element, such as text, a link, an emoji or a mention.
func (b blockJSON) inlineElement() string {
	switch b.Type {
	case "link":
		return link(b.URL, escaper.Replace(b.Text.Text))
	case "emoji":
		if b.SkinTone > 0 {
			return fmt.Sprintf(":%s::skin-tone-%d:", b.Name, b.SkinTone)
		}
		return ":" + b.Name + ":"
	case "user":
		return "<@" + b.UserID + ">"
	case "channel":
		return "<#" + b.ChannelID + ">"
	case "usergroup":
		return "<!subteam^" + b.Usergroup + ">"
	case "broadcast":
		return "<!" + b.Range + ">"
	case "color":
		return b.Value
	case "date":
		return "<!date^" + b.Timestamp.String() + "^" + escaper.Replace(b.Format) + "|" + escaper.Replace(b.Fallback) + ">"
	}
	return escaper.Replace(b.Text.Text)
}

// apply wraps text in the style's markup delimiters, leaving surrounding whitespace outside them.
func (s styleJSON) apply(text string) string {
	core := strings.TrimSpace(text)
	if core == "" || s == (styleJSON{}) {
		return text
	}
	before, after, _ := strings.Cut(text, core)
	for _, m := range []struct {
		on   bool
		sign string
	}{{s.code, "`"}, {s.strike, "~"}, {s.italic, "_"}, {s.bold, "*"}} {
		if m.on {
			core = m.sign + core + m.sign
		}
	}
	return before + core + after
}

// link formats a link in Slack markup. It omits a label that is empty or equal to the address.
func link(address, label string) string {
	address = escaper.Replace(address)
	switch {
	case address == "":
		return label
	case label == "" || label == address:
		return "<" + address + ">"
	}
	return "<" + address + "|" + label + ">"
}
