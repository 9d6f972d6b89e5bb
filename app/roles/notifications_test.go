package roles_test

import (
	"strings"
	"testing"
	"time"

	"parley/app/roles"
)

func TestNotifications_Validate(t *testing.T) {
	for field, change := range map[string]func(*roles.Notifications){
		"":                      func(n *roles.Notifications) { *n = roles.Notifications{} },
		"public_url":            func(n *roles.Notifications) { n.Email.Folder, n.Email.From = "mail", "parley@example.com" },
		"max_age":               func(n *roles.Notifications) { n.MaxAge = time.Minute },
		"push.delay":            func(n *roles.Notifications) { n.Push.Delay = -time.Second },
		"push.allowed_networks": func(n *roles.Notifications) { n.Push.AllowedNetworks = []string{"10.0.0.1"} },
		"push.apns":             func(n *roles.Notifications) { n.Push.APNs.KeyID = "K" },
		"email.rate_per_s":      func(n *roles.Notifications) { n.Email.Rate = 0.001 },
		"email.max_connections": func(n *roles.Notifications) { n.Email.MaxConnections = -1 },
		"email.smtp.ehlo_name":  func(n *roles.Notifications) { n.Email.SMTP.EHLOName = "pod-0" },
		"email.from":            func(n *roles.Notifications) { n.Email.SMTP.Address = "mail.example.com:587" },
		"email.smtp.security":   func(n *roles.Notifications) { n.Email.SMTP.Security = "ssl" },
	} {
		c := roles.DefaultCell()
		change(&c.Notifications)
		if got := c.Validate().Error(); strings.Contains(got, "notifications."+field) != (field != "") {
			t.Errorf("with a wrong %q: %s", field, got)
		}
	}
}
