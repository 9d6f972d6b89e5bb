package drill

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/internal/sleep"
)

// notificationTimeout allows for a Kafka rebalance and a few retries on a busy machine.
const notificationTimeout = 90 * time.Second

// deliveries records what the recipient got for each mention, by marker.
type deliveries map[string]delivered

// delivered lists the copies of one mention's notifications.
type delivered struct {
	pushIDs  []string // the payload's ID in every attempt
	accepted bool     // whether the push service accepted an attempt
	digests  []digest // every email that contains the mention
}

// digest identifies one email. The date reveals a repeat in the mail folder, where it replaces the
// earlier copy.
type digest struct{ messageID, markers, date string }

// notifications returns all pushes and emails so far.
func (c *conversation) notifications(ctx context.Context) (deliveries, error) {
	accepted := c.push.Received()
	c.mu.Lock()
	attempts := slices.Clone(c.attempts)
	c.mu.Unlock()
	all := deliveries{}
	for i, p := range slices.Concat(attempts, accepted) {
		payload, err := p.Payload()
		if err != nil {
			return nil, err
		}
		at := slices.IndexFunc(c.mentions, func(m mention) bool { return m.id == payload.MessageID && strings.Contains(payload.Body, m.marker) })
		if at < 0 || payload.ChannelID != c.channel {
			return nil, fmt.Errorf("a push matches no posted message: %+v", payload)
		}
		d := all[c.mentions[at].marker]
		if i < len(attempts) {
			d.pushIDs = append(d.pushIDs, payload.ID)
		} else {
			d.accepted = true
		}
		all[c.mentions[at].marker] = d
	}
	emails, err := c.cluster.mail.received(ctx)
	for _, e := range emails {
		var markers []string
		for _, m := range c.mentions {
			if e.To.Address == c.address() && strings.Contains(e.Text, m.marker) {
				markers = append(markers, m.marker)
			}
		}
		for _, marker := range markers {
			d := all[marker]
			d.digests = append(d.digests, digest{e.Header.Get("Message-ID"), strings.Join(markers, " "), e.Header.Get("Date")})
			all[marker] = d
		}
	}
	return all, err
}

// waitForNotifications waits until every mention has been pushed and emailed.
func (c *conversation) waitForNotifications(ctx context.Context) (deliveries, error) {
	for deadline := time.Now().Add(notificationTimeout); ; {
		all, err := c.notifications(ctx)
		if err != nil {
			return nil, err
		}
		missing := slices.IndexFunc(c.mentions, func(m mention) bool { return !all[m.marker].accepted || len(all[m.marker].digests) == 0 })
		if missing < 0 {
			return all, nil
		}
		if time.Now().After(deadline) || sleep.For(ctx, 200*time.Millisecond) != nil {
			if m := c.mentions[missing]; all[m.marker].accepted {
				return nil, c.describeLoss(ctx, "email", m)
			}
			return nil, c.describeLoss(ctx, "push", c.mentions[missing])
		}
	}
}

// describeLoss returns an error that includes the server's explanation for a missing notification.
func (c *conversation) describeLoss(ctx context.Context, kind string, m mention) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), adminTimeout)
	defer cancel()
	why, err := c.recipient.ExplainNotification(ctx, c.channel, m.id)
	if err != nil {
		return fmt.Errorf("no %s for %s arrived within %s, and the server cannot explain it: %w", kind, m.marker, notificationTimeout, err)
	}
	return fmt.Errorf("no %s for %s arrived within %s; the server explains: %+v", kind, m.marker, notificationTimeout, why)
}

// checkIDs verifies that all copies of a notification have one ID, so that they collapse, and that
// different notifications have different IDs, so that they do not. A digest that is sent again with
// more messages is a different notification.
func (all deliveries) checkIDs() error {
	idOf, contentOf := map[string]string{}, map[string]string{}
	for marker, d := range all {
		var copies [][2]string // content and ID
		for _, id := range d.pushIDs {
			copies = append(copies, [2]string{"the push for " + marker, id})
		}
		for _, e := range d.digests {
			copies = append(copies, [2]string{"the email for " + e.markers, e.messageID})
		}
		for _, c := range copies {
			content, id := c[0], c[1]
			if other, ok := idOf[content]; ok && other != id {
				return fmt.Errorf("%s was repeated with another ID: %q and %q", content, other, id)
			}
			if other, ok := contentOf[id]; ok && other != content {
				return fmt.Errorf("%s and %s have the same ID %q", content, other, id)
			}
			idOf[content], contentOf[id] = id, content
		}
	}
	return nil
}

// checkNotRepeated verifies that no notification that had arrived earlier has arrived again.
func (all deliveries) checkNotRepeated(earlier deliveries) error {
	for marker, old := range earlier {
		now := all[marker]
		if len(now.pushIDs) != len(old.pushIDs) {
			return fmt.Errorf("the old message %s was pushed again", marker)
		}
		if !slices.Equal(now.digests, old.digests) {
			return fmt.Errorf("the old message %s was emailed again", marker)
		}
	}
	return nil
}
