package kindtest_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/chat/channel"
	"parley/cell/copies/consistency"
	"parley/cell/directory"
	"parley/cell/feature/erasure"
	"parley/cell/feature/previews"
	"parley/cell/feature/scheduler"
	"parley/cell/store/readstate"
	"parley/internal/ids"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// leaver is the user whom the tests erase. Every part of the identity contains surname, and all text contains secret.
const (
	leaver  = topology.UserID("U7")
	surname = "zelenka"
	bobText = "bob wrote this"
)

func TestErasure_LeavesNothingInThePrimaryOrTheStandby(t *testing.T) {
	t.Parallel()
	c := newErasureCell(t)
	to := c.failOver(func() {
		c.addLeaver()
		c.requireLeaverIn("users", "user_prefixes", "addresses", "origins", "sso_identities", "accounts", "provisioned_users", "invitations", "audit_log",
			"settings", "scheduled_items", "link_previews", "row_changes", "mail", "records", "channels")
		standby := c.partner.Load()
		standby.requireLeaverIn("users", "addresses", "channels")
		testutil.Eventually(t, "the standby has the draft", func() bool { return slices.Contains(standby.storesWithLeaver(), "records") })
		c.startErasure()
		c.runErasure(100)
		c.requireErased()
		standby.requireErased()
		c.Must(c.Cache.PutSetting(t.Context(), c.place(), directory.SettingKey{Name: "after"}, "the standby still follows the journal"))
	})
	to.requireErased()
}

func TestErasure_ContinuesAfterAFailoverAndAMove(t *testing.T) {
	t.Parallel()
	c := newErasureCell(t)
	c.addLeaver()
	c = c.failOver(c.startErasure)
	c.runErasure(2)
	c = c.move()
	c.requireLeaverIn("channels")
	c.runErasure(100)
	c.requireErased()
}

func TestErasure_IsRepeatedByARestore(t *testing.T) {
	t.Parallel()
	c := newErasureCell(t)
	c.addLeaver()
	before := c.backUp()
	c.Must(c.Roster.Delete(t.Context(), topology.ChannelRef{Place: c.place(), Channel: "left"}, 0, "bob")) // the restore brings it back
	c.startErasure()
	unfinished := c.backUp()
	c.runErasure(100)
	finished := c.backUp()

	for name, to := range map[string]*cell{
		"before a finished erasure": c.restore(before, finished), "before an unfinished one": c.restore(before, unfinished), "during one": c.restore(unfinished),
	} {
		// The job has not run yet. Reading a preview requires its message.
		if found := slices.DeleteFunc(to.storesWithLeaver(), func(store string) bool { return store == "link_previews" }); len(found) > 0 {
			t.Errorf("the restore of a point %s opened with the user's data in %v", name, found)
		}
		to.runErasure(100)
		to.requireErased()
	}
}

func newErasureCell(t *testing.T) *cell {
	t.Helper()
	c := newCell(t, celltest.NewCA(t), "eu-1")
	c.at = cellapi.Assignment{Workspace: topology.WorkspaceID(ids.New(ids.Workspace)), Slug: "acme", Name: "Acme", Primary: c.id, Epoch: 1, Generation: 1}
	c.AddWorkspace(c.place(), celltest.Users("bob")...)
	return c
}

func (c *cell) addLeaver() {
	c.t.Helper()
	const former, address = surname + "@former.example", surname + "@example.com"
	ctx, p, later := c.t.Context(), c.place(), time.Now().Add(time.Hour)
	user := directory.User{ID: leaver, Name: surname, DisplayName: "Jan Zelenka", Profile: directory.Profile{Title: surname, Phone: surname, Pronouns: surname}}
	c.Must(errOf(c.Cache.PutPeople(ctx, p, []directory.Person{{User: user, Origin: "mattermost:team/" + surname}}, false)))
	c.Must(c.Cache.SetEmailAddress(ctx, p, leaver, former))
	c.Must(c.Cache.SetEmailAddress(ctx, p, leaver, address))
	c.Must(c.Cache.UpdateAccounts(ctx, p, func(tx *directory.AccountTx) error {
		c.Must(tx.LinkSSO(ctx, directory.SSOIdentity{Issuer: "https://id.example", Subject: surname}, leaver, address))
		c.Must(tx.QueueMail(ctx, false, time.Now(), directory.QueuedMail{ID: "1", Message: `{"message":{"ToAddress":"` + address + `"}}`, Until: later}))
		return tx.Audit(ctx,
			directory.AuditEntry{Actor: "bob", Action: "invitation.create", Target: "I1", Detail: former + " as member"},
			directory.AuditEntry{Actor: "bob", Action: "channel.add_members", Target: "open", Detail: "bob, " + surname})
	}))
	c.Must(directory.Update(ctx, c.Cache, p, func(tx *directory.Tx) error {
		for _, row := range []string{
			`accounts VALUES ($1, $2, 'U7', '', '', '', 0, '', $3)`,
			`invitations VALUES ($1, $2, 'I1', 'hash', $3, 'member', '', 0, 1, '', 0, '', 'bob', 0, 1, 1, 9000000000000000)`,
			`provisioned_users VALUES ($1, $2, 'U7', 'scim', $3, $3, $3, $3, $3, $3, '', '', 0, 0, 1, 1)`,
			`settings VALUES ($1, $2, 'notify/user/U7', '', $3)`,
			`settings VALUES ($1, $2, 'notify/watcher/U7', '', '{"keywords":["' || $3 || '"]}')`,
		} {
			c.Must(errOf(tx.Exec(ctx, `INSERT INTO `+row, former)))
		}
		return nil
	}))
	for _, kind := range []readstate.Kind{readstate.KindDraft, readstate.KindSidebar, readstate.KindPreference} {
		c.Must(c.records.PutRecords(ctx, []readstate.Record{{User: readstate.User{Place: p, ID: leaver}, Kind: kind, Item: "x", Version: 1, Value: secret}}))
	}

	for _, id := range []topology.ChannelID{"open", "left", "archived"} {
		c.Must(errOf(c.Roster.Create(ctx, p, directory.Channel{ID: id, Name: string(id), Private: id == "left", CreatedBy: "bob"}, []topology.UserID{leaver, "bob"})))
		c.converse(id)
	}
	c.Must(errOf(c.Roster.Remove(ctx, p, "left", leaver, leaver)))
	c.Must(errOf(c.Roster.Update(ctx, topology.ChannelRef{Place: p, Channel: "archived"}, "bob", func(ch directory.Channel) (directory.Channel, error) {
		ch.Archived = true
		return ch, nil
	})))
	dm, err := c.Roster.OpenConversation(ctx, p, leaver, []topology.UserID{"bob"})
	c.Must(err)
	c.converse(dm.ID)
	c.Must(errOf(scheduler.CreateItem(ctx, c.Cache, p, scheduler.Item{
		ID: "S1", Author: leaver, Kind: chat.ScheduledMessage, Channel: "open", Text: secret, Due: later.UnixMicro(),
	})))
}

// converse writes an edited message, a reply and a broadcast by the leaver, and two messages by bob.
func (c *cell) converse(id topology.ChannelID) {
	c.t.Helper()
	ctx, ref := c.t.Context(), topology.ChannelRef{Place: c.place(), Channel: id}
	post := func(p channel.Post) topology.MessageID {
		c.t.Helper()
		p.Channel = ref
		m, err := c.Servers.Post(ctx, p)
		c.Must(err)
		return m.ID
	}
	own := post(channel.Post{Author: leaver, Text: secret + " <@bob>", Files: []change.File{{ID: "F1", Name: secret + ".txt"}}})
	c.Must(errOf(c.Servers.Amend(ctx, channel.Amendment{Channel: ref, Kind: change.Edited, Message: own, User: leaver, Text: secret + ", edited"})))
	if id == "open" {
		c.Must(previews.PutCached(ctx, c.Cache, ref, previews.Cached{Message: own, ID: "1", Until: time.Now().Add(time.Hour).UnixMicro(), Content: secret}, 100))
	}
	post(channel.Post{Author: "bob", Root: own, Text: bobText})
	other := post(channel.Post{Author: "bob", Text: bobText})
	post(channel.Post{Author: leaver, Root: other, Text: secret})
	post(channel.Post{Author: leaver, Root: other, Text: secret, Broadcast: true})
}

func (c *cell) erasures(ahead time.Duration) *erasure.Service {
	return erasure.New(erasure.Deps{
		Directory: c.Cache, Channels: c.Servers, Authors: c.AuthorIndex(), Records: c.records, Log: c.Log,
		Now: func() time.Time { return time.Now().Add(ahead) },
	})
}

func (c *cell) startErasure() {
	c.t.Helper()
	c.Must(c.erasures(0).Start(c.t.Context(), c.place(), erasure.Order{User: leaver, Content: true}))
}

// runErasure runs up to the given number of steps, each in a new service whose clock is another hour ahead.
func (c *cell) runErasure(steps int) {
	c.t.Helper()
	for ahead := time.Hour; steps > 0; steps, ahead = steps-1, ahead+time.Hour {
		c.Must(errOf(c.erasures(ahead).Advance(c.t.Context())))
	}
}

// storesWithLeaver returns the tables and other stores that contain the leaver's identity or text.
func (c *cell) storesWithLeaver() (found []string) {
	c.t.Helper()
	ctx, p := c.t.Context(), c.place()
	matches := func(s string) bool {
		return strings.Contains(strings.ToLower(s), surname) || strings.Contains(s, secret)
	}
	search := func(store string, contents any) {
		if matches(fmt.Sprintf("%+v", contents)) {
			found = append(found, store)
		}
	}
	query := func(q string) []string {
		rows, err := directory.Query(ctx, c.Cache, p, func(s directory.Scanner) (v string, err error) { err = s.Scan(&v); return v, err }, q)
		c.Must(err)
		return rows
	}
	const all = ` WHERE $1 <> '' AND $2 > 0`
	for _, table := range query(`SELECT name FROM sqlite_schema` + all + ` AND type = 'table'`) {
		columns := query(`SELECT 'quote("' || name || '")' FROM pragma_table_info('` + table + `')` + all)
		search(table, query(`SELECT `+strings.Join(columns, " || ")+` FROM `+table+all))
	}
	mail, err := c.Cache.FindMail(ctx, p, matches)
	if c.Must(err); len(mail) > 0 {
		found = append(found, "mail")
	}
	for _, kind := range readstate.AuthoredKinds() {
		records, err := readstate.AllRecords(ctx, c.DB.ReadState(), readstate.Query{User: readstate.User{Place: p, ID: leaver}, Kind: kind})
		c.Must(err)
		search("records", records)
	}
	for _, id := range query(`SELECT id FROM channels` + all) {
		stored := c.read(topology.ChannelID(id))
		search("channels", stored)
		if n := strings.Count(fmt.Sprintf("%+v", stored.Log), bobText); n != 2 {
			c.t.Errorf("channel %s has %d of bob's 2 messages", id, n)
		}
	}
	return found
}

func (c *cell) requireLeaverIn(stores ...string) {
	c.t.Helper()
	found := c.storesWithLeaver()
	for _, store := range stores {
		if !slices.Contains(found, store) {
			c.t.Fatalf("the search of cell %s finds the user's data in %v, but not in %s", c.id, found, store)
		}
	}
}

// requireErased also runs the consistency check, which fails while the search index has a deleted message.
func (c *cell) requireErased() {
	c.t.Helper()
	testutil.Retry(c.t, func() error {
		report, err := consistency.Compare(c.t.Context(), c.stores, nil)
		c.Must(err)
		if found := c.storesWithLeaver(); len(found) > 0 || report.Differ > 0 {
			return fmt.Errorf("cell %s has the user's data in %v, and the differences %+v", c.id, found, report.Differences)
		}
		return nil
	})
}
