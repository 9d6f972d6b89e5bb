// Package guide runs the commands of the README and of the pages in docs/guides.
package guide

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"parley/internal/testkit/doctest"
	"parley/internal/testkit/testutil"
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
// one to one, so that a new block cannot go untested.
func Follow(t *testing.T, page string, steps []Step) {
	t.Helper()
	blocks := shellBlocks(t, page)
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

// shellBlocks returns the shell blocks of a page, without their last newline.
func shellBlocks(t *testing.T, page string) (blocks []string) {
	t.Helper()
	name := filepath.Base(page)
	for _, block := range doctest.Pages(t, os.DirFS(filepath.Dir(page)), []string{name})[name].Blocks {
		blocks = append(blocks, strings.TrimSuffix(block.Value, "\n"))
	}
	return blocks
}

// Block returns the first block that contains text. It may have any language. A block in a list loses its indentation.
func Block(t *testing.T, page, text string) string {
	t.Helper()
	content, err := os.ReadFile(page)
	testutil.Must(t, err)
	for _, match := range regexp.MustCompile("(?ms)^( *)```\\w*(\n.*?)\n *```$").FindAllStringSubmatch(string(content), -1) {
		if block := strings.ReplaceAll(match[2], "\n"+match[1], "\n")[1:]; strings.Contains(block, text) {
			return block
		}
	}
	t.Fatalf("%s has no block that contains %q", page, text)
	return ""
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
