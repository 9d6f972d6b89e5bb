package api_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/slack-go/slack"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

const formsManifest = `
display_information: {name: Forms}
features:
  app_home: {home_tab_enabled: true}
  slash_commands: [{command: /form, description: Open a form, should_escape: true}]
  shortcuts: [{name: New, type: global, callback_id: new}, {name: Quote, type: message, callback_id: quote}]
oauth_config: {scopes: {bot: [chat:write, commands]}}
settings:
  socket_mode_enabled: true
  interactivity: {is_enabled: true}
  event_subscriptions: {bot_events: [app_home_opened]}
`

// formsApp is an app with one socket, on which the test acknowledges each envelope.
type formsApp struct {
	*testBot
	t         *testing.T
	ws        *websocket.Conn
	envelopes chan appEnvelope
}

type appEnvelope struct {
	Type    string
	ID      string `json:"envelope_id"`
	Payload document
}

// document is JSON whose values a test reads by path.
type document struct{ json.RawMessage }

// at returns the value at a path such as "actions.0.value", as text or JSON. It is empty if there is none.
func (d document) at(path string) string {
	var v any
	_ = json.Unmarshal(d.RawMessage, &v)
	for name := range strings.SplitSeq(path, ".") {
		list, _ := v.([]any)
		members, _ := v.(map[string]any)
		v = members[name]
		if i, err := strconv.Atoi(name); err == nil && i < len(list) {
			v = list[i]
		}
	}
	if s, ok := v.(string); ok || v == nil {
		return s
	}
	return string(chat.Encode(v))
}

// want compares the values at the given paths with the values that follow them.
func (d document) want(t *testing.T, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := d.at(pairs[i]); got != pairs[i+1] {
			t.Errorf("%s is %q, want %q in %s", pairs[i], got, pairs[i+1], d.RawMessage)
		}
	}
}

func (w *workspace) formsApp() *formsApp {
	return &formsApp{testBot: w.botOf(w.newApp(formsManifest)), t: w.t, envelopes: make(chan appEnvelope, 100)}
}

func (a *formsApp) connect() *formsApp {
	a.w.eventually("the socket is open", func() (err error) {
		a.ws, err = dialSocket(a.openURL(1).field("url"))
		return err
	})
	a.t.Cleanup(func() { _ = a.ws.Close() })
	go func() {
		for {
			var e appEnvelope
			if a.ws.ReadJSON(&e) != nil {
				return
			}
			if e.ID != "" {
				a.envelopes <- e
			}
		}
	}()
	return a
}

func (a *formsApp) ack(e appEnvelope, payload string) {
	ack := map[string]any{"envelope_id": e.ID}
	if payload != "" {
		ack["payload"] = json.RawMessage(payload)
	}
	_ = a.ws.WriteJSON(ack)
}

// result is the outcome of a user's request.
type result struct {
	chat.InteractionResult
	err error
}

// start sends a user's request, and returns the app's envelope and a function that waits for the result. It makes up
// for the time limits that a slow machine exceeds: it sends a request that did not reach the app with a new key, and
// waits for a late acknowledgement with the same key. Delivery is at most once, so an edge whose claim timed out sends nothing.
func (a *formsApp) start(request func(key string) result) (appEnvelope, func() result) {
	a.t.Helper()
	const lostAfter = 30 * time.Second
	done := make(chan result, 1)
	var received atomic.Bool
	go func() {
		for key, sent := rand.Text(), time.Now(); ; {
			r := request(key)
			switch text := fmt.Sprint(r.err); {
			case strings.Contains(text, "did not receive"), strings.Contains(text, "did not run"),
				strings.Contains(text, "within 3s") && !received.Load() && time.Since(sent) > lostAfter:
				key, sent = rand.Text(), time.Now()
			case !strings.Contains(text, "within 3s") && !problem.Is(r.err, problem.Exhausted):
				done <- r
				return
			}
			select {
			case <-a.t.Context().Done():
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	}()
	select {
	case e := <-a.envelopes:
		received.Store(true)
		if e.Type == "interactive" {
			if err := json.Unmarshal(e.Payload.RawMessage, &slack.InteractionCallback{}); err != nil {
				a.t.Errorf("slack-go cannot decode %s: %v", e.Payload.RawMessage, err)
			}
		}
		return e, func() result { return <-done }
	case r := <-done:
		a.t.Fatalf("the request ended without the app: %+v", r)
	case <-time.After(workload.Timeout):
		a.t.Fatal("the app has received nothing")
	}
	return appEnvelope{}, nil
}

func (a *formsApp) request(user *client.Client, r chat.InteractionRequest) func(string) result {
	return func(key string) result {
		out, err := user.Interact(a.t.Context(), a.ID, key, r)
		return result{out, err}
	}
}

// interact sends an interaction, which the app acknowledges with a payload.
func (a *formsApp) interact(user *client.Client, r chat.InteractionRequest, payload string) (document, result) {
	a.t.Helper()
	e, wait := a.start(a.request(user, r))
	a.ack(e, payload)
	return e.Payload, wait()
}

// succeed is like interact for ann, and checks that her request succeeds.
func (a *formsApp) succeed(r chat.InteractionRequest, payload string) (document, chat.InteractionResult) {
	a.t.Helper()
	p, out := a.interact(a.w.ann, r, payload)
	if out.err != nil {
		a.t.Fatalf("%s: %v", r.Type, out.err)
	}
	return p, out.InteractionResult
}

// local sends a request that must end without the app.
func (a *formsApp) local(user *client.Client, r chat.InteractionRequest) (out result) {
	a.t.Helper()
	workload.Until(a.t, "the cell admits the request", func() bool {
		out = a.request(user, r)("")
		return !problem.Is(out.err, problem.Exhausted)
	})
	return out
}

func (a *formsApp) wantRefusal(user *client.Client, r chat.InteractionRequest, kind problem.Kind, text string) {
	a.t.Helper()
	if err := a.local(user, r).err; !problem.Is(err, kind) || !strings.Contains(err.Error(), text) {
		a.t.Errorf("%+v: %v, want %s with %q", r, err, kind, text)
	}
}

// method calls a Web API method, again if the edge or the cell asks for that.
func (a *formsApp) method(name string, args ...string) (d document) {
	a.t.Helper()
	workload.Until(a.t, name+" is admitted", func() bool {
		r := a.call(name, args...)
		d.RawMessage = []byte(r.body)
		return r.status == http.StatusOK
	})
	return d
}

// withTrigger calls views.open or views.push with the trigger of an interaction, before the app acknowledges. It
// repeats both if a slow machine lets the trigger expire.
func (a *formsApp) withTrigger(request func(string) result, method, view string) (response document, trigger string) {
	a.t.Helper()
	for {
		e, wait := a.start(request)
		trigger = e.Payload.at("trigger_id")
		response = a.method(method, "trigger_id", trigger, "view", view)
		a.ack(e, "")
		if r := wait(); r.err != nil {
			a.t.Fatal(r.err)
		}
		if response.at("error") != "expired_trigger_id" {
			return response, trigger
		}
	}
}

func (a *formsApp) shortcut() func(string) result {
	return a.request(a.w.ann, chat.InteractionRequest{Type: chat.InteractionShortcut, CallbackID: "new"})
}

// open opens a modal for ann, and returns its ID.
func (a *formsApp) open(view string) string {
	a.t.Helper()
	r, _ := a.withTrigger(a.shortcut(), "views.open", view)
	r.want(a.t, "ok", "true")
	return r.at("view.id")
}

// post posts a message to a channel, and returns the request for a click on one of its controls.
func (a *formsApp) post(ch topology.ChannelID, block, action string, args ...string) chat.InteractionRequest {
	a.t.Helper()
	a.method("chat.postMessage", append(args, "channel", string(ch))...).want(a.t, "ok", "true")
	return chat.InteractionRequest{Type: chat.InteractionAction, ChannelID: ch, MessageID: a.w.newest(ch).MessageID, BlockID: block, ActionID: action}
}

func plain(text string) string { return `{"type":"plain_text","text":"` + text + `"}` }

func option(value string) string { return `{"text":` + plain(value) + `,"value":"` + value + `"}` }

// modal returns a view with the given blocks. extra is empty, or members that end with a comma.
func modal(title, extra string, blocks ...string) string {
	return `{"type":"modal",` + extra + `"title":` + plain(title) + `,"submit":` + plain("Send") + `,"blocks":[` + strings.Join(blocks, ",") + `]}`
}

// inputBlock returns an input block whose element has the action_id "a" and the given members.
func inputBlock(id, members string) string {
	return `{"type":"input","block_id":"` + id + `","label":` + plain(id) + `,"element":{"action_id":"a",` + members + `}}`
}

func entered(block string, values ...string) chat.Input {
	return chat.Input{BlockID: block, ActionID: "a", Values: append([]string{}, values...)}
}

func submission(view string, inputs ...chat.Input) chat.InteractionRequest {
	return chat.InteractionRequest{Type: chat.InteractionSubmit, ViewID: view, Inputs: inputs}
}

const ackButton = `{"type":"actions","block_id":"b","elements":[{"type":"button","action_id":"a","value":"42","text":{"type":"plain_text","text":"Acknowledge"}}]}`
