// Package celltest builds a cell for tests from the embedded stores and real channel servers. A
// test adds the services that it exercises, so that a change to one feature does not rerun the
// tests of the others. Everything stops and closes when the test ends, in the reverse order of its
// creation. All but the HTTPS helpers work in a synctest bubble.
package celltest

import (
	"cmp"
	"crypto/rand"
	"log/slog"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"parley/cell/celltest/migrated"
	"parley/cell/chat/channel"
	"parley/cell/chat/roster"
	"parley/cell/directory"
	"parley/cell/driver/pebbledb"
	"parley/cell/feature/authorindex"
	"parley/cell/store/presence"
	"parley/cell/store/router"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// Config configures a Cell. Every field is optional.
type Config struct {
	ID    topology.CellID  // defaults to eu-1
	Now   func() time.Time // clock of the stores, the roster and the channel servers
	Log   *slog.Logger     // defaults to testutil.Logger
	Cache directory.CacheConfig
	// Bus is shared by all processes. By default, each has its own local router.
	Bus router.Bus
	// FakeDirectory replaces the SQLite directory. Rows, Cache and Roster are then nil.
	FakeDirectory channel.Directory
	// TrackSyncs allows AfterPowerLoss, and makes each sync slower.
	TrackSyncs bool
}

// Cell is a cell's stores and the in-memory state of one of its processes.
type Cell struct {
	tb     testing.TB
	cfg    Config
	pebble pebbledb.Config
	sqlite string               // the directory's file
	key    *directory.SecretKey // differs between cells

	Log  *slog.Logger
	DB   *pebbledb.DB // message log, history, event log and read state
	Rows *directory.Directory

	Cache    *directory.Cache
	Bus      router.Bus
	Servers  *channel.Cluster
	Roster   *roster.Roster // not running, so it does not retry outbox entries
	Presence *presence.Memory
}

// New returns a cell with empty stores and no channel server.
func New(tb testing.TB, cfg Config) *Cell {
	tb.Helper()
	cfg.ID = cmp.Or(cfg.ID, "eu-1")
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	c := &Cell{tb: tb, cfg: cfg, Log: cmp.Or(cfg.Log, testutil.Logger()), pebble: storeConfig(tb, cfg.Now)}
	if cfg.TrackSyncs {
		c.pebble.FS = vfs.NewCrashableMem()
	}
	if cfg.FakeDirectory == nil {
		key, err := directory.NewSecretKey(rand.Text())
		c.Must(err)
		c.sqlite, c.key = migrated.File(tb, tb.TempDir()), key
	}
	return c.open()
}

func (c *Cell) open() *Cell {
	c.tb.Helper()
	c.DB = openStore(c.tb, c.pebble)
	if c.sqlite != "" {
		rows, err := c.openDirectory()
		c.Must(err)
		testutil.CloseAtEnd(c.tb, rows)
		c.Must(rows.UseSecretKeys(c.tb.Context(), directory.SecretKeys{Cell: c.key, Process: c.key}))
		c.Rows = rows
	}
	return c.NewProcess()
}

// Snapshot returns a cell with a copy of the stores' files, as a disk snapshot has them. It must be
// called in a synctest bubble, which keeps the files from changing.
func (c *Cell) Snapshot() *Cell {
	c.tb.Helper()
	return c.copyStores(vfs.CrashCloneCfg{UnsyncedDataPercent: 100})
}

// AfterPowerLoss is like Snapshot, but the copy lacks Pebble's unsynced writes. SQLite syncs every commit.
func (c *Cell) AfterPowerLoss() *Cell {
	c.tb.Helper()
	return c.copyStores(vfs.CrashCloneCfg{})
}

func (c *Cell) copyStores(keep vfs.CrashCloneCfg) *Cell {
	c.tb.Helper()
	s := &Cell{tb: c.tb, cfg: c.cfg, key: c.key, Log: c.Log, pebble: storeConfig(c.tb, c.cfg.Now), sqlite: filepath.Join(c.tb.TempDir(), "copy", filepath.Base(c.sqlite))}
	synctest.Wait()
	if mem, ok := c.pebble.FS.(*vfs.MemFS); ok && c.cfg.TrackSyncs {
		keep.RNG = mathrand.New(mathrand.NewPCG(0, 0)) // it keeps all or nothing
		s.pebble.FS = mem.CrashClone(keep)
	} else {
		_, err := vfs.Clone(c.pebble.FS, s.pebble.FS, c.pebble.Dir, s.pebble.Dir)
		c.Must(err)
	}
	c.Must(os.CopyFS(filepath.Dir(s.sqlite), os.DirFS(filepath.Dir(c.sqlite))))
	return s.open()
}

// OpenStore opens an empty Pebble database. A test keeps it in memory, where a sync costs nothing,
// and a benchmark on disk.
func OpenStore(tb testing.TB, now func() time.Time) *pebbledb.DB {
	tb.Helper()
	return openStore(tb, storeConfig(tb, now))
}

func storeConfig(tb testing.TB, now func() time.Time) pebbledb.Config {
	tb.Helper()
	cfg := pebbledb.Config{Dir: "store", FS: vfs.NewMem(), Now: now}
	if _, benchmark := tb.(*testing.B); benchmark {
		cfg.Dir, cfg.FS = tb.TempDir(), nil
	}
	return cfg
}

func openStore(tb testing.TB, cfg pebbledb.Config) *pebbledb.DB {
	tb.Helper()
	db, err := pebbledb.Open(cfg)
	testutil.Must(tb, err)
	testutil.CloseAtEnd(tb, db)
	return db
}

// NewProcess returns a cell with the same stores and new in-memory state, like a second process or
// a restarted one.
func (c *Cell) NewProcess() *Cell {
	p := &Cell{
		tb: c.tb, cfg: c.cfg, pebble: c.pebble, sqlite: c.sqlite, key: c.key, Log: c.Log, DB: c.DB, Rows: c.Rows, Bus: c.cfg.Bus,
		Servers: channel.NewCluster(channel.ClusterConfig{Cell: c.cfg.ID, Logger: c.Log}), Presence: presence.NewMemory(time.Now),
	}
	if p.Bus == nil {
		p.Bus = router.NewLocal(router.LocalConfig{})
	}
	if p.Rows != nil {
		p.Cache = directory.NewCache(p.Rows, c.cfg.Cache)
		p.Roster = roster.New(roster.Config{}, p.Cache, p.Servers, p.Bus, c.cfg.Now, p.Log)
	}
	return p
}

// AuthorIndex returns an author index on the cell's stores.
func (c *Cell) AuthorIndex() *authorindex.Index {
	return &authorindex.Index{Directory: c.Cache, Channels: c.Servers, Messages: c.DB.Log(), Records: c.DB.ReadState()}
}

// Must fails the test if err is not nil.
func (c *Cell) Must(err error) {
	c.tb.Helper()
	testutil.Must(c.tb, err)
}

// AddWorkspace stores an open workspace at epoch 1, with the slug acme and the given users.
func (c *Cell) AddWorkspace(p topology.Place, users ...directory.User) {
	c.tb.Helper()
	ctx := c.tb.Context()
	c.Must(c.Cache.PutWorkspace(ctx, directory.Workspace{ID: p.Workspace, Epoch: 1, Generation: p.Generation, State: directory.StateOpen, Slug: "acme", Name: "Acme"}))
	if len(users) > 0 {
		_, err := c.Cache.PutUsers(ctx, p, users)
		c.Must(err)
	}
}

// Users returns users whose names equal their IDs.
func Users(ids ...topology.UserID) []directory.User {
	users := make([]directory.User, len(ids))
	for i, id := range ids {
		users[i] = directory.User{ID: id, Name: string(id)}
	}
	return users
}

// ServerOption modifies a channel server's configuration and dependencies.
type ServerOption = func(*channel.Config, *channel.Deps)

// NewServer adds a channel server with the default configuration to c.Servers, without running it.
func (c *Cell) NewServer(id topology.ServerID, options ...ServerOption) *channel.Server {
	c.tb.Helper()
	cfg := channel.Default()
	cfg.ID, cfg.Cell = id, c.cfg.ID
	deps := channel.Deps{
		Log: c.DB.Log(), History: c.DB.History(), Events: c.DB.Events(), Bus: c.Bus, Directory: c.cfg.FakeDirectory,
		Peers: c.Servers, Now: c.cfg.Now, Logger: c.Log,
	}
	if deps.Directory == nil {
		deps.Directory = roster.ForChannels(c.Cache)
	}
	for _, option := range options {
		option(&cfg, &deps)
	}
	s, err := channel.New(cfg, deps)
	c.Must(err)
	if deps.Peers != nil {
		deps.Peers.Add(s)
	}
	return s
}

// StartServer runs a channel server that checks shard ownership every 20 ms, until the test ends or
// calls stop.
func (c *Cell) StartServer(id topology.ServerID, options ...ServerOption) (s *channel.Server, stop func()) {
	c.tb.Helper()
	fast := func(cfg *channel.Config, _ *channel.Deps) { cfg.OwnershipEvery = 20 * time.Millisecond }
	s = c.NewServer(id, append([]ServerOption{fast}, options...)...)
	return s, testutil.Run(c.tb, s.Run)
}
