package gateway_test

import (
	"testing"

	"parley/cell/store/router"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestWorkspaceEvents_ReachOnlyThatWorkspace(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	a := c.edge(c.gateway("gw"), 1).open(c.people(1)[0], nil)
	a.subscribePresence(a.user)
	a.awaitStatus(t, a.user, "online")
	publish := func(ws topology.WorkspaceID, eventType string) {
		c.bus.Publish(router.WorkspacesTopic, []byte(string(ws)+` {"type": "`+eventType+`"}`))
	}
	publish("W2", chat.TypeEmojiChanged)
	publish(place.Workspace, chat.TypePermissionsChanged)
	testutil.Eventually(t, "the session receives its workspace's event", func() bool { return len(a.got(chat.TypePermissionsChanged)) > 0 })
	if got := a.got(chat.TypeEmojiChanged); len(got) > 0 {
		t.Errorf("the session received %d events of another workspace", len(got))
	}
}
