package serve

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"parley/app/roles"
	"parley/app/serve/internal/alert"
	"parley/internal/mailaddr"
	"parley/internal/problem"
)

const (
	alertSendTimeout = 30 * time.Second
	maxAlertEmails   = 10
)

// alertDestination is a mail address or a webhook.
type alertDestination struct {
	name string // has no secret
	send func(context.Context, alert.Message) error
}

func (c Config) validateAlerts(v *checker) {
	v.check(len(c.AlertEmail) <= maxAlertEmails, "alert_email", "must list at most %d addresses", maxAlertEmails)
	for _, to := range c.AlertEmail {
		_, ok := mailaddr.Parse(to)
		v.check(ok, "alert_email", "%.80q is not an address such as ops@example.com", to)
	}
	v.check(len(c.AlertEmail) == 0 || c.notifications().Email.SMTP.Address != "", "smtp", "is required with alert_email")
	u, err := url.Parse(c.AlertWebhook)
	v.check(c.AlertWebhook == "" || err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "", "alert_webhook", "must be an http or https URL")
	v.check(c.AlertAfter == 0 || c.AlertAfter >= time.Second && c.AlertAfter <= time.Hour, "alert_after", "must be between 1s and 1h")
}

func (c Config) alertDestinations() (out []alertDestination) {
	for _, text := range c.AlertEmail {
		to, _ := mailaddr.Parse(text) // Validate reports the error
		out = append(out, alertDestination{to, func(ctx context.Context, m alert.Message) error {
			return roles.Cell{Notifications: c.notifications(), Outbound: c.Outbound}.SendEmail(ctx, to, m.Subject, m.Text, io.Discard)
		}})
	}
	if u, err := url.Parse(c.AlertWebhook); err == nil && c.AlertWebhook != "" {
		out = append(out, alertDestination{"the webhook at " + u.Host, c.postAlert})
	}
	return out
}

func (d alertDestination) deliver(ctx context.Context, m alert.Message) error {
	ctx, cancel := context.WithTimeout(ctx, alertSendTimeout)
	defer cancel()
	return d.send(ctx, m)
}

// postAlert sends a message in the format of Slack's incoming webhooks. Its errors omit the URL, which is a secret.
func (c Config) postAlert(ctx context.Context, m alert.Message) error {
	text := strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;").Replace(m.Subject + "\n\n" + m.Text)
	body, _ := json.Marshal(map[string]string{"text": text}) // cannot fail for this type
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.AlertWebhook, bytes.NewReader(body))
	if err != nil {
		return problem.Field("alert_webhook", "is not a valid URL")
	}
	req.Header.Set("Content-Type", "application/json")
	proxy, err := c.Outbound.Load(nil)
	if err != nil {
		return err
	}
	res, err := (&http.Transport{Proxy: proxy.ForRequest, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	if res.StatusCode/100 != 2 {
		reason, _ := io.ReadAll(io.LimitReader(res.Body, 200)) // the status suffices otherwise
		return fmt.Errorf("it responded with %s: %q", res.Status, bytes.TrimSpace(reason))
	}
	return nil
}

// SendTestAlert sends one message to each of the installation's alert destinations, and reports each success to out.
func (c Config) SendTestAlert(ctx context.Context, out io.Writer) error {
	c, err := c.withClusterSettings()
	if err != nil {
		return err
	}
	var v checker
	c.validateAlerts(&v)
	destinations := c.alertDestinations()
	if v.check(len(destinations) > 0, "alert_email", "is not set, and neither is alert_webhook, so there is nothing to test"); len(v.errs) > 0 {
		return errors.Join(v.errs...)
	}
	site := cmp.Or(c.origin().host, "this installation")
	m := alert.Message{Subject: "Test alert from Parley at " + site, Text: "Problems that make `parley status` fail will be reported here.\n"}
	for _, d := range destinations {
		if err := d.deliver(ctx, m); err != nil {
			v.errs = append(v.errs, fmt.Errorf("the alert was not sent to %s: %w", d.name, err))
		} else {
			fmt.Fprintf(out, "Sent a test alert to %s.\n", d.name)
		}
	}
	return errors.Join(v.errs...)
}
