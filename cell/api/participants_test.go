package api_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestThreadParticipants(t *testing.T) {
	r := newInboxRoom(t)
	short, long, unanswered := r.write("Uann", "", "short"), r.write("Uann", "", "long"), r.write("Uann", "", "unanswered")
	reply := r.write("Ubob", short, "one")
	r.write("Uann", short, "two")
	r.write("Ubob", short, "three")
	r.do("Ucid", "DELETE", r.at(r.write("Ucid", short, "wrong thread")), nil)
	r.write("Uann", long, "too old to count")
	for range 10 {
		r.write("Ubob", long, "ping")
		r.write("Ucid", long, "pong")
	}
	other := r.channel("other", true).ID
	secret := r.post(other, "secret").MessageID
	r.do("Uann", "POST", "/api/v1/channels/"+string(other)+"/messages", chat.PostRequest{Text: "reply", ThreadRoot: &secret})

	path := r.path + "/thread_participants?ids="
	ids := []string{string(short), string(long), string(unanswered), string(reply), string(secret), "nonsense"}
	got := getAsBob[chat.ThreadParticipants](r, path+strings.Join(ids, ","))
	want := map[topology.MessageID][]topology.UserID{short: {"Ubob", "Uann"}, long: {"Ucid", "Ubob"}}
	if d := cmp.Diff(want, got.UserIDs); d != "" {
		t.Errorf("participants (-want +got):\n%s", d)
	}
	r.as("Ubob", "GET", path+strings.Repeat(string(short)+",", 25)+string(long), nil).fails(400, problem.Invalid, "ids")
}
