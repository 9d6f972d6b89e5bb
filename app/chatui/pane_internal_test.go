package chatui

import (
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// The first page of history goes above everything that the user saw while it loaded, and does not
// reorder those items.
func TestPane_FirstPageKeepsTheOrderOfEarlierItems(t *testing.T) {
	message := func(seq topology.Seq) chat.Message {
		text := "message " + strconv.Itoa(int(seq))
		return chat.Message{MessageID: topology.MessageID(text), Seq: seq, Text: text}
	}
	for name, newestInPage := range map[string]topology.Seq{"page without the live messages": 2, "page with the live messages": 4} {
		t.Run(name, func(t *testing.T) {
			p := newPane(nil)
			p.showCached([]chat.Message{message(1)})
			p.addText("help", false)
			p.put(&item{order: 3, msg: message(3)})
			p.put(&item{order: p.last(), msg: chat.Message{MessageID: "reply", Text: "reply"}, preview: true})
			p.put(&item{order: 4, msg: message(4)})
			p.addText("search result", false)

			var page chat.MessagePage
			for seq := newestInPage; seq > 0; seq-- {
				page.Messages = append(page.Messages, message(seq))
			}
			p.addPage(page, false)

			var got []string
			for _, it := range p.items {
				got = append(got, it.msg.Text+it.notice.text)
			}
			want := []string{"message 1", "message 2", "help", "message 3", "reply", "message 4", "search result"}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("items (-want +got):\n%s", diff)
			}
		})
	}
}
