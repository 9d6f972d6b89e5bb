//go:build e2e

package adoption_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

const assistantManifest = `
display_information: {name: %s}
features: {assistant_view: {assistant_description: Answers questions}}
oauth_config: {scopes: {bot: [assistant:write, chat:write, im:history]}}
settings:
  socket_mode_enabled: true
  event_subscriptions: {bot_events: [assistant_thread_started, assistant_thread_context_changed, message.im]}
`

const slackMachineManifest = `
display_information: {name: %s}
features:
  app_home: {home_tab_enabled: true}
  slash_commands: [{command: /order, description: Order lunch}]
oauth_config: {scopes: {bot: [chat:write, commands, users:read, channels:read, groups:read, im:read, mpim:read, channels:history, im:history]}}
settings:
  socket_mode_enabled: true
  interactivity: {is_enabled: true}
  event_subscriptions: {bot_events: [app_home_opened, message.channels, message.im]}
`

// TestSlackFrameworks runs frameworks that depend on details of Slack's payloads: Bolt's Assistant class, and
// Slack Machine, which validates each payload.
func TestSlackFrameworks(t *testing.T) {
	t.Parallel()
	sdks := enginePath(t, "slack-clients")
	c, python := startSocketCluster(t), filepath.Join(sdks, "python/bin/python")
	for name, args := range map[string][]string{"python": {python, "testdata/socket/assistant.py"}, "node": {"node", "testdata/socket/assistant.cjs"}} {
		b := c.createSocketApp(name, assistantManifest)
		c.runScript(b, sdks, args...).AwaitOutput("connected\n")
		c.askAssistant(b)
	}

	b := c.createSocketApp("machine", slackMachineManifest)
	dm := valueOf(c.ann.OpenDM(t.Context(), b.ID)).ID // Slack Machine lists direct conversations only when it starts
	valueOf(c.ann.Post(t.Context(), dm, chat.PostRequest{Text: "hello"}))
	c.runScript(b, sdks, python, "-u", "testdata/socket/machine_bot.py").AwaitOutput("Connected to Slack")
	c.useSlackMachine(b)
	valueOf(c.ann.Post(t.Context(), dm, chat.PostRequest{Text: "menu"}))
	c.awaitMessage(dm, "choose, ann")
}

// createSocketApp creates an app and a channel, both with the given name.
func (c *socketCluster) createSocketApp(name, manifest string) *socketBot {
	ch := valueOf(c.ann.CreateChannel(c.t.Context(), chat.CreateChannelRequest{Name: name})).ID
	app := valueOf(c.admin.CreateApp(c.t.Context(), chat.CreateAppRequest{Manifest: fmt.Sprintf(manifest, name), ChannelIDs: []topology.ChannelID{ch}}))
	return &socketBot{BotTokens: app.BotTokens, channel: ch}
}

func (c *socketCluster) askAssistant(b *socketBot) {
	c.t.Helper()
	ctx := c.t.Context()
	dm := valueOf(c.ann.OpenDM(ctx, b.ID)).ID
	root := valueOf(c.ann.Post(ctx, dm, chat.PostRequest{Text: "what is up?"})).MessageID
	awaitReplies := func(texts ...string) {
		for _, text := range texts {
			workload.Until(c.t, b.Name+" replies "+text, func() bool {
				page, _ := c.ann.Replies(ctx, dm, root, "", 50)
				return slices.ContainsFunc(page.Messages, func(m chat.Message) bool { return m.Text == text })
			})
		}
	}
	awaitReplies("welcome", "you asked: what is up?")
	valueOf(c.ann.Post(ctx, dm, chat.PostRequest{Text: "remember", ThreadRoot: &root}))
	awaitReplies("remembered", "welcome", "you asked: what is up?") // saving the context updates the first reply
}

func (c *socketCluster) awaitMessage(ch topology.ChannelID, text string) (id topology.MessageID) {
	c.t.Helper()
	workload.Until(c.t, "the app posts "+text, func() bool {
		page, _ := c.ann.Before(c.t.Context(), ch, "", 50)
		for _, m := range page.Messages {
			if strings.Contains(m.Text, text) {
				id = m.MessageID
			}
		}
		return id != ""
	})
	return id
}

func (c *socketCluster) useSlackMachine(b *socketBot) {
	t, ctx := c.t, c.t.Context()
	t.Helper()
	// A slow machine can exceed the app's 3 s, so these functions retry.
	interact := func(r chat.InteractionRequest) {
		workload.Until(t, "the app acknowledges "+r.Type, func() bool { _, err := c.ann.Interact(ctx, b.ID, "", r); return err == nil })
	}
	useForm := func(r chat.InteractionRequest) {
		var ran time.Time
		workload.Until(t, "the app opens a form and acknowledges "+r.Type, func() bool {
			open, _ := c.ann.Modals(ctx)
			if len(open.Views) == 0 {
				if time.Since(ran) > 5*time.Second { // the last trigger has expired, so no second form replaces this one
					_, _ = c.ann.RunCommand(ctx, b.channel, chat.RunCommandRequest{Command: "order"})
					ran = time.Now()
				}
				return false
			}
			r.ViewID = open.Views[0].ID
			_, err := c.ann.Interact(ctx, b.ID, "", r)
			return err == nil
		})
	}

	interact(chat.InteractionRequest{Type: chat.InteractionOpenHome})
	var home chat.AppHome
	workload.Until(t, "the app publishes its Home tab", func() bool { home, _ = c.ann.AppHome(ctx, b.ID); return home.View != nil })
	interact(chat.InteractionRequest{Type: chat.InteractionAction, ViewID: home.View.ID, BlockID: "b", ActionID: "go"})
	c.awaitMessage(b.channel, "clicked in a view")

	valueOf(c.ann.Post(ctx, b.channel, chat.PostRequest{Text: "@machine menu"}))
	menu := c.awaitMessage(b.channel, "choose, ann")
	interact(chat.InteractionRequest{Type: chat.InteractionAction, ChannelID: b.channel, MessageID: menu, BlockID: "b", ActionID: "go"})
	c.awaitMessage(b.channel, "clicked in a message")

	useForm(chat.InteractionRequest{Type: chat.InteractionSubmit, Inputs: []chat.Input{{BlockID: "b", ActionID: "size", Values: []string{"large"}}}})
	c.awaitMessage(b.channel, "ordered large")
	useForm(chat.InteractionRequest{Type: chat.InteractionClose})
	c.awaitMessage(b.channel, "canceled by ann")
}
