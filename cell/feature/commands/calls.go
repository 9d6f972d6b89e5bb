package commands

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"parley/cell/chat/route"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/wire/chat"
	"parley/slack/mrkdwn"
)

const (
	templateSetting = directory.SettingCallTemplate
	templateField   = "link_template"
	placeholder     = "{room}"
	// callBlockID marks the block of a call, so that a client can show it in the user's language.
	callBlockID = "parley_call"
)

// calls implements the link template that an admin sets, and the command that posts a link. The call itself takes place on
// the server that the link names.
type calls struct {
	router *route.Router
	poster Poster
}

// registerCalls adds the routes for the link template, and returns the command /call.
func registerCalls(r *route.Router, p Poster) Builtin {
	h := &calls{router: r, poster: p}
	const path = "/api/v1/admin/calls"
	route.Add(r, route.Admins, http.MethodGet, path, "admin-get-calls", "Get the call settings", http.StatusOK, 0, h.get)
	route.Add(r, route.Admins, http.MethodPut, path, "admin-set-calls", "Set the link template for calls, or turn calls off", http.StatusOK, chat.BodyBytesMax, h.set)
	return Builtin{Name: "call", Description: "Post a link to a new call", Guests: true, Run: h.call}
}

func (h *calls) template(ctx context.Context) (string, error) {
	return h.router.Cache.Setting(ctx, route.CallerOf(ctx).Place, directory.SettingKey{Name: templateSetting})
}

func (h *calls) get(ctx context.Context, _ *struct{}) (*route.Body[chat.CallSettings], error) {
	template, err := h.template(ctx)
	return route.Respond(chat.CallSettings{LinkTemplate: template}), err
}

func (h *calls) set(ctx context.Context, in *route.Body[chat.CallSettings]) (*route.Body[chat.CallSettings], error) {
	template, action := strings.TrimSpace(in.Body.LinkTemplate), "calls.set_template"
	if template == "" {
		action = "calls.turn_off"
	} else if err := checkTemplate(template); err != nil {
		return nil, err
	}
	out := route.Respond(chat.CallSettings{LinkTemplate: template})
	if old, err := h.template(ctx); err != nil || old == template {
		return out, err
	}
	// The audit entry comes first, because a retry could not tell that the template has changed.
	if err := h.router.Audit(ctx, action, "", template); err != nil {
		return nil, err
	}
	if err := h.router.Cache.PutSetting(ctx, route.CallerOf(ctx).Place, directory.SettingKey{Name: templateSetting}, template); err != nil {
		return nil, err
	}
	h.router.AnnounceWorkspace(ctx)
	return out, nil
}

func checkTemplate(template string) error {
	const example = "https://meet.example.com/" + placeholder
	link := strings.ReplaceAll(template, placeholder, "room")
	u, err := url.Parse(link)
	switch {
	case strings.ContainsAny(link, "{}<>|`\"\\") || strings.ContainsFunc(link, unicode.IsSpace):
		return problem.Field(templateField, "must not contain spaces, any of < > | ` \" \\, or a placeholder other than %s", placeholder)
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "":
		return problem.Field(templateField, "must be an https or http URL, such as %s", example)
	case u.User != nil:
		return problem.Field(templateField, "must not contain a username or password, because every member sees the link")
	case link == template:
		return problem.Field(templateField, "must contain %s, as in %s", placeholder, example)
	}
	return chat.CheckVisible(templateField, template)
}

func (h *calls) call(ctx context.Context, in Invocation) (chat.CommandResult, error) {
	if in.Text != "" {
		return chat.CommandResult{}, in.UsageError()
	}
	template, err := h.template(ctx)
	if err != nil {
		return chat.CommandResult{}, err
	}
	if template == "" {
		return chat.CommandResult{}, errNoTemplate(in.Caller)
	}
	// The room name has 128 random bits. It is in lower case, because some servers convert it.
	link, err := in.Remember(ctx, strings.ReplaceAll(template, placeholder, strings.ToLower(rand.Text())))
	if err != nil {
		return chat.CommandResult{}, err
	}
	rich := callContent(link)
	p := in.NewPost(mrkdwn.Fallback(rich))
	p.Rich = string(chat.Encode(rich))
	return chat.CommandResult{OpenURL: link}, h.poster.Post(ctx, p)
}

func errNoTemplate(c route.Caller) error {
	remedy := "ask a workspace admin to set them up"
	if c.Admin {
		remedy = "set a link template under Calls in the workspace settings"
	}
	return &problem.Error{Kind: problem.Conflict, Field: templateField, Msg: templateField + ": calls are not set up; " + remedy}
}

// callContent returns a section with a link button.
func callContent(link string) *chat.Rich {
	type object = map[string]any
	text := func(s string) object { return object{"type": "plain_text", "text": s} }
	return &chat.Rich{Blocks: chat.Encode([]object{{
		"type": "section", "block_id": callBlockID, "text": text("Started a call"),
		"accessory": object{"type": "button", "text": text("Join call"), "url": link},
	}})}
}
