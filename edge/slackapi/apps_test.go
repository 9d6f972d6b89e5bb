package slackapi_test

import (
	"github.com/slack-go/slack"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// newApp creates an app that is a member of #general.
func (w *workspace) newApp(manifest string) chat.NewApp {
	return must(w.admin.CreateApp(w.t.Context(), chat.CreateAppRequest{Manifest: manifest, ChannelIDs: []topology.ChannelID{w.general}}))
}

// botOf returns the bot of an app.
func (w *workspace) botOf(app chat.NewApp) *testBot {
	api := slack.New(app.Token, slack.OptionAPIURL(w.admin.SlackAPIURL()), slack.OptionAppLevelToken(app.AppToken))
	return &testBot{BotTokens: app.BotTokens, api: api, w: w}
}
