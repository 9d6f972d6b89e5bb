package roles

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/cell/driver/cassandra"
	"parley/cell/driver/elastic"
	"parley/cell/driver/kafka"
	"parley/cell/driver/localindex"
	"parley/cell/driver/localindex/upgrade"
	"parley/cell/driver/pebbledb"
	"parley/cell/driver/redisdb"
	"parley/cell/job/pace"
	"parley/cell/store/eventlog"
	"parley/cell/store/history"
	"parley/cell/store/msglog"
	"parley/cell/store/presence"
	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/cell/store/search"
	"parley/cell/store/storeowner"
	"parley/internal/server/repairs"
	"parley/internal/topology"
)

// The embedded stores in a cell's data directory.
const (
	pebbleSubdir  = "store"
	directoryFile = "directory.db"
	indexSubdir   = "index"
)

// stores holds a cell's storage interfaces, independent of their drivers.
type stores struct {
	embeddedIndex *localindex.DB // nil on Elasticsearch

	messages  msglog.Store
	history   history.Store
	events    eventlog.Log
	marks     readstate.Store
	bus       router.Bus
	presence  presence.Store
	directory *directory.Directory
	index     search.Index
	pebble    *pebbledb.DB // nil if no store uses it
	optional  optionalEngines

	engines        Engines               // the configuration, with the names filled in
	engineCluster  string                // the cluster ID with which the engines were opened; empty if it was unknown
	owned          map[string]ownedStore // the external databases, by name
	ownerConfirmed chan struct{}         // closed by confirmOwner; nil if the directory records its owner
	blobOwners     *blobOwners           // set by identifyStore

	failed  func() <-chan struct{} // closed when a store fails permanently; nil if none can
	failure func() error           // cause of the permanent failure
	closers []func() error
}

// storeOpener holds the state of openStores.
type storeOpener struct {
	*stores
	c        Cell
	identity directory.Identity // as it was before the directory was opened
	log      *slog.Logger
	metrics  *metricSet
	pacer    *pace.Pacer
	journal  readstate.Journal

	mu sync.Mutex // guards closers and owned while stores open concurrently
}

// openStores opens the configured drivers. If one fails, it closes those already open. It checks all
// databases first, so that a problem with one is reported before anything is created in another. An
// optionalEngine that is unavailable connects later.
func (c Cell) openStores(ctx context.Context, log *slog.Logger, metrics *metricSet, pacer *pace.Pacer) (_ *stores, err error) {
	c.Stores = c.Stores.withVia()
	r := startRetrier{deadline: time.Now().Add(c.Stores.StartTimeout), log: log}
	var id directory.Identity
	err = r.retry(ctx, func(ctx context.Context) (err error) {
		c = c.withCluster(ctx)
		id, err = c.readyIdentity(ctx, log)
		return err
	})
	if err != nil {
		return nil, err
	}
	c = c.withIdentity(id)
	o := storeOpener{stores: newStores(c, id), c: c, identity: id, log: log, metrics: metrics, pacer: pacer}
	defer func() {
		if err != nil {
			err = errors.Join(err, o.closeAll())
		}
	}()
	if err := errors.Join(o.newKafka(), o.newRedis(), o.newElasticsearch()); err != nil {
		return nil, restartable(err)
	}
	checkDeadline, allowSetup := time.Now().Add(optionalCheckWait), make(chan struct{})
	o.onClose(o.optional.connect(ctx, allowSetup, log))
	if err := o.optional.awaitChecks(ctx, checkDeadline); err != nil {
		return nil, err
	}
	close(allowSetup)
	if err := o.openRequired(ctx, r); err != nil {
		return nil, err
	}
	if err := o.optional.awaitSetup(ctx); err != nil {
		return nil, err
	}
	o.optional.logMissing(log)
	return o.stores, nil
}

// newStores returns stores that are not open yet. c is the result of withIdentity.
func newStores(c Cell, id directory.Identity) *stores {
	s := &stores{engines: c.Stores, engineCluster: c.cluster, owned: map[string]ownedStore{}}
	if c.claimFor(id).Stage == storeowner.Unverified {
		s.ownerConfirmed = make(chan struct{})
	}
	return s
}

// openRequired opens the stores without which a process cannot start.
func (o *storeOpener) openRequired(ctx context.Context, r startRetrier) error {
	err := o.openEmbedded()
	if err != nil {
		return err
	}
	opened := make(chan error, 1)
	go func() { opened <- r.retry(ctx, o.openCassandra) }()
	if o.c.Stores.postgres() {
		if err = r.retry(ctx, o.openDirectory); err == nil {
			err = r.retry(ctx, o.claimDirectory)
		}
	} else if err = o.openDirectory(ctx); err == nil {
		err = o.claimDirectory(ctx)
	}
	if err := errors.Join(err, <-opened); err != nil {
		return err
	}
	return o.openEmbeddedIndex()
}

func (o *storeOpener) onClose(f func() error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closers = append(o.closers, f)
}

func (o *storeOpener) addOwned(name string, s ownedStore) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.owned[name] = s
}

// damageIn returns the function with which a store reports damage, or nil outside a running cell.
func (c Cell) damageIn(store string) func(what string) {
	if c.damaged == nil {
		return nil
	}
	return c.damaged(store)
}

// openEmbedded opens Pebble for the stores that have no external database.
func (o *storeOpener) openEmbedded() error {
	if e := o.c.Stores; e.cassandra() && e.kafka() && e.redis() {
		return nil
	}
	sizes := o.c.cacheSizes()
	db, err := pebbledb.Open(pebbledb.Config{
		Dir: filepath.Join(o.c.Dir, pebbleSubdir), Log: o.log, OnDamage: o.c.damageIn(pebbleSubdir),
		BlockCacheBytes: sizes.blockBytes, PositionCacheBytes: sizes.positionBytes, OnRead: o.c.Hooks.OnPebbleRead,
	})
	if err != nil {
		return err
	}
	o.onClose(db.Close)
	o.messages, o.history, o.events = db.Log(), db.History(), cmp.Or[eventlog.Log](o.events, db.Events())
	o.pebble, o.failed, o.failure = db, db.Failed, db.Err
	if !o.c.Stores.redis() {
		o.bus, o.presence, o.marks = router.NewLocal(router.LocalConfig{}), presence.NewMemory(time.Now), db.ReadState()
	}
	return nil
}

func (o *storeOpener) newKafka() error {
	if !o.c.Stores.kafka() {
		return nil
	}
	db, err := kafka.New(o.c.Stores.Kafka, o.log, o.metrics.newRegistry("kafka"))
	if err != nil {
		return withSection("stores.kafka", err)
	}
	o.onClose(func() error { db.Close(); return nil })
	o.addOwned("kafka", db)
	o.events, o.journal = db.Events(), db.Journal()
	o.optional = append(o.optional, newOptionalEngine("kafka", db, nil))
	return nil
}

func (o *storeOpener) openCassandra(ctx context.Context) error {
	if !o.c.Stores.cassandra() {
		return nil
	}
	db, err := cassandra.OpenVerified(ctx, o.c.Stores.Cassandra, o.c.ID, o.log, o.metrics.newRegistry("cassandra"))
	if err != nil {
		return reopenIfClusterUnknown(withSection("stores.cassandra", err))
	}
	o.onClose(db.Close)
	o.addOwned("cassandra", db)
	o.messages, o.history = db.Log(), db.History()
	return nil
}

func (o *storeOpener) newRedis() error {
	if !o.c.Stores.redis() {
		return nil
	}
	db, err := redisdb.New(o.c.Stores.Redis, redisdb.Deps{Name: o.c.name(), Journal: o.journal, Log: o.log, Metrics: o.metrics.newRegistry("redis")})
	if err != nil {
		return withSection("stores.redis", err)
	}
	o.onClose(db.Close)
	o.addOwned("redis", db)
	o.bus, o.presence, o.marks = db.Bus(), db.Presence(), db.ReadState()
	o.optional = append(o.optional, newOptionalEngine("redis", db, o.optional.find("kafka"))) // an empty Redis reads the journal
	return nil
}

func (o *storeOpener) openDirectory(ctx context.Context) (err error) {
	if o.c.Stores.postgres() {
		o.directory, err = directory.OpenPostgres(ctx, o.c.Stores.Postgres, time.Now, o.log)
		err = withSection("stores.postgres", err)
		o.addOwned("postgres", postgresStore{o.c, o.directory})
	} else {
		cfg := directory.SQLiteConfig{
			File: filepath.Join(o.c.Dir, directoryFile), CacheBytes: o.c.cacheSizes().sqliteBytes, ListCacheBytes: o.c.cacheSizes().listBytes, OnDamage: o.c.damageIn(directoryFile),
		}
		o.directory, err = directory.OpenSQLite(ctx, cfg, time.Now, o.log)
	}
	if err == nil {
		o.onClose(o.directory.Close)
	}
	return err
}

func (o *storeOpener) newElasticsearch() error {
	if !o.c.Stores.elasticsearch() {
		return nil
	}
	db, err := elastic.New(o.c.Stores.Elasticsearch, o.log)
	if err != nil {
		return withSection("stores.elasticsearch", err)
	}
	o.onClose(db.Close)
	o.addOwned("elasticsearch", db)
	o.index, o.optional = db, append(o.optional, newOptionalEngine("elasticsearch", db, nil))
	return nil
}

func (o *storeOpener) openEmbeddedIndex() error {
	if o.c.Stores.elasticsearch() {
		return nil
	}
	turn := func(ctx context.Context) (func(), error) { return o.pacer.Acquire(ctx, pace.Old) }
	db, err := localindex.Open(localindex.Config{
		Dir: filepath.Join(o.c.Dir, indexSubdir), Turn: turn, Log: o.log, OnRead: o.c.Hooks.OnIndexRead,
		OnDamage: func(p topology.Place) {
			repairs.Record(o.c.Dir, "the search index of workspace "+string(p.Workspace)+" was damaged, and is rebuilt", o.log)
		},
	})
	if err != nil {
		return err
	}
	o.onClose(db.Close)
	o.index, o.embeddedIndex = db, db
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
