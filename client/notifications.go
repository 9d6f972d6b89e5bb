package client

import (
	"context"
	"net/http"
	"net/url"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	notificationsPath = "/api/v1/notifications"
	devicesPath       = "/api/v1/devices"
)

// NotificationSettings returns the user's notification settings.
func (c *Client) NotificationSettings(ctx context.Context) (chat.NotificationSettings, error) {
	var out chat.NotificationSettings
	err := c.get(ctx, notificationsPath+"/settings", nil, &out)
	return out, err
}

// UpdateNotificationSettings changes the given notification settings of the user.
func (c *Client) UpdateNotificationSettings(ctx context.Context, r chat.NotificationSettingsRequest) (chat.NotificationSettings, error) {
	var out chat.NotificationSettings
	err := c.do(ctx, call{method: http.MethodPatch, path: notificationsPath + "/settings", body: r, idempotent: true}, &out)
	return out, err
}

// ChannelNotifications returns the user's level for a channel, and whether it is an incident channel.
func (c *Client) ChannelNotifications(ctx context.Context, ch topology.ChannelID) (chat.ChannelNotifications, error) {
	var out chat.ChannelNotifications
	err := c.get(ctx, channelPath(ch, "/notifications"), nil, &out)
	return out, err
}

// UpdateChannelNotifications changes the given notification settings of a channel.
func (c *Client) UpdateChannelNotifications(ctx context.Context, ch topology.ChannelID, r chat.ChannelNotificationsRequest) (chat.ChannelNotifications, error) {
	var out chat.ChannelNotifications
	err := c.do(ctx, call{method: http.MethodPatch, path: channelPath(ch, "/notifications"), body: r, idempotent: true}, &out)
	return out, err
}

// NotificationPolicy returns the workspace's notification policy. It requires an admin token.
func (c *Client) NotificationPolicy(ctx context.Context) (chat.NotificationPolicy, error) {
	var out chat.NotificationPolicy
	err := c.get(ctx, adminPath+"/notifications", nil, &out)
	return out, err
}

// SetNotificationPolicy replaces the workspace's notification policy. It requires an admin token.
func (c *Client) SetNotificationPolicy(ctx context.Context, p chat.NotificationPolicy) (chat.NotificationPolicy, error) {
	var out chat.NotificationPolicy
	err := c.do(ctx, call{method: http.MethodPut, path: adminPath + "/notifications", body: p, idempotent: true}, &out)
	return out, err
}

// Devices returns the devices that receive the user's push notifications.
func (c *Client) Devices(ctx context.Context) ([]chat.Device, error) {
	var out chat.DeviceList
	err := c.get(ctx, devicesPath, nil, &out)
	return out.Devices, err
}

// RegisterDevice registers a device for push notifications. Registering the same endpoint or token
// again returns the same device.
func (c *Client) RegisterDevice(ctx context.Context, r chat.DeviceRequest) (chat.Device, error) {
	var out chat.Device
	err := c.do(ctx, call{method: http.MethodPost, path: devicesPath, body: r, idempotent: true}, &out)
	return out, err
}

// DeleteDevice stops push notifications to a device.
func (c *Client) DeleteDevice(ctx context.Context, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: devicesPath + "/" + url.PathEscape(id), idempotent: true}, nil)
}

// SendTestNotification sends a notification to each of the user's devices and to their email
// address, and returns the results.
func (c *Client) SendTestNotification(ctx context.Context) ([]chat.Delivery, error) {
	var out chat.TestNotificationResponse
	err := c.do(ctx, call{method: http.MethodPost, path: notificationsPath + "/test", body: struct{}{}}, &out)
	return out.Deliveries, err
}

// ExplainNotification reports why the user was or was not notified about a message. ch may be
// empty.
func (c *Client) ExplainNotification(ctx context.Context, ch topology.ChannelID, m topology.MessageID) (chat.NotificationExplanation, error) {
	q := url.Values{"message_id": {string(m)}}
	if ch != "" {
		q.Set("channel_id", string(ch))
	}
	var out chat.NotificationExplanation
	err := c.get(ctx, notificationsPath+"/why", q, &out)
	return out, err
}
