package replica_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"parley/cell/celltest"
	"parley/cell/change"
	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/feature/files"
	"parley/cell/store/readstate"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// A backup client and a Writer copy a workspace whose directory changes while its tables are read.
func TestBackupClient_FillsACopy(t *testing.T) {
	t.Parallel()
	from, to, _ := pair(t)
	storeFiles(t, from, to)
	ctx, file := t.Context(), from.upload(4, "data")
	for i := range 600 {
		from.post(here, i%2, fmt.Sprint("said ", i))
	}
	mark := readstate.Position{Seq: 3}
	_, err := from.marks.Put(ctx, readstate.User{Place: here, ID: "bob"}, "C0", mark)
	from.Must(err)
	_, err = to.Cache.Move(ctx, directory.Order{Workspace: "W1", Move: 7, Step: directory.StepCopy, Epoch: 1, Owner: "eu-1"})
	to.Must(err)

	client, w := from.source.BackupClient("W1"), replica.NewWriter(to.orders.Target(), there)
	state, err := client.State(ctx)
	from.Must(err)
	start, err := client.StartJournal(ctx, time.Hour)
	from.Must(err)
	to.Must(w.BeginSeed(ctx))
	to.Must(client.Tables(ctx, state.JournalTables, func(page directory.TablePage) error { return w.PutTable(ctx, page) }))
	_, err = from.Roster.Remove(ctx, here, "C1", "bob", "ann")
	from.Must(err)
	heads, token, err := client.Heads(ctx, nil)
	from.Must(err)
	journal, err := client.Journal(ctx, start)
	from.Must(err)
	to.Must(w.FinishSeed(ctx, journal))
	var ranges []cellapi.CopyRange
	for _, h := range heads {
		ranges = append(ranges, cellapi.CopyRange{Channel: h.Channel, UpTo: h.Rev})
	}
	to.Must(client.Changes(ctx, ranges, func(ch topology.ChannelID, cs []change.Change) error {
		return w.PutChanges(ctx, []cellapi.CopyRange{{Channel: ch}}, [][]change.Change{cs})
	}))
	_, err = client.Marks(ctx, "", func(users []cellapi.CopyUser) error { return w.PutMarks(ctx, users) })
	to.Must(err)
	to.Must(w.PutBlobs(ctx, client.Blob))

	for _, h := range heads {
		if diff := cmp.Diff(from.logOf(topology.ChannelRef{Place: here, Channel: h.Channel}), to.logOf(topology.ChannelRef{Place: there, Channel: h.Channel})); diff != "" || len(heads) != 5 {
			t.Fatalf("channel %s, one of %d, differs:\n%s", h.Channel, len(heads), diff)
		}
	}
	if _, member, err := to.Cache.Member(ctx, there, "C1", "bob"); member || err != nil {
		t.Errorf("bob's removal was not copied: %v", err)
	}
	if marks, err := to.marks.Marks(ctx, readstate.User{Place: there, ID: "bob"}); err != nil || marks["C0"] != mark {
		t.Errorf("bob has read %+v, %v", marks, err)
	}
	if file.Place = there; to.content(file) != "data" {
		t.Error("the file differs")
	}
	last := from.post(here, 3, "later")
	if heads, _, err := client.Heads(ctx, token); err != nil || !cmp.Equal(heads, []cellapi.CopyHead{{Channel: "C3", Rev: last.Rev}}) {
		t.Errorf("changed heads = %+v, %v", heads, err)
	}
	from.Must(from.Cache.PutWorkspace(ctx, directory.Workspace{ID: "W1", Epoch: 2, Generation: 1, State: directory.StateOpen}))
	if _, _, err := client.Heads(ctx, nil); !problem.Is(err, problem.Moved) {
		t.Errorf("at another epoch: %v", err)
	}
}

// A standby is promoted after it has copied the row of a chunk, but not its content.
func TestPromotion_RewindsAnUploadWithoutContent(t *testing.T) {
	t.Parallel()
	from, to, _ := pair(t)
	storeFiles(t, from, to)
	ctx, file := t.Context(), from.upload(4, "ab")
	a := cellapi.Assignment{
		Workspace: "W1", Version: 7, Primary: "eu-1", Epoch: 1, Generation: 1,
		Standby: cellapi.Standby{ID: 7, Cell: "eu-2", Generation: 7, Status: cellapi.StandbyDegraded},
	}
	assign := func(c *cell) directory.Workspace {
		results, err := c.Cache.Assign(ctx, c.id, []cellapi.AssignmentOrder{{Assignment: a}})
		c.Must(err)
		c.Must(results[0].Err)
		return results[0].Row
	}
	assign(from)
	row, target := assign(to), to.orders.Target()
	_, err := replica.NewFollower(target, row).Pass(ctx, replica.PassOptions{From: []string{from.addr}})
	to.Must(err)
	from.appendPart(file, 2, "cd")
	writes, err := from.Cache.Writes(ctx, "W1")
	from.Must(err)
	puller := replica.NewPuller(target, target.Web, row, func() []string { return []string{from.addr} })
	to.Must(puller.PullDirectory(ctx, writes))

	a.Version, a.Primary, a.Epoch, a.Generation, a.Promoted, a.Standby = 8, "eu-2", 2, 7, true, cellapi.Standby{}
	row = assign(to)
	to.Must(files.DiscardMissingChunks(ctx, to.Cache, there))
	if err := puller.PullFiles(ctx, writes); !problem.Is(err, problem.Unavailable) {
		t.Errorf("confirming the discarded chunk returned %v, want Unavailable", err)
	}
	_, err = to.Cache.OpenPromoted(ctx, []directory.Workspace{row})
	to.Must(err)
	file.Place = there
	if f, err := to.source.Files.Upload(ctx, file); err != nil || f.State != files.StateUploading || f.Received != 2 {
		t.Fatalf("upload = %+v, %v; want it to continue at offset 2", f, err)
	}
	to.appendPart(file, 2, "cd")
	if got := to.content(file); got != "abcd" {
		t.Errorf("content = %q", got)
	}
}

func TestRemoteBackup_ReadsOnlyChangedPositions(t *testing.T) {
	t.Parallel()
	from, _, _ := pair(t)
	checkRemoteBackup(t, from, from.marks)
}

// checkRemoteBackup reads the positions in store as the CLI does, and once as a continuous backup does.
func checkRemoteBackup(t *testing.T, from *cell, store readstate.Store) {
	t.Helper()
	ca, mux := celltest.NewCA(t), http.NewServeMux()
	from.source.Register(mux)
	addr := celltest.Serve(t, mux, ca.Issue(pki.RoleGateway, from.id, "gateway").Server(pki.RoleControl))
	transport := celltest.Transport(t, ca.Issue(pki.RoleControl, "", "control").Client(pki.RoleGateway))
	token := ""
	backUp := func() (read []topology.UserID) {
		t.Helper()
		var err error
		token, err = replica.NewBackupClient(transport, "W1", addr).Marks(t.Context(), token, func(us []cellapi.CopyUser) error {
			for _, u := range us {
				if len(u.Marks) > 0 {
					read = append(read, u.User)
				}
			}
			return nil
		})
		from.Must(err)
		return read
	}
	put := func(u topology.UserID, seq topology.Seq) {
		t.Helper()
		_, err := store.Put(t.Context(), readstate.User{Place: here, ID: u}, "C0", readstate.Position{Seq: seq})
		from.Must(err)
	}
	put("ann", 1)
	first, unchanged := backUp(), backUp()
	put("bob", 1)
	if changed := backUp(); !cmp.Equal([][]topology.UserID{first, unchanged, changed}, [][]topology.UserID{{"ann"}, nil, {"bob"}}) {
		t.Errorf("the backups read %v, %v and %v, want ann, nothing and bob", first, unchanged, changed)
	}
	put("ann", 2)
	_, err := from.source.BackupClient("W1").Marks(t.Context(), "", func([]cellapi.CopyUser) error { return nil })
	if from.Must(err); !slices.Contains(backUp(), "ann") {
		t.Error("after a continuous backup, the next backup missed a position")
	}
}
