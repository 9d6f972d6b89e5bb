package slack

import (
	"strings"

	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// labelRunes is what a reference may grow by when its label is put in.
const labelRunes = chat.NameRunesMax + 1

// split divides a text that is too long for one message, at a line or a space.
func split(text string) (parts []string) {
	if len(text) <= chat.TextRunesMax/(labelRunes+2) {
		return []string{text}
	}
	for text != "" {
		end := splitPoint(text)
		part := text[:end]
		if text = text[end:]; text != "" {
			text = strings.TrimPrefix(strings.TrimPrefix(text, " "), "\n")
			if strings.Count(part, codeBlock)%2 == 1 { // a block goes on as a block
				part, text = part+codeBlock, codeBlock+text
			}
		}
		if !markup.IsBlank(part) {
			parts = append(parts, part)
		}
	}
	return parts
}

const codeBlock = "```"

// splitPoint is how much of a text fits into a message.
func splitPoint(text string) int {
	const runesMax = chat.TextRunesMax - len(codeBlock)
	runes, line, space := 0, 0, 0
	for i, r := range text {
		if runes++; r == '<' && i+1 < len(text) && (text[i+1] == '@' || text[i+1] == '#') {
			runes += labelRunes
		}
		if runes > runesMax {
			end := i
			if line > i/2 {
				end = line
			} else if space > i/2 {
				end = space
			}
			// A reference is not torn.
			if open := strings.LastIndexByte(text[:end], '<'); open > end/2 && !strings.ContainsAny(text[open:end], ">\n") {
				end = open
			}
			return end
		}
		switch r {
		case '\n':
			line = i
		case ' ':
			space = i
		}
	}
	return len(text)
}
