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
		lines[i] = italicLine(strings.TrimSpace(line))
	}
	return strings.Join(lines, "\n")
}

// italicLine leaves leading @names outside the markers, because an @ after an underscore is not a mention.
func italicLine(line string) string {
	rest := line
	for strings.HasPrefix(rest, "@") {
		_, rest, _ = strings.Cut(rest, " ")
		rest = strings.TrimSpace(rest)
	}
	if rest == "" {
		return line
	}
	return line[:len(line)-len(rest)] + "_" + rest + "_"
}
