package inbox

import (
	"context"
	"net/http"

	"parley/cell/chat/route"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type sectionIn struct {
	Section string `path:"section_id"`
}

type createSectionIn struct {
	Section string `path:"section_id" doc:"chosen by the client: 1 to 32 ASCII letters, digits, underscores or hyphens"`
	Body    chat.NewSection
}

type changeSectionIn struct {
	Section string `path:"section_id"`
	Body    chat.SectionChange
}

type removeIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Unstar  bool               `query:"unstar" doc:"only unstar the conversation, which returns it to the section that it was in before"`
}

type moveIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.SectionChoice
}

type draftsIn struct {
	After string `query:"after" doc:"pagination cursor: the next field of the previous page"`
}

type draftIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Root    topology.MessageID `query:"thread_root" pattern:"^[0-9A-Z]{26}$"`
}

type saveDraftIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.SaveDraftRequest
}

type reactedIn struct {
	After string `query:"after" pattern:"^[0-9a-f]{16}[0-9A-Z]{26}$" doc:"pagination cursor: the next field of the previous page"`
	Limit int    `query:"limit" minimum:"1" maximum:"200" default:"50"`
}

func (h *handlers) registerSidebar(r *route.Router) {
	const (
		section = "/api/v1/sidebar/sections/{section_id}"
		channel = "/api/v1/sidebar/channels/{channel_id}"
		draft   = "/api/v1/drafts/{channel_id}"
	)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/sidebar", "get-sidebar", "Get the caller's sidebar sections", http.StatusOK, 0, h.getSidebar)
	route.Add(r, route.Guests, http.MethodPut, section, "create-section", "Create a sidebar section", http.StatusOK, chat.BodyBytesMax, h.createSection)
	route.Add(r, route.Guests, http.MethodPatch, section, "change-section", "Rename, collapse or move a sidebar section", http.StatusOK, chat.BodyBytesMax, h.changeSection)
	route.Add(r, route.Guests, http.MethodDelete, section, "delete-section", "Delete a sidebar section", http.StatusOK, 0, h.deleteSection)
	route.Add(r, route.Guests, http.MethodPut, channel, "move-to-section", "Star a conversation or move it to a section", http.StatusOK, chat.BodyBytesMax, h.moveToSection)
	route.Add(r, route.Guests, http.MethodDelete, channel, "remove-from-section", "Return a conversation to its built-in section", http.StatusOK, 0, h.removeFromSection)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/drafts", "list-drafts", "List the caller's drafts", http.StatusOK, 0, h.listDrafts)
	route.Add(r, route.Guests, http.MethodGet, draft, "get-draft", "Get the caller's draft for a channel or thread", http.StatusOK, 0, h.getDraft)
	route.Add(r, route.Guests, http.MethodPut, draft, "save-draft", "Save or delete the caller's draft for a channel or thread", http.StatusOK, chat.BodyBytesMax, h.saveDraft)
	route.Add(r, route.Guests, http.MethodGet, "/api/v1/reactions", "list-reacted", "List the caller's messages that others have reacted to", http.StatusOK, 0, h.listReacted)
}

// respond calls handle for the calling user, who must be able to read the given channels.
func respond[T any](ctx context.Context, h *handlers, handle func(readstate.User) (T, error), chs ...topology.ChannelID) (*route.Body[T], error) {
	u, err := RequireUser(ctx, h.router, chs...)
	if err != nil {
		return nil, err
	}
	v, err := handle(u)
	return route.Respond(v), err
}

// sidebarAfter applies a change and responds with the resulting sidebar.
func (h *handlers) sidebarAfter(ctx context.Context, change func(readstate.User) error, chs ...topology.ChannelID) (*route.Body[chat.Sidebar], error) {
	return respond(ctx, h, func(u readstate.User) (chat.Sidebar, error) {
		if err := change(u); err != nil {
			return chat.Sidebar{}, err
		}
		return h.inbox.Sidebar(ctx, u)
	}, chs...)
}

func (h *handlers) getSidebar(ctx context.Context, _ *struct{}) (*route.Body[chat.Sidebar], error) {
	return respond(ctx, h, func(u readstate.User) (chat.Sidebar, error) { return h.inbox.Sidebar(ctx, u) })
}

func (h *handlers) createSection(ctx context.Context, in *createSectionIn) (*route.Body[chat.Sidebar], error) {
	return h.sidebarAfter(ctx, func(u readstate.User) error { return h.inbox.CreateSection(ctx, u, in.Section, in.Body.Name) })
}

func (h *handlers) changeSection(ctx context.Context, in *changeSectionIn) (*route.Body[chat.Sidebar], error) {
	return h.sidebarAfter(ctx, func(u readstate.User) error { return h.inbox.ChangeSection(ctx, u, in.Section, in.Body) })
}

func (h *handlers) deleteSection(ctx context.Context, in *sectionIn) (*route.Body[chat.Sidebar], error) {
	return h.sidebarAfter(ctx, func(u readstate.User) error { return h.inbox.DeleteSection(ctx, u, in.Section) })
}

func (h *handlers) moveToSection(ctx context.Context, in *moveIn) (*route.Body[chat.Sidebar], error) {
	return h.sidebarAfter(ctx, func(u readstate.User) error { return h.inbox.MoveToSection(ctx, u, in.Channel, in.Body.SectionID) }, in.Channel)
}

func (h *handlers) removeFromSection(ctx context.Context, in *removeIn) (*route.Body[chat.Sidebar], error) {
	remove := h.inbox.RemoveFromSection
	if in.Unstar {
		remove = h.inbox.Unstar
	}
	return h.sidebarAfter(ctx, func(u readstate.User) error { return remove(ctx, u, in.Channel) }, in.Channel)
}

func (h *handlers) listDrafts(ctx context.Context, in *draftsIn) (*route.Body[chat.DraftPage], error) {
	return respond(ctx, h, func(u readstate.User) (chat.DraftPage, error) { return h.inbox.Drafts(ctx, u, in.After) })
}

func (h *handlers) getDraft(ctx context.Context, in *draftIn) (*route.Body[chat.Draft], error) {
	return respond(ctx, h, func(u readstate.User) (chat.Draft, error) { return h.inbox.Draft(ctx, u, in.Channel, in.Root) }, in.Channel)
}

func (h *handlers) saveDraft(ctx context.Context, in *saveDraftIn) (*route.Body[chat.SavedDraft], error) {
	return respond(ctx, h, func(u readstate.User) (chat.SavedDraft, error) {
		if err := h.checkMaySave(ctx, u, in); err != nil {
			return chat.SavedDraft{}, err
		}
		return h.inbox.SaveDraft(ctx, u, in.Channel, in.Body)
	})
}

// checkMaySave requires access to the channel, except to delete a draft from before the user lost it.
func (h *handlers) checkMaySave(ctx context.Context, u readstate.User, in *saveDraftIn) error {
	_, refusal := RequireUser(ctx, h.router, in.Channel)
	if !problem.Is(refusal, problem.NotFound) || in.Body.Text != "" {
		return refusal
	}
	if d, err := h.inbox.Draft(ctx, u, in.Channel, in.Body.ThreadRoot); err != nil || d.Version > 0 {
		return err
	}
	return refusal
}

func (h *handlers) listReacted(ctx context.Context, in *reactedIn) (*route.Body[chat.ReactedPage], error) {
	return respond(ctx, h, func(u readstate.User) (chat.ReactedPage, error) {
		return h.inbox.Reacted(ctx, u, PageQuery{After: in.After, Limit: in.Limit})
	})
}
