package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// tail keeps at least the last tailBytes of some output.
type tail []byte

const (
	tailBytes    = 16 << 20
	failureLines = 40
)

func (t *tail) add(text string) {
	if *t = append(*t, text...); len(*t) > 2*tailBytes {
		*t = (*t)[len(*t)-tailBytes:]
	}
}

func (t *tail) Write(p []byte) (int, error) {
	t.add(string(p))
	return len(p), nil
}

// plain returns the output without colors, which vitest uses even in a pipe.
func (t *tail) plain() string {
	return regexp.MustCompile(`\x1b\[[0-9;]*m`).ReplaceAllString(string(*t), "")
}

// passedParts returns the names of the parts that the output reports as passed.
func (t *tail) passedParts(kind partKind) (names []string) {
	if kind.passed == "" {
		return nil
	}
	for _, match := range regexp.MustCompile(kind.passed).FindAllStringSubmatch(t.plain(), -1) {
		names = append(names, match[1])
	}
	return names
}

// failures returns the last lines that name a failed test, a race, or a compiler or linter error, followed by
// the first message of the first failed test.
func (t *tail) failures() []string {
	failure := regexp.MustCompile(`(?m)^(?: *(?:--- FAIL|FAIL|panic:|\w*Error: |WARNING: DATA RACE|\S+\.go:\d+:\d+:)|.*(?:FAILED|\*\*\* )).*$`)
	lines := failure.FindAllString(t.plain(), -1)
	lines = slices.CompactFunc(lines, func(a, b string) bool { return strings.HasPrefix(a, "make") && strings.HasPrefix(b, "make") })
	return append(lines[max(0, len(lines)-failureLines):], t.firstMessage()...)
}

// firstMessage returns the beginning of the first message after a "--- FAIL" line. Go indents a message's further lines.
func (t *tail) firstMessage() []string {
	_, rest, _ := strings.Cut(string(*t), "--- FAIL")
	message := regexp.MustCompile(`(?m)^ +\S+\.go:\d+: .*(?:\n {8}.*){0,5}`).FindString(rest)
	var lines []string
	for line := range strings.Lines(message) {
		lines = append(lines, fmt.Sprintf("%.200s", strings.TrimRight(line, "\n")))
	}
	return lines
}
