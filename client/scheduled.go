package client

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"

	"parley/internal/wire/chat"
)

const scheduledPath = "/api/v1/scheduled"

// Schedule schedules a message or a reminder. It generates an idempotency key if r has none.
func (c *Client) Schedule(ctx context.Context, r chat.ScheduleRequest) (chat.Scheduled, error) {
	if r.ClientMsgID == "" {
		r.ClientMsgID = rand.Text()
	}
	var out chat.Scheduled
	err := c.do(ctx, call{method: http.MethodPost, path: scheduledPath, body: r, idempotent: true}, &out)
	return out, err
}

// Scheduled returns the user's scheduled messages and reminders, including failed ones, earliest first.
func (c *Client) Scheduled(ctx context.Context) ([]chat.Scheduled, error) {
	var all []chat.Scheduled
	for query := (url.Values{}); ; {
		var page chat.ScheduledPage
		if err := c.get(ctx, scheduledPath, query, &page); err != nil {
			return nil, err
		}
		if all = append(all, page.Items...); !page.HasMore {
			return all, nil
		}
		query.Set("after", page.Next)
	}
}

// UpdateScheduled changes a scheduled message or a reminder. A new time also retries a failed one.
func (c *Client) UpdateScheduled(ctx context.Context, id string, r chat.UpdateScheduledRequest) (chat.Scheduled, error) {
	var out chat.Scheduled
	err := c.do(ctx, call{method: http.MethodPatch, path: scheduledPath + "/" + url.PathEscape(id), body: r, idempotent: true}, &out)
	return out, err
}

// CancelScheduled deletes a scheduled message or a reminder. It returns an error of kind Conflict while
// the item is being sent, and NotFound once it is sent or canceled.
func (c *Client) CancelScheduled(ctx context.Context, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: scheduledPath + "/" + url.PathEscape(id)}, nil)
}
