package roles

import (
	"strings"
	"testing"
)

func TestPushContact_AvoidsPrivateHosts(t *testing.T) {
	for _, c := range []struct{ url, contact, want, warning string }{
		{"https://chat.example.com", "", "https://chat.example.com", ""},
		{"http://127.0.0.1:8080", "", "", ""},
		{"https://chat.corp.local", "", "", "rejects https://chat.corp.local, so Parley sends a placeholder"},
		{"https://chat.corp.local", "mailto:ops@example.com", "mailto:ops@example.com", ""},
		{"https://chat.example.com", "mailto:ops@localhost", "mailto:ops@localhost", "rejects mailto:ops@localhost;"},
	} {
		cell := DefaultCell()
		cell.Notifications.PublicURL, cell.Notifications.Push.Contact = c.url, c.contact
		got, _ := cell.Notifications.pushContact()
		risks := strings.Join(cell.Risks(), "\n")
		if got != c.want || !strings.Contains(risks, c.warning) || strings.Contains(risks, "push.contact") != (c.warning != "") {
			t.Errorf("%+v: got %q and the warnings %q", c, got, risks)
		}
	}
}
