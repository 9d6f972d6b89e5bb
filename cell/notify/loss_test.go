package notify_test

import (
	"errors"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/cell/readstate"
	"parley/cell/recovery"
	"parley/internal/wire/cellapi"
)

// TestLoss opens a copy whose cursor and delivery log cover revs that its channel has lost.
func TestLoss(t *testing.T) {
	t.Parallel()
	c, ctx := newCell(t, "bob"), t.Context()
	ch := c.channel("general", "bob")
	c.subscribe("bob")
	c.setAddress("bob")
	c.must(c.dir.PutSetting(ctx, c.place, directory.SettingKey{Name: "notify/cursor", Channel: ch}, "50"))
	c.must(c.marks.PutRecords(ctx, []readstate.Record{{
		User: c.reader("bob"), Channel: ch, Kind: readstate.KindNotified, Item: string(ch), Version: 9,
		Value: `{"e":[{"r":3,"t":"mention","d":[{"to":"email","k":"email","r":"sent"}]}],"p":40,"m":40}`,
	}}))
	a := cellapi.Assignment{
		Workspace: "W1", Version: 5, Primary: "eu-1", Epoch: 2, Generation: 1, Timeline: 1, Promoted: true,
		Loss: cellapi.Loss{Cause: cellapi.LossRestore, Until: time.Now().UnixMicro()},
	}
	done, err := c.dir.Assign(ctx, "eu-1", []cellapi.AssignmentOrder{{Assignment: a}})
	c.must(errors.Join(err, done[0].Err))
	c.must(recovery.AfterLoss(ctx, recovery.Deps{Directory: c.dir, Channels: c.servers, Marks: c.marks, Now: time.Now}, a))
	_, err = c.dir.OpenPromoted(ctx, []directory.Workspace{done[0].Row})
	c.must(err)

	c.startWorker()
	c.post(ch, "@bob while locked")
	c.pause(time.Second)
	if sent := c.mail.messages(); len(sent) > 0 {
		t.Fatalf("a locked workspace sent %+v", sent)
	}
	c.must(c.dir.Unlock(ctx, c.place))
	m := c.post(ch, "@bob after the unlock")
	c.eventually("the email", func() bool { return c.mail.count(m.Text) > 0 })
	c.wantPushes("bob") // the loss has signed out his browser
}
