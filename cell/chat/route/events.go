package route

import (
	"context"

	"parley/cell/store/router"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// SendToWorkspace sends an event to all sessions of the caller's workspace. The event can be lost.
func (rt *Router) SendToWorkspace(ctx context.Context, event any) {
	if rt.Bus != nil {
		rt.Bus.Publish(router.WorkspacesTopic, append([]byte(CallerOf(ctx).Place.Workspace+" "), chat.Encode(event)...))
	}
}

// SendToChannel sends an event to the sessions that subscribe to a channel. The event can be lost.
func (rt *Router) SendToChannel(ch topology.ChannelID, event any) {
	if rt.Bus != nil {
		rt.Bus.Publish(router.MembersTopic, router.Notice{Kind: router.NoticeEvent, Channel: ch, Event: string(chat.Encode(event))}.Encode())
	}
}

// AnnounceWorkspace tells the sessions of the caller's workspace its current name, icon and call setting. The event can be
// lost, and is not sent if the directory fails. Clients also read these settings when they start.
func (rt *Router) AnnounceWorkspace(ctx context.Context) {
	w, err := rt.Directory.Workspace(ctx, CallerOf(ctx).Place.Workspace)
	if err != nil {
		return
	}
	if described, err := rt.Cache.ReadWorkspaceDescription(ctx, w); err == nil {
		rt.SendToWorkspace(ctx, chat.WorkspaceChangedEvent{Type: chat.TypeWorkspaceChanged, Workspace: described})
	}
}
