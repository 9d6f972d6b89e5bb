package chatui_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"testing"

	tea "charm.land/bubbletea/v2"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// serveCommands serves /msg and /dm, which describe their request, and the bot's command /ping.
func (e *edge) serveCommands(mux *http.ServeMux) {
	mux.HandleFunc("GET /api/v1/commands", e.answer(func(*http.Request) any {
		return chat.CommandList{Commands: []chat.Command{{Name: "dm"}, {Name: "msg"}, {Name: "ping"}}}
	}))
	mux.HandleFunc("POST /api/v1/channels/{id}/commands", func(w http.ResponseWriter, r *http.Request) {
		var in chat.RunCommandRequest
		_ = json.NewDecoder(r.Body).Decode(&in)
		var run chat.CommandRun
		switch in.Command {
		case "/msg", "/dm":
			run.Result = &chat.CommandResult{Text: fmt.Sprintf("<@U2> got %q from %s", in.Text, r.PathValue("id"))}
		case "/ping":
			e.with(func() {
				e.send(chat.EphemeralEvent{Type: chat.TypeEphemeral, ChannelID: "C1", UserID: "U2", Text: "pong"})
			})
		default:
			problem.Write(w, problem.New(problem.NotFound, "no such command"))
			return
		}
		_ = json.NewEncoder(w).Encode(run)
	})
}

func TestScreen_ServerCommands(t *testing.T) {
	e := newEdge(t)
	s := sit(t, 100, 30, e)
	s.update(tea.PasteMsg{Content: "/msg @bob first\nsecond"})
	s.press(enter)
	s.sees(`@bob got "@bob first\nsecond" from C1`)
	s.enters("/dm @bob see you later")
	s.sees(`got "@bob see you later"`)
	s.enters("／msg @bob secret")
	s.sees(`got "@bob secret"`)
	s.enters("/ping")
	s.sees("bob (only visible to you): pong")
	s.update(tea.PasteMsg{Content: "/mgs @bob first\nsecond"})
	s.press(enter)
	s.sees("unknown command /mgs", "> /mgs @bob first")
	if got := e.posted("C1"); len(got) > 0 {
		t.Errorf("posted %q", got)
	}
}
