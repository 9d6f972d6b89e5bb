// Package guide runs the commands of the README and of the pages in docs/guides.
package guide

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"parley/internal/testutil"
)

// Step handles one shell block of a page. It has either Run or Elsewhere.
type Step struct {
	// Block is a part of the block's text.
	Block string
	// Run runs the block and checks the outcome.
	Run func(block string)
	// Slow leaves the step out of a test with -short.
	Slow bool
	// Elsewhere says why this test cannot run the block, and which suite covers it.
	Elsewhere string
}

// Follow runs the steps in order. It first fails the test unless the page's shell blocks match the steps
// one to one, so that a new block cannot go untested. Every block that is not yaml or text is a shell block.
func Follow(t *testing.T, page string, steps []Step) {
	t.Helper()
	blocks := fenced(t, page, func(language string) bool { return language != "yaml" && language != "text" })
	for i, block := range blocks {
		if i >= len(steps) || !strings.Contains(block, steps[i].Block) || (steps[i].Run == nil) == (steps[i].Elsewhere == "") {
			t.Fatalf("shell block %d of %s has no matching step; run it, or give the reason in Elsewhere:\n%s", i+1, page, block)
		}
	}
	if len(steps) > len(blocks) {
		t.Fatalf("%s has no block for the step %q", page, steps[len(blocks)].Block)
	}
	for i, step := range steps {
		if step.Run != nil && (!step.Slow || !testing.Short()) {
			step.Run(blocks[i])
		}
	}
}

// Block returns the first block of a page that contains text.
func Block(t *testing.T, page, text string) string {
	t.Helper()
	blocks := fenced(t, page, func(string) bool { return true })
	i := slices.IndexFunc(blocks, func(block string) bool { return strings.Contains(block, text) })
	if i < 0 {
		t.Fatalf("%s has no block that contains %q", page, text)
	}
	return blocks[i]
}

// fenced returns the code blocks in the selected languages, without the indentation that they have in a list.
func fenced(t *testing.T, page string, selected func(language string) bool) (blocks []string) {
	t.Helper()
	content, err := os.ReadFile(page)
	testutil.Must(t, err)
	for _, match := range regexp.MustCompile("(?ms)^( *)```(\\w*)(\n.*?)\n *```$").FindAllStringSubmatch(string(content), -1) {
		if indent, language, text := match[1], match[2], match[3]; selected(language) {
			blocks = append(blocks, strings.ReplaceAll(text, "\n"+indent, "\n")[1:])
		}
	}
	return blocks
}

// Commands splits a block into its commands. An indented line, and the done of a loop, continue a command.
func Commands(block string) (commands []string) {
	for line := range strings.SplitSeq(block, "\n") {
		if len(commands) > 0 && (strings.HasPrefix(line, " ") || line == "done") {
			commands[len(commands)-1] += "\n" + line
		} else {
			commands = append(commands, line)
		}
	}
	return commands
}
