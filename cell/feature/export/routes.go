package export

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/chat/route"
	"parley/cell/feature/authorindex"
	"parley/internal/paging"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

type exportIn struct {
	Export string `path:"export_id"`
}

type exportPageIn struct {
	Export string `path:"export_id"`
	After  string `query:"after" doc:"the next value of the previous page"`
}

type exportChannelIn struct {
	Export  string             `path:"export_id"`
	Channel topology.ChannelID `path:"channel_id"`
	After   string             `query:"after" doc:"the next value of the previous page"`
}

type handlers struct {
	router  *route.Router
	exports *Service
}

// Register adds the routes for workspace exports to r. They return Unsupported if s is nil.
func Register(r *route.Router, s *Service) {
	h := &handlers{router: r, exports: s}
	const (
		all = "/api/v1/admin/exports"
		one = all + "/{export_id}"
	)
	route.Add(r, route.Admins, http.MethodPost, all, "start-export", "Start an audited export of the workspace", http.StatusCreated, chat.BodyBytesMax, h.startExport)
	route.Add(r, route.Admins, http.MethodGet, one, "get-export", "Get an export that the caller has started", http.StatusOK, 0, h.getExport)
	route.Add(r, route.Admins, http.MethodGet, one+"/users", "export-users", "List an export's users", http.StatusOK, 0, h.exportUsers)
	route.Add(r, route.Admins, http.MethodGet, one+"/channels", "export-channels", "List an export's channels", http.StatusOK, 0, h.exportChannels)
	route.Add(r, route.Admins, http.MethodGet, one+"/channels/{channel_id}/members", "export-members", "List the members of an export's channel", http.StatusOK, 0, h.exportMembers)
	route.Add(r, route.Admins, http.MethodGet, one+"/channels/{channel_id}/messages", "export-messages", "List the messages and replies of an export's channel", http.StatusOK, 0, h.exportMessages)
	r.OpenAPI().AddOperation(&huma.Operation{ // served by the edge
		OperationID: "download-export", Method: http.MethodGet, Path: one + "/download", Summary: "Download an export as a ZIP file in Slack's format",
		Parameters: []*huma.Param{{Name: "export_id", In: "path", Required: true, Schema: &huma.Schema{Type: huma.TypeString}}},
		Responses:  map[string]*huma.Response{"200": {Description: "The ZIP file", Content: map[string]*huma.MediaType{"application/zip": {}}}},
	})
}

// requireAdmin checks the role itself, because any user may call the route that downloads a file.
func (s *Service) requireAdmin(ctx context.Context) (Caller, error) {
	c := route.CallerOf(ctx)
	err := route.Admins.Check(c)
	if err == nil && s == nil {
		err = problem.New(problem.Unsupported, "this cell does not support exports")
	}
	return Caller{Place: c.Place, User: c.User, Owner: c.Owner}, err
}

func (s *Service) openForCaller(ctx context.Context, id string) (*Reader, error) {
	c, err := s.requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	return s.Open(ctx, c, id)
}

func (h *handlers) startExport(ctx context.Context, in *route.Body[chat.ExportRequest]) (*route.Body[chat.Export], error) {
	c, err := h.exports.requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	out, err := h.exports.Start(ctx, c, in.Body.Private)
	return route.Respond(out), err
}

func (h *handlers) getExport(ctx context.Context, in *exportIn) (*route.Body[chat.Export], error) {
	r, err := h.exports.openForCaller(ctx, in.Export)
	if err != nil {
		return nil, err
	}
	return route.Respond(r.Export), nil
}

func (h *handlers) exportUsers(ctx context.Context, in *exportPageIn) (*route.Body[chat.ExportUserPage], error) {
	r, err := h.exports.openForCaller(ctx, in.Export)
	if err != nil {
		return nil, err
	}
	users, emails, next, err := r.Users(ctx, topology.UserID(in.After))
	page := chat.ExportUserPage{Users: make([]chat.ExportUser, len(users)), Next: next}
	for i := range users {
		page.Users[i] = chat.ExportUser{User: users[i].Wire(r.Export.WorkspaceID, h.router.Now()), Email: emails[users[i].ID]}
	}
	page.Users, page.Next, page.HasMore = paging.Trim(page.Users, page.Next, func(u *chat.ExportUser) string { return string(u.ID) })
	return route.Respond(page), err
}

func (h *handlers) exportChannels(ctx context.Context, in *exportPageIn) (*route.Body[chat.ExportChannelPage], error) {
	r, err := h.exports.openForCaller(ctx, in.Export)
	if err != nil {
		return nil, err
	}
	page, err := r.Channels(ctx, topology.ChannelID(in.After))
	page.Channels, page.Next, page.HasMore = paging.Trim(page.Channels, page.Next, func(ch *chat.ExportChannel) string { return string(ch.ID) })
	return route.Respond(page), err
}

func (h *handlers) exportMembers(ctx context.Context, in *exportChannelIn) (*route.Body[chat.MemberPage], error) {
	r, err := h.exports.openForCaller(ctx, in.Export)
	if err != nil {
		return nil, err
	}
	page, err := r.Members(ctx, in.Channel, topology.UserID(in.After))
	page.UserIDs, page.Next, page.HasMore = paging.Trim(page.UserIDs, page.Next, func(u *topology.UserID) string { return string(*u) })
	return route.Respond(page), err
}

func (h *handlers) exportMessages(ctx context.Context, in *exportChannelIn) (*route.Body[chat.ExportMessagePage], error) {
	r, err := h.exports.openForCaller(ctx, in.Export)
	if err != nil {
		return nil, err
	}
	page, err := r.Messages(ctx, in.Channel, authorindex.All(), in.After)
	return route.Respond(page), err
}

// OpenForDownload opens an export for a route's caller who downloads one of its files. It returns a function that fails for a
// channel outside the export. s may be nil.
func (s *Service) OpenForDownload(ctx context.Context, id string) (func(topology.ChannelID) error, error) {
	c := route.CallerOf(ctx)
	r, err := s.openForCaller(ctx, id)
	if personal := OperatorOf(c.Place, id); problem.Is(err, problem.Denied) && c.User == "" && c.Admin && personal.User != "" {
		r, err = s.Open(ctx, personal, id)
	}
	if err != nil {
		return nil, err
	}
	return func(ch topology.ChannelID) error {
		_, err := r.Channel(ctx, ch)
		return err
	}, nil
}
