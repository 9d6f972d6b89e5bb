package notify

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"html"
	"strings"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/internal/locale"
	"parley/internal/topology"
)

// letter holds the content of an email.
type letter struct {
	workspace directory.Workspace
	user      directory.User
	address   string
	lang      locale.Language
	messages  []letterMessage
}

type letterMessage struct {
	content

	id   topology.MessageID
	time time.Time
}

// render returns the email as plain text and HTML. Its ID depends only on the recipient and the
// messages, so a repeat has the same Message-ID and a digest with other messages does not.
func (s *Service) render(ctx context.Context, l letter) (mail.Message, error) {
	unsubscribe, err := s.unsubscribeURL(ctx, l.workspace.Place(), l.user.ID)
	if err != nil {
		return mail.Message{}, err
	}
	zone, err := s.dnd.Zone(l.user.Profile.TimeZone)
	if err != nil {
		zone = time.UTC
	}
	workspace := oneLine(cmp.Or(s.dir.DescribeWorkspace(ctx, l.workspace).Name, l.workspace.Slug, "Parley"))
	subject := fmt.Sprintf("[%s] %s", workspace, l.messages[0].Title)
	if len(l.messages) > 1 {
		subject = l.lang.Sprintf("[%s] %d unread messages", workspace, len(l.messages))
	}
	id, escape := sha256.New(), html.EscapeString
	fmt.Fprint(id, l.workspace.ID, " ", l.user.ID)
	var text, page strings.Builder
	fmt.Fprintf(&page, `<!doctype html><html lang="%s"><meta charset="utf-8"><title>%s</title><body style="font:15px/1.5 sans-serif">`+"\n",
		l.lang, escape(subject))
	for _, m := range l.messages {
		fmt.Fprint(id, " ", m.id)
		at, link := m.time.In(zone).Format(l.lang.Text("Jan 2, 15:04 MST")), s.cfg.PublicURL+m.Path
		// The quote marks keep a message from posing as another one or as the footer.
		fmt.Fprintf(&text, "%s (%s)\n> %s\n%s\n\n", m.Title, at, strings.Join(lines(m.Body), "\n> "), link)
		fmt.Fprintf(&page, `<p style="margin:16px 0 4px"><b><bdi>%s</bdi></b> <span style="color:#666">%s</span></p>`+"\n"+
			`<blockquote dir="auto" style="margin:0;padding-left:12px;border-left:3px solid #ccc">%s</blockquote>`+"\n"+
			`<p style="margin:4px 0"><a href="%s">%s</a></p>`+"\n",
			escape(m.Title), at, strings.Join(lines(escape(m.Body)), "<br>\n"), escape(link), escape(l.lang.Text("Open in Parley")))
	}
	footer, label := l.lang.Sprintf("You receive email about unread messages in %s.", workspace), l.lang.Text("Unsubscribe")
	fmt.Fprintf(&text, "-- \n%s\n%s: %s\n", footer, label, unsubscribe)
	fmt.Fprintf(&page, `<hr><p style="color:#666;font-size:13px">%s <a href="%s">%s</a></p></body></html>`+"\n",
		escape(footer), escape(unsubscribe), escape(label))
	return mail.Message{
		ID: hex.EncodeToString(id.Sum(nil)), ToName: nameOf(l.user), ToAddress: l.address,
		Subject: subject, Text: text.String(), HTML: page.String(), UnsubscribeURL: unsubscribe,
	}, nil
}

func lines(text string) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
}
