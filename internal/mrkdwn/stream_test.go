package mrkdwn_test

import (
	"encoding/json"
	"strings"
	"testing"

	"parley/internal/mrkdwn"
	"parley/internal/wire/chat"
)

// Whatever a stream has accepted, the cell can stop it and store its text.
func FuzzAppend(f *testing.F) {
	f.Add("**a", `{"type":"task_card","block_id":"1","status":"complete"}`)
	f.Add(" \n", `{"type":"markdown","text":{"text":"b"},"block_id":{}}`)
	f.Add("", `null`)
	f.Add(strings.Repeat("<", chat.RichBytesMax/12-5), "")
	f.Fuzz(func(t *testing.T, text, block string) {
		rich := chat.Rich{Stream: chat.StreamOpen}
		part := chat.StreamPart{Markdown: text, Block: json.RawMessage(block), Update: true}
		if mrkdwn.Append(&rich, chat.AppendRequest{Parts: []chat.StreamPart{part, part}}) != nil {
			return
		}
		if err := mrkdwn.Append(&rich, chat.AppendRequest{Stop: true}); err != nil || mrkdwn.Fallback(&rich) == "" {
			t.Errorf("stopping %.200s returned %v, or left no text", rich.Blocks, err)
		}
	})
}
