package directorytest

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"

	"parley/internal/problem"
	"parley/internal/topology"
)

// concurrentLookups reads many users and their channels concurrently, as after a gateway failover.
// Each caller must get its own user's current data.
func concurrentLookups(t *testing.T, w *fixture) {
	t.Helper()
	const numUsers = 150
	other := topology.Place{Workspace: "W2", Generation: 1}
	w.open(t, other, 1)
	us := make([]topology.UserID, numUsers)
	for i := range us {
		us[i] = topology.UserID(fmt.Sprintf("U%03d", i))
	}
	w.addUsers(t, w.place, us...)
	w.addUsers(t, other, us[0])
	w.channel(t, w.place, "C1", us[:numUsers/2]...)
	w.channel(t, w.place, "C2", us[numUsers/3:]...)
	w.channel(t, w.place, "C3")
	w.channel(t, other, "C4", us[0])
	var all sync.WaitGroup
	for i, u := range us {
		all.Go(func() {
			in := []topology.ChannelID{"C1", "C2"}
			switch {
			case i < numUsers/3:
				in = in[:1]
			case i >= numUsers/2:
				in = in[1:]
			}
			w.checkUser(t, w.place, u, in...)
			if i%10 > 0 {
				return
			}
			if _, err := w.Directory().AddMembers(bg(), w.place, "C3", []topology.UserID{u}, u, start); err != nil {
				t.Error(err)
			}
			w.checkUser(t, w.place, u, append(slices.Clip(in), "C3")...)
		})
		all.Go(func() {
			w.checkUnknownUsers(t, "U"+u, "\x00", "\xff")
			w.checkUser(t, other, us[0], "C4")
		})
	}
	all.Wait()
}

// checkUser checks a user's row and channels.
func (w *fixture) checkUser(t *testing.T, p topology.Place, u topology.UserID, in ...topology.ChannelID) {
	t.Helper()
	if user, err := w.Directory().User(bg(), p, u); err != nil || user.ID != u {
		t.Errorf("%s: %+v, %v", u, user, err)
	}
	ms, err := w.Directory().ChannelsOf(bg(), p, u)
	var got []topology.ChannelID
	for _, m := range ms {
		got = append(got, m.Channel)
	}
	if err != nil || !reflect.DeepEqual(got, in) {
		t.Errorf("%s is in %v, %v, want %v", u, got, err, in)
	}
}

func (w *fixture) checkUnknownUsers(t *testing.T, us ...topology.UserID) {
	t.Helper()
	for _, u := range us {
		if user, err := w.Directory().User(bg(), w.place, u); !problem.Is(err, problem.NotFound) {
			t.Errorf("%q: %+v, %v, want none", u, user, err)
		}
		if ms, err := w.Directory().ChannelsOf(bg(), w.place, u); len(ms) > 0 || err != nil {
			t.Errorf("%q is in %v, %v", u, ms, err)
		}
	}
}
