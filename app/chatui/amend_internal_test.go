package chatui

import (
	"strings"
	"testing"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestAmendments_AStreamIsNotMarkedAsEdited(t *testing.T) {
	var m chat.Message
	for i, c := range []struct{ stream, want string }{{chat.StreamOpen, "(still writing)"}, {chat.StreamStopped, ""}, {"", "(edited)"}} {
		applyAmendment(&m, chat.AmendmentEvent{Type: chat.TypeMessageEdited, Rev: topology.Rev(i + 1), Text: "text", Rich: &chat.Rich{Stream: c.stream}})
		if got := strings.TrimSpace(formatDetails(m)); got != c.want {
			t.Errorf("after an edit with the stream state %q, the details are %q, want %q", c.stream, got, c.want)
		}
	}
}
