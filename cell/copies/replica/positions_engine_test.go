//go:build engines

package replica_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"parley/cell/celltest"
	"parley/cell/copies/replica"
	"parley/cell/driver/kafka"
	"parley/cell/driver/redisdb"
	"parley/cell/store/readstate"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

func engineAddr(tb testing.TB, variable string) string {
	tb.Helper()
	addr, _, _ := strings.Cut(os.Getenv(variable), ",")
	if addr == "" {
		tb.Fatalf("%s is not set; `make test-engines` sets it", variable)
	}
	return addr
}

func newPrefix() string { return "test-" + strings.ToLower(rand.Text()) }

// discardJournal counts appends and stores nothing.
type discardJournal struct{ appends atomic.Int64 }

func (j *discardJournal) Append(context.Context, []readstate.Entry) error {
	j.appends.Add(1)
	return nil
}

func (*discardJournal) Forget(context.Context, [][]byte) error { return nil }

func (*discardJournal) Replay(context.Context, func([]readstate.Entry) error) error { return nil }

func openKafkaJournal(tb testing.TB) readstate.Journal {
	tb.Helper()
	cfg := kafka.Default()
	cfg.Brokers, cfg.Prefix, cfg.Replication = []string{engineAddr(tb, "PARLEY_TEST_KAFKA")}, newPrefix(), 1
	db, err := kafka.Open(tb.Context(), cfg, nil, nil)
	testutil.Must(tb, err)
	tb.Cleanup(func() {
		db.Close()
		admin, err := kadm.NewOptClient(kgo.SeedBrokers(cfg.Brokers...))
		testutil.Must(tb, err)
		defer admin.Close()
		_, err = admin.DeleteTopics(context.WithoutCancel(tb.Context()), cfg.Prefix+".changes", cfg.Prefix+".readstate")
		testutil.Must(tb, err)
	})
	return db.Journal()
}

// openRedis returns an empty read state store.
func openRedis(tb testing.TB, addr string, j readstate.Journal) readstate.Store {
	tb.Helper()
	cfg := redisdb.Config{Addrs: []string{addr}, Mode: "single", KeyPrefix: newPrefix()}
	db, err := redisdb.Open(tb.Context(), cfg, redisdb.Deps{Name: "p1", Journal: j})
	testutil.Must(tb, err)
	tb.Cleanup(func() {
		testutil.Must(tb, db.Close())
		ctx, c := context.WithoutCancel(tb.Context()), redis.NewClient(&redis.Options{Addr: addr})
		defer func() { _ = c.Close() }()
		for keys := range slices.Chunk(c.Keys(ctx, "{"+cfg.KeyPrefix+":*").Val(), 1000) {
			testutil.Must(tb, c.Unlink(ctx, keys...).Err())
		}
	})
	testutil.Eventually(tb, "read state is available", func() bool {
		_, err := db.ReadState().Marks(tb.Context(), readstate.User{Place: here, ID: "ann"})
		return err == nil
	})
	return db.ReadState()
}

// keyCounter is a proxy for Redis. It counts how often commands name a user's or a channel's read state.
type keyCounter struct {
	addr string
	keys atomic.Int64
}

func newKeyCounter(t *testing.T) *keyCounter {
	t.Helper()
	upstream := engineAddr(t, "PARLEY_TEST_REDIS")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	p := &keyCounter{addr: l.Addr().String()}
	var work sync.WaitGroup
	pipe := func(to net.Conn, from io.Reader) {
		_, _ = io.Copy(to, from) // ends when either side disconnects
		_ = to.Close()
	}
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := net.Dial("tcp", upstream)
			if err != nil {
				_ = client.Close()
				continue
			}
			work.Go(func() { pipe(server, io.TeeReader(client, p)) })
			work.Go(func() { pipe(client, server) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		work.Wait()
	})
	return p
}

func (p *keyCounter) Write(b []byte) (int, error) {
	for _, kind := range []string{"}m:", "}u:", "}c:"} {
		p.keys.Add(int64(bytes.Count(b, []byte(kind))))
	}
	return len(b), nil
}

// useRedis replaces the cell's read state store.
func (c *cell) useRedis(addr string, j readstate.Journal) readstate.Store {
	s := openRedis(c.t, addr, j)
	c.source.Marks, c.source.Readers, c.source.Feeds = s, nil, s.(readstate.Feeds)
	target := c.orders.Target()
	target.Marks = s
	c.orders = replica.NewOrders(target, c.Bus)
	testutil.Run(c.t, c.orders.Run)
	return s
}

// A continuous backup reads the same workspace throughout, and must neither scan nor make the move scan.
func TestRedis_CutoverRequestsDoNotGrowWithTheWorkspace(t *testing.T) {
	const late = 5 // positions that change during cutover
	cutover := func(users, channels int) (keys, appends, statements int64) {
		proxy, journal := newKeyCounter(t), &discardJournal{}
		from, to, copyTo := pair(t)
		source, target := from.useRedis(proxy.addr, &discardJournal{}), to.useRedis(proxy.addr, journal)
		for i := 5; i < channels; i++ {
			from.create(i)
		}
		ids := addUsers(t, from.Cell, users)
		markRead(t, source, ids, channels, 1)
		var marksToken, recordsToken string
		backUp := func() (positions int) {
			var err error
			client := from.source.BackupClient("W1")
			marksToken, err = client.Marks(t.Context(), marksToken, func(us []cellapi.CopyUser) error {
				for _, u := range us {
					positions += len(u.Marks)
				}
				return nil
			})
			from.Must(err)
			recordsToken, err = client.Records(t.Context(), recordsToken, func([]cellapi.CopyRecord) error { return nil })
			from.Must(err)
			return positions
		}
		backUp()
		from.order("lend", 7)
		copyTo(cellapi.CopyOnce)

		proxy.keys.Store(0)
		journal.appends.Store(0)
		from.order("closing", 7)
		passes := copyTo(cellapi.CopyClosed).Passes
		countStatements := func() int64 {
			a, _ := from.Rows.SQLiteStats()
			b, _ := to.Rows.SQLiteStats()
			return int64(a + b)
		}
		statements = -countStatements()
		markRead(t, source, ids[:1], late, 2)
		if n := backUp(); n != late {
			t.Errorf("the backup read %d positions, want %d", n, late)
		}
		from.order("fence", 7)
		copyTo(cellapi.CopyWhole)
		keys, appends, statements = proxy.keys.Load(), journal.appends.Load(), statements+countStatements()
		passes = copyTo(cellapi.CopyWhole).Passes - passes
		to.order("open", 7, func(o *cellapi.MoveOrder) { o.Epoch = 2 })
		wantRead(t, target, there, ids[:1], late, 2)
		wantRead(t, target, there, ids[1:], channels, 1)
		t.Logf("%d users in %d channels: %d Redis keys, %d journal appends, %d SQL statements in %d passes", users, channels, keys, appends, statements, passes)
		return keys, appends, statements / int64(passes)
	}
	smallKeys, smallAppends, smallStatements := cutover(5, 5)
	keys, appends, statements := cutover(300, 100)
	// The margins allow for passes that split the late positions, and are below one request per channel.
	if keys > smallKeys+2*late || appends > smallAppends+late || statements > smallStatements+60 {
		t.Error("the larger workspace needs more requests during cutover")
	}
}

func TestRedis_BackupScansAgainAfterAnInterval(t *testing.T) {
	from, _, _ := pair(t)
	markRead(t, from.useRedis(engineAddr(t, "PARLEY_TEST_REDIS"), &discardJournal{}), []topology.UserID{"bob"}, 1, 1)
	token := ""
	expect := func(when string, want bool) {
		t.Helper()
		var err error
		scanned := false
		token, err = from.source.BackupClient("W1").Marks(t.Context(), token, func(us []cellapi.CopyUser) error {
			scanned = len(us) > 0
			return nil
		})
		if err != nil || scanned != want {
			t.Errorf("%s: scanned = %t (%v), want %t", when, scanned, err, want)
		}
	}
	expect("at first", true)
	expect("with a token", false)
	_, token, _ = strings.Cut(token, ".")
	token = "1." + token
	expect("long after the last scan", true)
}

func TestRedis_RemoteBackupReadsOnlyChangedPositions(t *testing.T) {
	from, _, _ := pair(t)
	checkRemoteBackup(t, from, from.useRedis(engineAddr(t, "PARLEY_TEST_REDIS"), &discardJournal{}))
}

// BenchmarkCopyPositions reads 100,000 read positions from Redis through a Source, and writes them to
// Redis and Kafka. The baseline only writes them, in one call.
func BenchmarkCopyPositions(b *testing.B) {
	const users, channels = 2000, 50
	c := celltest.New(b, celltest.Config{})
	c.AddWorkspace(here)
	ids, store := addUsers(b, c, users), openRedis(b, engineAddr(b, "PARLEY_TEST_REDIS"), openKafkaJournal(b))
	seq, place := topology.Seq(1), there
	markRead(b, store, ids, channels, seq)
	report := func(b *testing.B) {
		b.Helper()
		b.ReportMetric(float64(b.N*users*channels)/b.Elapsed().Seconds(), "positions/s")
	}
	b.Run("baseline", func(b *testing.B) {
		for b.Loop() {
			seq++
			markRead(b, store, ids, channels, seq)
		}
		report(b)
	})
	b.Run("copy", func(b *testing.B) {
		source := &replica.Source{Directory: c.Cache, Marks: store}
		for b.Loop() {
			place.Generation++
			w := replica.NewWriter(replica.Target{Marks: store}, place)
			_, err := source.BackupClient("W1").Marks(b.Context(), "", func(us []cellapi.CopyUser) error { return w.PutMarks(b.Context(), us) })
			testutil.Must(b, err)
		}
		report(b)
		wantRead(b, store, place, ids, channels, seq)
	})
}
