package backup_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"

	"parley/cell/chat/channel"
	"parley/cell/copies/backup"
	"parley/cell/copies/replica"
	"parley/cell/directory"
	"parley/cell/store/readstate"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

func want[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(problem.Show(err), text) {
		t.Errorf("got error %v, want one that mentions %q", err, text)
	}
}

func TestIncrementsHoldOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.post("first words")
	c.upload("first file")
	c.markRead(1)
	record := readstate.Record{User: readstate.User{Place: c.place, ID: "U2"}, Channel: "C1", Kind: readstate.KindFollow, Item: "M1", Version: 1, Value: "followed"}
	testutil.Must(t, c.marks.PutRecords(t.Context(), []readstate.Record{record}))
	base := c.backup()
	want(t, "totals of an increment without changes", c.backup().Totals, backup.Totals{})

	c.post("second words")
	c.upload("second file")
	c.markRead(2)
	c.createChannel("C2", "workshop")
	if r := c.backup(); r.Point.Seq != 2 || r.Totals.Chunks != 1 {
		t.Errorf("the second increment is %+v, want one chunk", r)
	}
	got := c.latest()
	want(t, "workspace", got.Manifest.Workspace, backup.Workspace{ID: c.place.Workspace, Slug: "acme", Name: "Acme Rockets", Region: "eu", Residency: []string{"eu"}, Epoch: 1})
	want(t, "messages", got.texts, []string{"first words", "second words"})
	want(t, "files", got.blobs, []string{"first file", "second file"})
	want(t, "read position", got.readSeq, 2)
	want(t, "records", slices.Compact(got.records), []string{"followed"})
	want(t, "has the new channel", strings.Contains(got.rows, "workshop"), true)

	then, err := c.read(base.Point.Time)
	testutil.Must(t, err)
	want(t, "messages at the base", then.texts, []string{"first words"})
	_, err = c.read(base.Point.Time.Add(-time.Second))
	wantError(t, err, "no restore point at or before")
	wantNoPlaintext(t, c, "acme", "Rockets", "annabelle", "lobby", "workshop", "words", "first file", "followed")
}

func wantNoPlaintext(t *testing.T, c *cell, secrets ...string) {
	t.Helper()
	decoder, err := zstd.NewReader(nil)
	testutil.Must(t, err)
	defer decoder.Close()
	ageKeys := regexp.MustCompile(`-> X25519 \S{43}\n\S{43}\n--- \S{43}\n`)
	for _, path := range slices.Concat(c.objects("state"), c.objects("*/*")) {
		b, err := os.ReadFile(path)
		testutil.Must(t, err)
		if filepath.Base(path) == "state" {
			_, body, _ := bytes.Cut(b, []byte("\n"))
			b, err = decoder.DecodeAll(body, nil)
			testutil.Must(t, err)
		}
		// Random base64 text and random names can contain a short word by chance. The keys in an age header
		// therefore do not count, and of the path only whole parts do.
		b = ageKeys.ReplaceAll(b, nil)
		parts := strings.FieldsFunc(strings.TrimPrefix(path, c.dir), func(r rune) bool { return strings.ContainsRune("/-_.", r) })
		for _, secret := range secrets {
			if bytes.Contains(b, []byte(secret)) || slices.Contains(parts, secret) {
				t.Errorf("%s reveals %q", path, secret)
			}
		}
	}
}

// A new directory table must be in the backup, or be listed here with the reason. The other stores
// are checked by TestEveryKindOfDataCanBePurgedAndMoved and TestBackupReadsEveryPartOfAMove.
func TestEveryTableIsBackedUp(t *testing.T) {
	t.Parallel()
	omitted := map[string]string{
		"workspaces": "the manifest has the workspace's row", "counters": "belongs to the cell", "leases": "belongs to the cell",
		"row_changes": "is the journal", "user_prefixes": "is derived from users", "copied_outbox": "holds the outbox of a copy until it opens",
		"ldap_schedules": "holds a lease of the cell", "user_sort_keys": "is derived from users",
	}
	c := newCell(t)
	c.backup()
	got := c.latest().tables
	migrations, err := filepath.Glob("../../directory/*/*.sql")
	testutil.Must(t, err)
	found := 0
	for _, file := range migrations {
		text, err := os.ReadFile(file)
		testutil.Must(t, err)
		for _, m := range regexp.MustCompile(`CREATE TABLE (\w+)`).FindAllStringSubmatch(string(text), -1) {
			if found++; !got[m[1]] && omitted[m[1]] == "" {
				t.Errorf("table %s is not in the backup", m[1])
			}
		}
	}
	if found < len(directory.JournalTables()) {
		t.Errorf("found only %d tables in the migrations", found)
	}
}

// A store that moves with a workspace needs a method of replica.Writer, and then a kind of record.
func TestBackupReadsEveryPartOfAMove(t *testing.T) {
	t.Parallel()
	fields := map[string]string{"PutTable": "Table", "PutChanges": "Changes", "PutMarks": "Marks", "PutRecords": "Records"}
	for method := range reflect.TypeFor[*replica.Writer]().Methods() {
		if _, ok := reflect.TypeFor[backup.Record]().FieldByName(fields[method.Name]); strings.HasPrefix(method.Name, "Put") && !ok {
			t.Errorf("a copy stores data with %s, but no record of a backup holds that data", method.Name)
		}
	}
}

func TestRestorePointsHaveAllAcknowledgedChanges(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	var points []backup.Point
	var backups sync.WaitGroup
	done := make(chan struct{})
	backups.Go(func() {
		defer close(done)
		for range 5 {
			r, err := c.tryBackup()
			if points = append(points, r.Point); err != nil {
				t.Error(err)
			}
		}
	})
	defer backups.Wait()
	var acknowledged []time.Time
	for running := true; running; {
		c.post(fmt.Sprint("message ", len(acknowledged)))
		acknowledged = append(acknowledged, time.Now())
		c.markRead(topology.Seq(len(acknowledged)))
		select {
		case <-done:
			running = false
		default:
		}
	}
	for _, p := range points {
		got, err := c.read(p.Time)
		testutil.Must(t, err)
		before, _ := slices.BinarySearchFunc(acknowledged, p.Time, time.Time.Compare)
		if len(got.texts) < before || got.readSeq > topology.Seq(len(got.texts)) {
			t.Errorf("point %s has %d messages and read position %d; %d were acknowledged before it", p.ID, len(got.texts), got.readSeq, before)
		}
	}
}

func TestDeletedAndLostFilesDoNotBreakABackup(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.backup()
	c.upload("kept")
	deleted, lost := c.upload("deleted"), c.upload("lost")
	c.blobs.intercept(func(operation, key string) error {
		switch {
		case operation == "get" && strings.Contains(key, string(deleted.ID)): // its row has been read
			if err := c.source.Files.Delete(t.Context(), deleted); err != nil {
				t.Error(err)
			}
			return problem.New(problem.NotFound, "no such blob")
		case operation == "get" && strings.Contains(key, string(lost.ID)):
			return problem.New(problem.NotFound, "no such blob")
		}
		return nil
	})
	want(t, "lost chunks", c.backup().Totals.LostChunks, 1)
	stored := map[string]bool{} // by file: whether the directory has its chunk
	testutil.Must(t, c.latest().Read(t.Context(), func(r backup.Record) error {
		for i := 0; r.Journal != nil && i < len(r.Journal.Pages); i++ {
			if page := r.Journal.Pages[i]; page.Table == "file_chunks" {
				for _, key := range page.Keys {
					stored[fmt.Sprint(key[0])] = strings.Contains(fmt.Sprint(page.Rows), fmt.Sprint(key[0]))
				}
			}
		}
		return nil
	}))
	want(t, "the deleted and the lost file have a row", []bool{stored[string(deleted.ID)], stored[string(lost.ID)]}, []bool{false, true})
	want(t, "files", slices.Sorted(slices.Values(c.latest().blobs)), []string{"", "kept"})
}

func TestCorruptionIsRejectedWithItsCause(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for i := range 3 {
		c.post(fmt.Sprint("message ", i))
		c.upload(fmt.Sprint("file ", i))
		c.backup()
	}
	objects := c.objects("*/*")
	for i, path := range objects {
		original, err := os.ReadFile(path)
		testutil.Must(t, err)
		other, err := os.ReadFile(objects[i+1-2*((i+1)/len(objects))])
		testutil.Must(t, err)
		altered := bytes.Clone(original)
		altered[len(altered)/2] ^= 1
		for name, content := range map[string][]byte{"truncated": original[:len(original)-1], "empty": {}, "altered": altered, "swapped": other, "extended": append(bytes.Clone(original), 0), "missing": nil} {
			testutil.Must(t, os.WriteFile(path, content, 0o600))
			if content == nil {
				testutil.Must(t, os.Remove(path))
			}
			if _, err := c.read(time.Time{}); !backup.IsDamaged(err) || !strings.Contains(problem.Show(err), filepath.Base(path)) {
				t.Errorf("%s %s: got %v, want damage that names the object", name, path, err)
			}
		}
		testutil.Must(t, os.WriteFile(path, original, 0o600))
	}
	want(t, "messages after the repair", len(c.latest().texts), 3)

	manifest := c.objects("points/*")[2]
	original, err := os.ReadFile(manifest)
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(manifest, bytes.Replace(original, []byte("parley-backup 2"), []byte("parley-backup 3"), 1), 0o600))
	_, err = c.read(time.Time{})
	wantError(t, err, "newer release")
	testutil.Must(t, os.WriteFile(manifest, original, 0o600))

	testutil.Must(t, os.Remove(c.objects("data/*")[0]))
	want(t, "position in its chain of a backup after damage", c.backup().Point.Seq, 0)
	want(t, "messages in the new chain", len(c.latest().texts), 3)

	c.keys, c.recipients = newKey(t)
	_, err = c.read(time.Time{})
	wantError(t, err, "wrong key")
	want(t, "position in its chain of a backup with another key", c.backup().Point.Seq, 0)
}

func TestFailedBackupLeavesNoRestorePoint(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for round := range 2 { // a base, then an increment
		c.post(fmt.Sprint("message ", round))
		c.upload(fmt.Sprint("file ", round))
		before := c.objects("*/*")
		for failing := 1; ; failing++ {
			puts := 0
			c.store.intercept(func(operation, _ string) error {
				if operation == "put" {
					if puts++; puts >= failing {
						return problem.New(problem.Full, "file storage is full")
					}
				}
				return nil
			})
			r, err := c.tryBackup()
			if err == nil { // only the state was not written
				want(t, "has a warning", r.Warning != "", true)
				break
			}
			if wantError(t, err, "the test location: it is full"); t.Failed() {
				return
			}
			want(t, "objects after a failure", c.objects("*/*"), before)
		}
		c.store.intercept(nil)
		want(t, "messages", len(c.latest().texts), round+1)
		c.backup()
	}
}

func TestDeposedPrimaryIsNeverChosen(t *testing.T) {
	t.Parallel()
	old, promoted := newCell(t), newCell(t)
	promoted.place.Workspace, promoted.location, promoted.recipients = old.place.Workspace, old.location, old.recipients
	promoted.setRow(2, directory.StateOpen)
	last := old.backup()
	first := promoted.backup()
	old.skew.Store(int64(time.Hour))
	old.post("on the deposed primary")
	want(t, "the deposed primary continues its own chain", old.backup().Point.Chain, last.Point.Chain)
	for at, point := range map[time.Time]backup.Point{{}: first.Point, time.Now().Add(2 * time.Hour): first.Point, last.Point.Time: last.Point} {
		got, err := old.read(at)
		testutil.Must(t, err)
		want(t, "point", got.Point, point)
		want(t, "highest epoch", got.HighestEpoch, 2)
	}
	testutil.Must(t, os.RemoveAll(filepath.Join(old.dir, string(old.place.Workspace), first.Point.Chain)))
	want(t, "point while the new primary's base is unfinished", old.latest().Point, last.Point)
}

// listingCounter counts the channels whose heads a backup lists, and the users whose read state it reads.
type listingCounter struct {
	replica.Channels
	readstate.Store

	listed atomic.Int64
}

func (l *listingCounter) Changed(ctx context.Context, q channel.ChangedQuery) ([]channel.ShardChanges, error) {
	for _, shard := range q.Shards {
		l.listed.Add(int64(len(shard.List)))
	}
	return l.Channels.Changed(ctx, q)
}

func (l *listingCounter) MarksOf(ctx context.Context, us []readstate.User) ([]map[topology.ChannelID]readstate.Position, error) {
	l.listed.Add(int64(len(us)))
	return l.Store.MarksOf(ctx, us)
}

func (l *listingCounter) Records(ctx context.Context, qs []readstate.Query) ([][]readstate.Record, error) {
	l.listed.Add(int64(len(qs)))
	return l.Store.Records(ctx, qs)
}

func TestANewWriterReadsOnlyWhatChanged(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	counter := &listingCounter{Channels: c.source.Channels, Store: c.source.Marks}
	c.source.Channels, c.source.Marks = counter, counter
	makeChange := func(n int) {
		c.post(strconv.Itoa(n))
		c.markRead(topology.Seq(n))
		r := readstate.Record{User: readstate.User{Place: c.place, ID: "U1"}, Kind: readstate.KindPreference, Item: "n", Version: uint64(n), Value: strconv.Itoa(n)}
		testutil.Must(t, c.marks.PutRecords(t.Context(), []readstate.Record{r}))
	}
	wantChange := func(n int) {
		t.Helper()
		c.backup()
		got := c.latest()
		want(t, "the newest message, read position and record",
			[]any{got.texts[len(got.texts)-1], got.readSeq, got.records[len(got.records)-1]}, []any{strconv.Itoa(n), topology.Seq(n), strconv.Itoa(n)})
	}
	makeChange(1)
	wantChange(1)
	counter.listed.Store(0)
	c.backup()
	want(t, "channels and users read without changes", counter.listed.Load(), 0)
	makeChange(2)
	wantChange(2)

	makeChange(3)
	c.store.intercept(func(operation, _ string) error {
		if operation == "put" {
			return problem.New(problem.Denied, "injected failure")
		}
		return nil
	})
	_, err := c.tryBackup()
	wantError(t, err, "injected failure")
	c.store.intercept(nil)
	wantChange(3)

	makeChange(4)
	c.source.Readers = replica.NewReaders(c.DB.ReadState()) // as after a restart
	wantChange(4)
}
