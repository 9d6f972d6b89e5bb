package api_test

import (
	"net/http"
	"strings"
	"testing"

	"parley/cell/feature/provision"
	"parley/internal/wire/chat"
	"parley/slack/archive"
	"parley/slack/importer"
)

func TestImport_GivesAReusedAddressToTheNewcomer(t *testing.T) {
	t.Parallel()
	const (
		address  = "kim@example.org"
		employee = `{"id":"U0KIM00001","team_id":"T1","name":"kim.old","profile":{"email":"kim@example.org"}}`
		leaver   = `{"id":"U0KIM00001","team_id":"T1","name":"kim.old","deleted":true,"profile":{"email":"kim@example.org"}}`
		newcomer = `{"id":"U0KIM00002","team_id":"T1","name":"kim.new","profile":{"email":"Kim@example.org"}}`
		bot      = `{"id":"U0BOT00001","team_id":"T1","name":"helper","is_bot":true,"profile":{"email":"kim@example.org"}}`
	)
	for name, tc := range map[string]struct {
		first, second []string
		mapping       importer.Mapping
	}{
		"in one export":            {second: []string{leaver, newcomer, bot}},
		"after the leaver":         {first: []string{leaver}, second: []string{leaver, newcomer}},
		"as the first holder goes": {first: []string{employee}, second: []string{leaver, newcomer}},
		"mapped to a new account":  {first: []string{leaver}, second: []string{newcomer}, mapping: importer.Mapping{"U0KIM00002": {New: true}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, ctx := newCell(t), t.Context()
			tool := c.admin(func(*http.Request) {})
			export := func(users []string, ts string) *archive.Export {
				return c.openExport(map[string]string{
					"users.json": "[" + strings.Join(users, ",") + "]", "channels.json": `[{"id":"C0ALL00001","name":"news"}]`,
					"news/2020-09-13.json": `[{"user":"U0KIM00001","ts":"1600000001.0","text":"hello"}` + ts + `]`,
				})
			}
			if tc.first != nil {
				c.importAndCheck(export(tc.first, ""))
			}
			second := export(tc.second, `,{"user":"U0KIM00002","ts":"1600000002.0","text":"new here"}`)
			_, err := importer.New(tool, second, importer.Options{Mapping: tc.mapping}).Run(ctx)
			c.check(err)
			kim := c.adminUsers("q=kim.new")[0].ID

			all, err := tool.InviteAll(ctx, "")
			c.check(err)
			var one chat.CreatedInvitations
			c.as("", "POST", admin+"/invitations", chat.InvitationRequest{Emails: address}).into(201, &one)
			for _, made := range []chat.CreatedInvitations{all.CreatedInvitations, one} {
				if len(made.Invitations) != 1 || made.Invitations[0].UserID != kim || len(made.Skipped) > 0 {
					t.Errorf("invited %+v, want only the newcomer %s", made, kim)
				}
			}
			scim := provision.New(provision.SCIM, provision.Deps{Cache: c.cached})
			sent, err := scim.CreateUser(ctx, place, provision.User{ExternalID: "new", UserName: address, Active: true, Member: true})
			if err != nil || sent.ID != kim || !c.adminUsers("q=kim.old")[0].Inactive {
				t.Errorf("SCIM returned %+v, %v; want the newcomer %s, and a deactivated leaver", sent, err, kim)
			}
		})
	}
}

func TestImport_ALiveChannelGetsTheNameOfAnArchivedOne(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	const channels = `{"type":"channel","channel":{"team":"yard","name":"a-old","display_name":"Launch","type":"O","deleted_at":1700000000000}}
{"type":"channel","channel":{"team":"yard","name":"b-new","display_name":"Launch","type":"O"}}
`
	c.importAndCheck(c.mattermostExport("yard", channels))
	tool := c.admin(func(*http.Request) {})
	for name, archived := range map[string]bool{"launch": false, "launch-2": true} {
		if ch, err := tool.ChannelByName(t.Context(), name); err != nil || ch.Archived != archived {
			t.Errorf("#%s is %+v, %v; want archived: %t", name, ch, err, archived)
		}
	}
}
