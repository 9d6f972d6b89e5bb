package serve

import (
	"context"
	"io"

	"parley/app/roles"
	"parley/internal/problem"
)

// SendTestEmail sends one message with the installation's mail settings, and writes the SMTP
// conversation to transcript.
func (c Config) SendTestEmail(ctx context.Context, to string, transcript io.Writer) error {
	c, err := c.withClusterSettings()
	if err != nil {
		return err
	}
	if _, err := parseOrigin(c.URL); err != nil {
		return problem.Field("url", "%v", err)
	}
	n := c.notifications()
	if n.Email.SMTP.Address == "" {
		return problem.Field("smtp", "is not set, so there is no mail server to test")
	}
	return roles.Cell{Notifications: n, Outbound: c.Outbound}.SendTestEmail(ctx, to, transcript)
}

func (c Config) mailConfigured() bool {
	email := c.notifications().Email
	return email.SMTP.Address+email.Folder != ""
}
