package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

type channelNotificationsIn struct {
	Channel topology.ChannelID `path:"channel_id"`
}

type setChannelNotificationsIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.ChannelNotificationsRequest
}

type deviceIn struct {
	Device string `path:"device_id"`
}

type explainIn struct {
	Message topology.MessageID `query:"message_id" required:"true"`
	Channel topology.ChannelID `query:"channel_id" doc:"the message's channel; optional"`
}

type emailIn struct {
	User topology.UserID `path:"user_id"`
}

type setEmailIn struct {
	User topology.UserID `path:"user_id"`
	Body chat.EmailAddress
}

func (a *API) registerNotifications(doc huma.API, internal *http.ServeMux) {
	const (
		settings = "/api/v1/notifications/settings"
		channel  = "/api/v1/channels/{channel_id}/notifications"
		policy   = "/api/v1/admin/notifications"
		email    = "/api/v1/admin/users/{user_id}/email"
		devices  = "/api/v1/devices"
	)
	route(a, doc, http.MethodGet, settings, "get-notification-settings", "Get the caller's notification settings", http.StatusOK, 0, a.getNotificationSettings)
	route(a, doc, http.MethodPatch, settings, "set-notification-settings", "Change the caller's notification settings", http.StatusOK, chat.BodyBytesMax, a.setNotificationSettings)
	route(a, doc, http.MethodGet, channel, "get-channel-notifications", "Get the caller's notification level for a channel", http.StatusOK, 0, a.getChannelNotifications)
	route(a, doc, http.MethodPatch, channel, "set-channel-notifications", "Set the caller's level for a channel, or mark it as an incident channel", http.StatusOK, chat.BodyBytesMax, a.setChannelNotifications)
	route(a, doc, http.MethodGet, policy, "get-notification-policy", "Get the workspace's notification policy", http.StatusOK, 0, a.getNotificationPolicy)
	route(a, doc, http.MethodPut, policy, "set-notification-policy", "Set the workspace's notification policy", http.StatusOK, chat.BodyBytesMax, a.setNotificationPolicy)
	route(a, doc, http.MethodGet, email, "get-user-email", "Get a user's email address", http.StatusOK, 0, a.getUserEmail)
	route(a, doc, http.MethodPut, email, "set-user-email", "Set or remove a user's email address", http.StatusOK, chat.BodyBytesMax, a.setUserEmail)
	route(a, doc, http.MethodGet, devices, "list-devices", "List the caller's devices", http.StatusOK, 0, a.listDevices)
	route(a, doc, http.MethodPost, devices, "add-device", "Register a device for push notifications", http.StatusCreated, chat.BodyBytesMax, a.addDevice)
	route(a, doc, http.MethodDelete, devices+"/{device_id}", "remove-device", "Remove one of the caller's devices", http.StatusNoContent, 0, a.removeDevice)
	route(a, doc, http.MethodPost, "/api/v1/notifications/test", "send-test-notification", "Send a test notification to the caller's devices and email address", http.StatusOK, 0, a.sendTestNotification)
	route(a, doc, http.MethodGet, "/api/v1/notifications/why", "explain-notification", "Explain why a message did or did not notify the caller", http.StatusOK, 0, a.explainNotification)
	internal.HandleFunc("POST "+cellapi.PathUnsubscribe, workspaceHandler(a, func(ctx context.Context, p topology.Place, in cellapi.Unsubscribe) (struct{}, error) {
		return struct{}{}, a.notify.Unsubscribe(ctx, p, in)
	}))
}

func requireRecipient(ctx context.Context) (caller, error) {
	c := callerOf(ctx)
	if c.User == "" {
		return c, problem.New(problem.Denied, "a service token has no notifications; use a user's token")
	}
	return c, nil
}

func (a *API) getNotificationSettings(ctx context.Context, _ *struct{}) (*body[chat.NotificationSettings], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.Settings(ctx, c.Place, c.User)
	return respond(out), err
}

func (a *API) setNotificationSettings(ctx context.Context, in *body[chat.NotificationSettingsRequest]) (*body[chat.NotificationSettings], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	if err := a.notify.UpdateSettings(ctx, c.Place, c.User, in.Body); err != nil {
		return nil, err
	}
	return a.getNotificationSettings(ctx, nil)
}

func (a *API) getChannelNotifications(ctx context.Context, in *channelNotificationsIn) (*body[chat.ChannelNotifications], error) {
	c := callerOf(ctx)
	if _, err := directory.Readable(ctx, a.directory, c.Place, c.User, c.Admin, in.Channel); err != nil {
		return nil, err
	}
	out, err := a.notify.ChannelSettings(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel}, c.User)
	return respond(out), err
}

func (a *API) setChannelNotifications(ctx context.Context, in *setChannelNotificationsIn) (*body[chat.ChannelNotifications], error) {
	c := callerOf(ctx)
	if err := a.checkChannelNotifications(ctx, c, in); err != nil {
		return nil, err
	}
	ref := topology.ChannelRef{Place: c.Place, Channel: in.Channel}
	if level := in.Body.Level; level != nil {
		if err := a.notify.SetChannelLevel(ctx, ref, c.User, *level); err != nil {
			return nil, err
		}
	}
	if incident := in.Body.Incident; incident != nil {
		if err := a.notify.SetIncident(ctx, ref, *incident); err != nil {
			return nil, err
		}
	}
	out, err := a.notify.ChannelSettings(ctx, ref, c.User)
	return respond(out), err
}

// checkChannelNotifications authorizes both fields before either changes.
func (a *API) checkChannelNotifications(ctx context.Context, c caller, in *setChannelNotificationsIn) error {
	row, err := directory.Readable(ctx, a.directory, c.Place, c.User, c.Admin, in.Channel)
	if err != nil {
		return err
	}
	if in.Body.Incident != nil && row.IsDirect() {
		return problem.Field("incident", "cannot be set for a direct conversation")
	}
	if in.Body.Incident != nil && !c.Admin && row.CreatedBy != c.User {
		return problem.New(problem.Denied, "only an admin or the channel's creator can mark an incident channel")
	}
	if level := in.Body.Level; level == nil || *level == chat.NotifyDefault && c.User != "" {
		return nil
	}
	_, member, err := a.directory.Member(ctx, c.Place, in.Channel, c.User)
	if err == nil && !member {
		err = problem.New(problem.Denied, "you are not a member of this channel")
	}
	return err
}

func (a *API) getNotificationPolicy(ctx context.Context, _ *struct{}) (*body[chat.NotificationPolicy], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.Policy(ctx, c.Place)
	return respond(out), err
}

func (a *API) setNotificationPolicy(ctx context.Context, in *body[chat.NotificationPolicy]) (*body[chat.NotificationPolicy], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	if err := a.notify.SetPolicy(ctx, c.Place, in.Body); err != nil {
		return nil, err
	}
	return in, a.audit(ctx, "notifications.set_policy", "", string(chat.Encode(in.Body)))
}

func (a *API) getUserEmail(ctx context.Context, in *emailIn) (*body[chat.EmailAddress], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := a.directory.User(ctx, c.Place, in.User); err != nil {
		return nil, err
	}
	address, err := a.notify.EmailAddress(ctx, c.Place, in.User)
	return respond(chat.EmailAddress{Email: address}), err
}

func (a *API) setUserEmail(ctx context.Context, in *setEmailIn) (*body[chat.EmailAddress], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	if err := a.checkMayChangeEmail(ctx, c, in.User); err != nil {
		return nil, err
	}
	if err := a.notify.SetEmailAddress(ctx, c.Place, in.User, in.Body.Email); err != nil {
		return nil, err
	}
	a.log.Info("email address changed", "workspace", c.Place.Workspace, "user", in.User, "by", c.User)
	return a.getUserEmail(ctx, &emailIn{User: in.User})
}

func (a *API) listDevices(ctx context.Context, _ *struct{}) (*body[chat.DeviceList], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.Devices(ctx, c.Place, c.User)
	return respond(out), err
}

func (a *API) addDevice(ctx context.Context, in *body[chat.DeviceRequest]) (*body[chat.Device], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.AddDevice(ctx, c.Place, c.User, c.Session, in.Body)
	return respond(out), err
}

func (a *API) removeDevice(ctx context.Context, in *deviceIn) (*struct{}, error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	return &struct{}{}, a.notify.RemoveDevice(ctx, c.Place, c.User, in.Device)
}

func (a *API) sendTestNotification(ctx context.Context, _ *struct{}) (*body[chat.TestNotificationResponse], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.SendTest(ctx, c.Place, c.User)
	return respond(out), err
}

func (a *API) explainNotification(ctx context.Context, in *explainIn) (*body[chat.NotificationExplanation], error) {
	c, err := requireRecipient(ctx)
	if err != nil {
		return nil, err
	}
	out, err := a.notify.Explain(ctx, topology.ChannelRef{Place: c.Place, Channel: in.Channel}, c.User, in.Message)
	return respond(out), err
}
