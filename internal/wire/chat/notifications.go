package chat

import "parley/internal/topology"

// NotificationLevel selects the messages that notify a user.
type NotificationLevel string

// Notification levels.
const (
	NotifyDefault  NotificationLevel = "default" // for a channel: use the user's level
	NotifyAll      NotificationLevel = "all"
	NotifyMentions NotificationLevel = "mentions" // direct messages, mentions, keywords and followed threads
	NotifyNone     NotificationLevel = "none"
)

// Limits on notification settings.
const (
	KeywordsMax     = 50
	KeywordRunesMax = 64
	DevicesMax      = 20
	// ManyRecipients is the member count above which clients ask before they post @channel or @here.
	ManyRecipients = 5
)

// NotificationSettings is the response to GET and PATCH /api/v1/notifications/settings.
type NotificationSettings struct {
	Level    NotificationLevel                        `json:"level" enum:"all,mentions,none"`
	Keywords []string                                 `json:"keywords"`
	Threads  bool                                     `json:"threads" doc:"notify about replies in followed threads"`
	Email    bool                                     `json:"email" doc:"send email digests"`
	Channels map[topology.ChannelID]NotificationLevel `json:"channels" doc:"the channels whose level is not default"`

	EmailAddress   string `json:"email_address,omitempty" doc:"where digests are sent; omitted if the user has no address"`
	EmailSuspended bool   `json:"email_suspended,omitempty" doc:"true if email is false because the mail server has rejected the address"`
	EmailAvailable bool   `json:"email_available" doc:"false if the operator has not configured email"`
	VAPIDPublicKey string `json:"vapid_public_key" doc:"applicationServerKey for a Web Push subscription, in base64url"`
	HideText       bool   `json:"hide_text" doc:"true if the workspace keeps message text out of notifications"`
}

// NotificationSettingsRequest is the body of PATCH /api/v1/notifications/settings. An omitted field
// keeps its value.
type NotificationSettingsRequest struct {
	Level    *NotificationLevel `json:"level,omitempty" enum:"all,mentions,none"`
	Keywords *[]string          `json:"keywords,omitempty" maxItems:"50"`
	Threads  *bool              `json:"threads,omitempty"`
	Email    *bool              `json:"email,omitempty"`
}

// ChannelNotifications is the response to GET and PATCH /api/v1/channels/{channel_id}/notifications.
type ChannelNotifications struct {
	Level    NotificationLevel `json:"level" enum:"default,all,mentions,none" doc:"the caller's level for this channel"`
	Incident bool              `json:"incident" doc:"true if the channel's notifications use the priority queue"`
}

// ChannelNotificationsRequest is the body of PATCH /api/v1/channels/{channel_id}/notifications.
type ChannelNotificationsRequest struct {
	Level    *NotificationLevel `json:"level,omitempty" enum:"default,all,mentions,none"`
	Incident *bool              `json:"incident,omitempty" doc:"applies to all members; only an admin or the channel's creator can change it"`
}

// NotificationPolicy is the body and the response of GET and PUT /api/v1/admin/notifications.
type NotificationPolicy struct {
	HideText bool `json:"hide_text" doc:"keep message text out of push notifications and email"`
}

// EmailAddress is the body and the response of GET and PUT /api/v1/admin/users/{user_id}/email.
type EmailAddress struct {
	Email string `json:"email" maxLength:"320" doc:"the user's main address; empty if there is none"`

	Confirmed bool `json:"confirmed,omitempty" doc:"true if the user has proved the address; in a request, only a service token can set it"`
}

// Kinds of device.
const (
	DeviceWebPush = "webpush"
	DeviceAPNs    = "apns"
	DeviceFCM     = "fcm"
)

// DeviceRequest is the body of POST /api/v1/devices. Registering the same endpoint or token again
// returns the same device.
type DeviceRequest struct {
	Kind     string    `json:"kind" enum:"webpush,apns,fcm"`
	Name     string    `json:"name,omitempty" maxLength:"80" doc:"label to show in the list of devices"`
	Endpoint string    `json:"endpoint,omitempty" maxLength:"2048" doc:"webpush: the subscription's endpoint"`
	Keys     *PushKeys `json:"keys,omitempty" doc:"webpush: the subscription's keys"`
	Token    string    `json:"token,omitempty" maxLength:"4096" doc:"apns, fcm: the device token"`
}

// PushKeys holds the keys of a Web Push subscription, in base64url.
type PushKeys struct {
	P256DH string `json:"p256dh"`
	Auth   string `json:"auth"`
}

// Device is a registered recipient of push notifications.
type Device struct {
	ID        string    `json:"id"`
	Kind      string    `json:"kind" enum:"webpush,apns,fcm"`
	Name      string    `json:"name,omitempty"`
	CreatedTS Timestamp `json:"created_ts" format:"date-time"`
}

// DeviceList is the response to GET /api/v1/devices.
type DeviceList struct {
	Devices []Device `json:"devices"`
}

// Delivery is the result of sending a notification to one device or email address.
type Delivery struct {
	Kind     string `json:"kind" enum:"webpush,apns,fcm,email"`
	DeviceID string `json:"device_id,omitempty"`
	Name     string `json:"name,omitempty" doc:"the device's name or the email address"`
	Status   string `json:"status" enum:"sent,pending,failed"`
	Error    string `json:"error,omitempty"`
}

// TestNotificationResponse is the response to POST /api/v1/notifications/test.
type TestNotificationResponse struct {
	Deliveries []Delivery `json:"deliveries"`
}

// NotificationExplanation is the response to GET /api/v1/notifications/why.
type NotificationExplanation struct {
	Notified   bool       `json:"notified"`
	Trigger    string     `json:"trigger,omitempty" enum:"direct_message,mention,channel_mention,keyword,thread,all_messages" doc:"omitted if nothing in the message notifies the caller"`
	Reason     string     `json:"reason" enum:"sent,pending,failed,own_message,no_trigger,level_none,muted,do_not_disturb,active,read,deleted,not_member,no_devices,imported,too_old"`
	Detail     string     `json:"detail" doc:"the reason as an English sentence"`
	Deliveries []Delivery `json:"deliveries,omitempty"`
}

// PushPayload is the decrypted body of a Web Push message, and the data of an APNs or FCM message.
type PushPayload struct {
	ID          string               `json:"id"` // the message ID, or a random ID in a test notification
	WorkspaceID topology.WorkspaceID `json:"workspace_id"`
	UserID      topology.UserID      `json:"user_id"`              // the recipient
	ChannelID   topology.ChannelID   `json:"channel_id,omitempty"` // empty in a test notification
	MessageID   topology.MessageID   `json:"message_id,omitempty"`
	ThreadRoot  topology.MessageID   `json:"thread_root,omitempty"`
	Title       string               `json:"title"`
	Body        string               `json:"body"`
	Path        string               `json:"path"` // the message's path in the web client
}
