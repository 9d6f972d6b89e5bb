package markup

import "strings"

// Italic returns text with each line in italics. It leaves text with a code block unchanged, because
// the markers would become part of the code.
func Italic(text string) string {
	if strings.Contains(text, "```") {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if line = strings.TrimSpace(line); line != "" {
			lines[i] = "_" + line + "_"
		}
	}
	return strings.Join(lines, "\n")
}
