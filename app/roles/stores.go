package roles

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"parley/cell/cassandra"
	"parley/cell/directory"
	"parley/cell/eventlog"
	"parley/cell/history"
	"parley/cell/kafka"
	"parley/cell/msglog"
	"parley/cell/pace"
	"parley/cell/pebbledb"
	"parley/cell/presence"
	"parley/cell/readstate"
	"parley/cell/redisdb"
	"parley/cell/router"
	"parley/cell/search"
	"parley/cell/search/elastic"
	"parley/cell/search/embedded"
	"parley/cell/search/upgrade"
)

// The embedded stores in a cell's data directory.
const (
	pebbleSubdir  = "store"
	directoryFile = "directory.db"
	indexSubdir   = "index"
)

// stores holds a cell's storage interfaces, independent of their drivers.
type stores struct {
	messages  msglog.Store
	history   history.Store
	events    eventlog.Log
	marks     readstate.Store
	bus       router.Bus
	presence  presence.Store
	directory *directory.Directory
	index     search.Index
	pebble    *pebbledb.DB // nil if no store uses it

	failed  func() <-chan struct{} // closed when a store fails permanently; nil if none can
	failure func() error           // cause of the permanent failure
	closers []func() error
}

// storeOpener holds the state of openStores.
type storeOpener struct {
	*stores
	c       Cell
	log     *slog.Logger
	metrics *metricSet
	pacer   *pace.Pacer
	journal readstate.Journal
}

// openStores opens the configured drivers. If one fails, it closes those already open.
func (c Cell) openStores(ctx context.Context, log *slog.Logger, metrics *metricSet, pacer *pace.Pacer) (_ *stores, err error) {
	c.Stores = c.Stores.withVia()
	o := storeOpener{stores: &stores{}, c: c, log: log, metrics: metrics, pacer: pacer}
	defer func() {
		if err != nil {
			err = errors.Join(err, o.closeAll())
		}
	}()
	ready := func(ctx context.Context) error { return c.readyEngines(ctx, log) }
	r := startRetrier{deadline: time.Now().Add(c.Stores.StartTimeout), log: log}
	for _, step := range []struct {
		run      func(context.Context) error
		external bool
	}{
		{ready, true},
		{o.openEmbedded, false},
		{o.openKafka, true},
		{o.openCassandra, true},
		{o.openRedis, true},
		{o.openDirectory, c.Stores.postgres()},
		{o.openIndex, c.Stores.elasticsearch()},
	} {
		if step.external {
			err = r.retry(ctx, step.run)
		} else {
			err = step.run(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return o.stores, nil
}

// damageIn returns the function with which a store reports damage, or nil outside a running cell.
func (c Cell) damageIn(store string) func(what string) {
	if c.damaged == nil {
		return nil
	}
	return c.damaged(store)
}

// openEmbedded opens Pebble for the stores that have no external database.
func (o *storeOpener) openEmbedded(context.Context) error {
	if e := o.c.Stores; e.cassandra() && e.kafka() && e.redis() {
		return nil
	}
	sizes := o.c.cacheSizes()
	db, err := pebbledb.Open(pebbledb.Config{
		Dir: filepath.Join(o.c.Dir, pebbleSubdir), Log: o.log, OnDamage: o.c.damageIn(pebbleSubdir),
		BlockCacheBytes: sizes.blockBytes, PositionCacheBytes: sizes.positionBytes,
	})
	if err != nil {
		return err
	}
	o.closers = append(o.closers, db.Close)
	o.messages, o.history, o.events, o.marks = db.Log(), db.History(), db.Events(), db.ReadState()
	o.pebble, o.failed, o.failure = db, db.Failed, db.Err
	o.bus, o.presence = router.NewLocal(router.LocalConfig{}), presence.NewMemory(time.Now)
	return nil
}

func (o *storeOpener) openKafka(ctx context.Context) error {
	if !o.c.Stores.kafka() {
		return nil
	}
	db, err := kafka.Open(ctx, o.c.Stores.Kafka, o.log, o.metrics.newRegistry("kafka"))
	if err != nil {
		return withSection("stores.kafka", err)
	}
	o.closers = append(o.closers, func() error { db.Close(); return nil })
	o.events, o.journal = db.Events(), db.Journal()
	return nil
}

func (o *storeOpener) openCassandra(ctx context.Context) error {
	if !o.c.Stores.cassandra() {
		return nil
	}
	db, err := cassandra.Open(ctx, o.c.Stores.Cassandra, o.c.ID, o.log, o.metrics.newRegistry("cassandra"))
	if err != nil {
		return withSection("stores.cassandra", err)
	}
	o.closers = append(o.closers, db.Close)
	o.messages, o.history = db.Log(), db.History()
	return nil
}

func (o *storeOpener) openRedis(ctx context.Context) error {
	if !o.c.Stores.redis() {
		return nil
	}
	db, err := redisdb.Open(ctx, o.c.Stores.Redis, redisdb.Deps{Name: o.c.name(), Journal: o.journal, Log: o.log, Metrics: o.metrics.newRegistry("redis")})
	if err != nil {
		return withSection("stores.redis", err)
	}
	o.closers = append(o.closers, db.Close)
	o.bus, o.presence, o.marks = db.Bus(), db.Presence(), db.ReadState()
	return nil
}

func (o *storeOpener) openDirectory(ctx context.Context) (err error) {
	if o.c.Stores.postgres() {
		o.directory, err = directory.OpenPostgres(ctx, o.c.Stores.Postgres, time.Now, o.log)
		err = withSection("stores.postgres", err)
	} else {
		cfg := directory.SQLiteConfig{
			File: filepath.Join(o.c.Dir, directoryFile), CacheBytes: o.c.cacheSizes().sqliteBytes, ListCacheBytes: o.c.cacheSizes().listBytes, OnDamage: o.c.damageIn(directoryFile),
		}
		o.directory, err = directory.OpenSQLite(ctx, cfg, time.Now, o.log)
	}
	if err == nil {
		o.closers = append(o.closers, o.directory.Close)
	}
	return err
}

func (o *storeOpener) openIndex(ctx context.Context) error {
	if o.c.Stores.elasticsearch() {
		db, err := elastic.Open(ctx, o.c.Stores.Elasticsearch, o.log)
		if err != nil {
			return withSection("stores.elasticsearch", err)
		}
		o.index, o.closers = db, append(o.closers, db.Close)
		return nil
	}
	turn := func(ctx context.Context) (func(), error) { return o.pacer.Acquire(ctx, pace.Old) }
	db, err := embedded.Open(embedded.Config{Dir: filepath.Join(o.c.Dir, indexSubdir), Turn: turn, Log: o.log})
	if err != nil {
		return err
	}
	o.index, o.closers = db, append(o.closers, db.Close)
	old, err := upgrade.OpenLegacy(filepath.Join(o.c.Dir, "search")) // index location in older versions
	if err == nil && !old.Empty() {
		o.index = upgrade.New(db, old)
	}
	return err
}

// closeAll closes the open stores in reverse order.
func (s *stores) closeAll() (err error) {
	for _, c := range slices.Backward(s.closers) {
		err = errors.Join(err, c())
	}
	s.closers = nil
	return err
}

// watchStores returns an error when a store fails permanently. This shuts the cell down, so that a
// restart can recover from the state on disk.
func (s *stores) watchStores(ctx context.Context, ready func()) error {
	ready()
	var failed <-chan struct{}
	if s.failed != nil {
		failed = s.failed()
	}
	select {
	case <-failed:
		return s.failure()
	case <-ctx.Done():
		return nil
	}
}
