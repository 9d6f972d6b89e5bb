package roles

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/api"
	"parley/cell/chat/channel"
	"parley/cell/chat/gateway"
	"parley/cell/chat/roster"
	"parley/cell/chat/unread"
	"parley/cell/copies/backup"
	"parley/cell/copies/recovery"
	"parley/cell/copies/replica"
	"parley/cell/copies/standby"
	"parley/cell/directory"
	"parley/cell/feature/apps"
	"parley/cell/feature/export"
	"parley/cell/feature/files"
	"parley/cell/feature/inbox"
	"parley/cell/feature/notify"
	"parley/cell/feature/streams"
	"parley/cell/job/background"
	"parley/cell/job/pace"
	"parley/cell/store/msglog"
	"parley/cell/store/readstate"
	"parley/cell/store/storeowner"
	"parley/internal/admission"
	"parley/internal/auth/pki"
	"parley/internal/checkpoint"
	"parley/internal/failpoint"
	"parley/internal/server/admin"
	"parley/internal/server/lifecycle"
	"parley/internal/server/observe"
	"parley/internal/server/tracing"
	"parley/internal/topology"
	"parley/internal/transport/h3"
	"parley/internal/transport/link"
	"parley/internal/transport/outbound"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// Cell configures one process of a cell and selects the components it runs. With embedded stores, a
// single process runs all of the cell's gateways and channel servers.
type Cell struct {
	Process            `yaml:",inline"`
	ID                 topology.CellID     `yaml:"id" doc:"name of the cell (required)"`
	Region             topology.RegionID   `yaml:"region" doc:"region of the cell (required)"`
	Etcd               []string            `yaml:"etcd" doc:"addresses (host:port) of the region's etcd members (required)"`
	AcceptCluster      string              `yaml:"accept_cluster_id" doc:"ID of a Parley cluster to switch to, which also takes over the cell's engines; by default the cell follows only the first cluster that it saw"`
	ProcessID          string              `yaml:"process_id" doc:"name of this process, unique within the cell; defaults to the cell name"`
	Servers            []topology.ServerID `yaml:"servers" doc:"names of up to 64 channel servers to run in this process; required if any store is embedded"`
	Gateways           []Gateway           `yaml:"gateways" doc:"up to 64 gateways to run in this process; required if any store is embedded"`
	Workers            []string            `yaml:"workers" doc:"background workers to run in this process (mentions, search, notifications); [] in the file disables all"`
	ServerAddr         string              `yaml:"server_addr" doc:"TCP host:port at which other processes of the cell reach this process's channel servers; not allowed if any store is embedded"`
	ServerListen       string              `yaml:"server_listen" doc:"listen address (host:port) of the channel servers, if different from server_addr"`
	Peers              []string            `yaml:"peers" doc:"up to 256 server_addr values of the cell's other processes, for startup while etcd is unavailable; not allowed if any store is embedded"`
	WorkspacePostsPerS int                 `yaml:"workspace_posts_per_s" doc:"rate limit per workspace in posts per second, 0 (unlimited) to 100000, with bursts of twice the rate; a high limit lets one workspace starve the others"`

	SessionsMax int `yaml:"sessions_max" doc:"maximum concurrent sessions per gateway, 1 to 1000000; 0 selects the default"`

	CacheBytes int64 `yaml:"cache_bytes" doc:"memory for caches in bytes, 32 MiB to 1 TiB; 0 selects an eighth of the memory of the machine or cgroup, up to 256 MiB"`

	Stores Engines `yaml:"stores" doc:"external databases. A store without one is embedded in the process and keeps its files in dir. A cell can run as several processes only if all five databases are configured"`

	Secrets       Secrets       `yaml:"secrets" doc:"encryption of TOTP secrets, OIDC client secrets, LDAP bind passwords, signing secrets of apps and queued email in the directory"`
	Files         Files         `yaml:"files" doc:"storage and limits of uploaded files"`
	Backup        Backup        `yaml:"backup" doc:"continuous backup of the workspaces that this cell serves"`
	Notifications Notifications `yaml:"notifications" doc:"push and email notifications"`
	SSO           SSO           `yaml:"sso" doc:"single sign-on with OpenID Connect providers, and LDAP"`

	Outbound     outbound.Config `yaml:",inline"`
	LinkPreviews LinkPreviews    `yaml:",inline"`

	// Recorded, if set, returns the checkpoint that the control plane has recorded for this cell. The cell verifies it
	// before it serves.
	Recorded func() cellapi.Checkpoint `yaml:"-"`
	// MayDeclareRollback and Sole set MayDeclare and Sole in checkpoint.Config.
	MayDeclareRollback func(context.Context) bool `yaml:"-"`
	Sole               func() bool                `yaml:"-"`
	// Joined means that the process belongs to a machine, whose cluster shares the backup destination.
	Joined bool `yaml:"-"`
	// OnStart, if set, receives the component that knows whether the cell can write.
	OnStart func(*standby.Manager) `yaml:"-"`
	// OnEvacuation, if set, is told repeatedly whether the process is evacuated.
	OnEvacuation func(evacuated bool) `yaml:"-"`
	Hooks        Hooks                `yaml:"-"`

	cluster string                               // result of readCluster; a running process uses clusterID
	damaged func(store string) func(what string) // see cell.onDamage
	// shared lets tests open stores that several processes share. It is nil in production.
	shared func(ctx context.Context, log *slog.Logger) (*stores, error)
}

// Gateway configures the UDP addresses of one gateway.
type Gateway struct {
	ID         topology.GatewayID `yaml:"id" doc:"name of the gateway, distinct from the other gateways and channel servers (required)"`
	LinkAddr   string             `yaml:"link_addr" doc:"UDP host:port advertised to edges for QUIC links (required)"`
	APIAddr    string             `yaml:"api_addr" doc:"UDP host:port advertised to edges and the control plane for HTTP/3 (required)"`
	LinkListen string             `yaml:"link_listen" doc:"listen address (host:port) for QUIC links, if different from link_addr"`
	APIListen  string             `yaml:"api_listen" doc:"listen address (host:port) for HTTP/3, if different from api_addr"`
}

// DefaultCell returns the default configuration. The caller must set names and addresses.
func DefaultCell() Cell {
	return Cell{
		DrainMax: defaultDrainTimeout, Workers: workers(), WorkspacePostsPerS: defaultPostRate, SessionsMax: 100_000,
		Stores: defaultEngines(), Files: defaultFiles(), Backup: defaultBackup(), Notifications: defaultNotifications(),
	}
}

// defaultPostRate is about 30 times the peak post rate of a workspace with 100,000 users.
const (
	defaultPostRate = 10_000
	maxPostRate     = 100_000
)

// maxComponents limits both the number of gateways and the number of channel servers in a process.
const maxComponents = 64

// Validate returns all configuration errors, joined.
func (c Cell) Validate() error {
	var f validator
	c.validate(&f)
	f.check(c.ID != "", "id", "is required")
	f.check(c.Region != "", "region", "is required")
	f.check(len(c.Etcd) > 0, "etcd", "must list at least one etcd endpoint")
	c.validateComponents(&f)
	c.Stores.validate(&f)
	c.Stores.validateEncryption(&f)
	f.check(c.Secrets.KeyFile != "" || !c.Stores.postgres(), "secrets.key_file", "is required with stores.postgres, to encrypt the "+
		"secrets there; create a key with `openssl rand -base64 32`, and give it to all processes of the cell")
	c.validateFiles(&f)
	c.validateBackup(&f)
	f.list = append(f.list, c.Outbound.Validate(), c.LinkPreviews.validate())
	c.Notifications.validate(&f)
	f.check(c.WorkspacePostsPerS >= 0 && c.WorkspacePostsPerS <= maxPostRate, "workspace_posts_per_s", "must be between 0 and %d", maxPostRate)
	f.check(c.SessionsMax >= 0 && c.SessionsMax <= 1_000_000, "sessions_max", "must be between 1 and 1000000, or 0 for the default")
	f.check(c.CacheBytes == 0 || c.CacheBytes >= minCacheBytes && c.CacheBytes <= maxCacheBytes, "cache_bytes", "must be between %d (32 MiB) and %d, or 0 for the default", minCacheBytes, int64(maxCacheBytes))
	names := map[string]bool{}
	checkUnique := func(field, name string) {
		f.check(name != "" && !names[name], field, "name %q is empty or duplicated", name)
		names[name] = true
	}
	for _, s := range c.Servers {
		checkUnique("servers", string(s))
	}
	for _, g := range c.Gateways {
		checkUnique("gateways.id", string(g.ID))
		f.addr("gateways.link_addr", g.LinkAddr)
		f.addr("gateways.api_addr", g.APIAddr)
	}
	return f.err()
}

// cell holds the components of a cell process.
type cell struct {
	Cell
	log      *slog.Logger
	run      topology.Incarnation
	identity *pki.Bundle
	resetKey *link.ResetKey
	registry *regions.Registry
	metrics  *metricSet
	tracer   *tracing.Tracer
	pacer    *pace.Pacer
	jobs     *background.Registry
	activity *backup.Activity // nil without continuous backup

	directoryOwner atomic.Pointer[storeowner.Record] // nil until followOwner has recorded or read it
	refusal        atomic.Pointer[storeFault]        // see refuseStores

	storeID   regions.StoreID
	lastFound regions.StoreID // latest result of readStoreID; used only by the store check
	unpaired  bool            // the directory has channels whose messages are not in this message log

	damage    damageReport
	evacuated observe.Evacuated
	probeLog  func(context.Context) error // writes to the message log; nil without gateways

	failedEngines sync.Map // error message of each database that failed its last health check, by name
	monitors      lossMonitors

	previousRun topology.Incarnation
	checkpoints *checkpoint.Writer // nil while a rollback is pending
	rollback    checkpoint.Rollback

	admission    *admission.Controller // nil without gateways
	usageMetrics *usageMetrics         // nil without gateways
	cores        int                   // GOMAXPROCS at startup, because processorBoost raises it while the process is saturated

	*stores
	cached      *directory.Cache
	servers     *channel.Cluster
	unread      *unread.Counter
	inbox       *inbox.Service
	roster      *roster.Roster
	files       *files.Service
	notify      *notify.Service
	mailer      notify.Mailer    // sends all of the process's email; nil if email is disabled
	readers     *replica.Readers // nil if other processes also write read state
	sender      *standby.Sender
	probeWrites *observe.Store
	forwarder   *standby.Forwarder // nil until a component writes read state
	searches    searchCounter
	sizes       sizes
	handler     http.Handler
	tap         tap
	parts       []lifecycle.Part
	switches    []*lifecycle.Switch

	mu           sync.Mutex
	gateways     map[topology.GatewayID]*gateway.Gateway // current instance of each gateway
	localServers map[topology.ServerID]*channel.Server   // current instance of each channel server
}

// RunCell runs a cell until ctx is done.
func RunCell(ctx context.Context, ready func(), c Cell, log *slog.Logger) error {
	ready = sync.OnceFunc(ready)
	for {
		err := runCell(ctx, ready, c, log)
		if !errors.Is(err, errReopenStores) && !errors.Is(err, checkpoint.ErrReopen) {
			return err
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // stopped, so there is nothing to reopen
		}
	}
}

// runCell opens the cell's stores and serves from them. It returns errReopenStores or
// checkpoint.ErrReopen if it must be called again.
func runCell(ctx context.Context, ready func(), c Cell, log *slog.Logger) (err error) {
	if c, err = c.withOutboundProxy(log); err != nil {
		return err
	}
	w := &cell{
		Cell: c, log: log.With("cell", string(c.ID)), metrics: newMetricSet(), pacer: processLoad().pacer,
		gateways: map[topology.GatewayID]*gateway.Gateway{}, localServers: map[topology.ServerID]*channel.Server{},
	}
	if err := c.Validate(); err != nil {
		return err
	}
	release, err := lockPrivateDir(c.Dir, c.dirOwner(), log)
	if err != nil {
		return err
	}
	defer release()
	if err := checkFree(ctx, c.listeners()); err != nil {
		return err
	}
	stopStarting := c.serveStarting(ctx, w.log)
	defer stopStarting()
	if err := c.preventDowngrade(ctx); err != nil {
		return err
	}
	if err := w.prepare(ctx); err != nil {
		return err
	}
	if w.tap, err = openTap(c.Dir, c.ID); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.tap.close()) }()
	err = w.openAndServe(ctx, ready, stopStarting)
	if w.isDamage(err) && ctx.Err() == nil {
		stopStarting()
		w.metrics = newMetricSet()
		err = w.reportDamage(ctx, ready)
	}
	if errors.Is(err, errDiscardStores) {
		err = cmp.Or(w.discardStores(), errReopenStores)
	}
	return err
}

// openAndServe serves from the cell's stores, or refuses to, and closes them before it returns.
func (w *cell) openAndServe(ctx context.Context, ready, stopStarting func()) (err error) {
	if w.damaged = w.onDamage; w.shared != nil {
		w.stores, err = w.shared(ctx, w.log)
	} else {
		w.stores, err = w.openStores(ctx, w.log, w.metrics, w.pacer)
	}
	if err != nil && ctx.Err() != nil {
		return nil // stopped while waiting for the databases
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.closeAll()) }()
	w.cluster = cmp.Or(w.cluster, w.engineCluster)
	if err := w.protectDirectory(ctx); err != nil {
		return err
	}
	if err := w.identifyStore(ctx); err != nil {
		return err
	}
	if err := w.followOwner(ctx); err != nil {
		return err
	}
	stopStarting()
	err = w.serveStores(ctx, ready)
	if fault, ok := errors.AsType[*storeFault](err); ok {
		return w.quarantine(ctx, ready, fault)
	}
	return err
}

// prepare loads the keys and certificates of the process, and checks its etcd endpoints.
func (w *cell) prepare(ctx context.Context) (err error) {
	c := w.Cell
	if w.previousRun, err = lastIncarnation(c.Dir); err != nil {
		return err
	}
	if w.run, err = incarnation(c.Dir, time.Now()); err != nil {
		return err
	}
	if w.resetKey, err = resetKey(c.Dir); err != nil {
		return err
	}
	if w.identity, err = c.loadIdentity(); err != nil {
		return err
	}
	if w.tracer, err = c.tracer("cell", string(c.ID)+"/"+c.name(), 0, w.log); err != nil {
		return err
	}
	w.add(lifecycle.Part{Name: "traces", Run: w.tracer.Run})
	certs := certificatesOf(w.identity)
	c.registerHostMetrics(w.metrics.process, certs)
	w.add(certReloader(certs, w.log))
	if err := c.readyEtcd(ctx, w.identity, w.log); err != nil {
		return err
	}
	w.cluster = c.readCluster(ctx)
	return nil
}

// serveStores runs the cell's components. It returns a *storeFault if the stores are not the cell's.
func (w *cell) serveStores(ctx context.Context, ready func()) error {
	for _, wire := range []func() error{
		w.wireRegistry, w.wireAdmission, w.wireJobs, w.wireStoreCheck, w.wireCheckpoints, w.wireReadStateMonitor, w.wireCluster,
		w.wireCacheMetrics, w.wireSender, w.wireLossMonitors, w.wireServers, func() error { return w.wireFiles(ctx) },
		w.wireNotifications, w.wireServices, w.wireWorkers, w.wireGateways,
	} {
		if err := wire(); err != nil {
			return err
		}
	}
	a := &admin.Server{Metrics: w.metrics, Switches: func() []*lifecycle.Switch { return w.switches }, UnhealthyEngines: w.unhealthyEngines}
	return w.serve(ctx, ready, a, w.log, w.parts)
}

func (w *cell) add(p lifecycle.Part) { w.parts = append(w.parts, p) }

func (w *cell) wireRegistry() (err error) {
	w.registry, err = regions.Open(regions.Config{
		Region: w.Region, Endpoints: w.Etcd, TLS: w.identity.Client(pki.RoleEtcd), Dir: w.Dir, WithoutRoutes: true, Log: w.log,
		AcceptCluster: w.AcceptCluster, PerMachine: w.EtcdPerMachine, MoreEndpoints: w.MoreEtcd,
	})
	if err != nil {
		return err
	}
	w.registry.RegisterMetrics(w.metrics.newRegistry("registry"))
	w.add(lifecycle.Part{Name: "store", Run: w.watchStores})
	w.add(lifecycle.Part{Name: "registry", Run: w.registry.Run})
	w.parts = append(w.parts, w.followRevocations(w.identity, w.registry, w.log)...)
	w.add(lifecycle.Part{Name: "engines", Run: w.watchEngines})
	return nil
}

// checkRegistry checks the region's etcd. The etcd of any one machine is enough.
func (w *cell) checkRegistry(ctx context.Context) error {
	if w.registry.OnMachines() && w.registry.Connected() {
		return nil
	}
	return checkEtcd(ctx, w.Etcd, w.identity)
}

// wireServers sets up the channel servers. Each one registers in etcd once it is serving.
func (w *cell) wireServers() error {
	for _, id := range w.Servers {
		w.addSwitch(string(id), func() ([]lifecycle.Part, error) { return w.makeServer(id) })
	}
	return nil
}

// wireJobs sets up the registry of the process's background jobs.
func (w *cell) wireJobs() error {
	w.jobs = background.NewRegistry(w.pacer)
	w.jobs.Manual = w.Hooks.ManualJobs
	return w.metrics.newRegistry("background jobs").Register(w.jobs)
}

// leaseHolder returns the name under which this process leases background jobs. It is empty unless processes
// share the stores.
func (w *cell) leaseHolder() string {
	if !w.sharedStores() {
		return ""
	}
	return w.name()
}

func (w *cell) addSwitch(name string, parts func() ([]lifecycle.Part, error)) {
	sw := lifecycle.NewSwitch(name, w.DrainMax, w.log, parts)
	w.switches = append(w.switches, sw)
	w.add(sw.Part())
}

func (w *cell) makeServer(id topology.ServerID) ([]lifecycle.Part, error) {
	cfg := channel.Default()
	cfg.ID, cfg.Cell = id, w.ID
	cfg.CacheBytes, cfg.ChannelsMax = w.cacheSizes().channelBytes, w.cacheSizes().channels
	// A workspace's channels are spread over all servers, but one channel can carry most of its
	// load, so each server allows the full rate limit.
	cfg.PostsPerS, cfg.PostsBurst = float64(w.WorkspacePostsPerS), 2*w.WorkspacePostsPerS
	s, err := channel.New(cfg, channel.Deps{
		Log: msglog.Breakable(w.messages, id), History: w.history, Events: w.events, Bus: w.bus,
		Directory: roster.ForChannels(w.cached), Peers: w.servers, Live: w.liveServers, Now: failpoint.Clock(string(id)), Logger: w.log,
		Metrics: w.metrics.newRegistry(string(id)), Tap: w.tap.forServer(id), Pacer: w.pacer, Standby: w.sender,
	})
	if err != nil {
		return nil, err
	}
	w.servers.Add(s)
	w.mu.Lock()
	w.localServers[id] = s
	w.mu.Unlock()
	register := untilDone(func(ctx context.Context) (func(), error) {
		g, err := w.registry.RegisterServer(ctx, regions.Server{ID: id, Cell: w.ID, Incarnation: w.run, Addr: w.ServerAddr})
		if err != nil {
			return nil, err
		}
		return func() { <-g.Done() }, nil
	})
	return []lifecycle.Part{
		{Name: "channel server", Run: s.Run, Drain: s.Drain},
		{Name: "registration", Run: register},
	}, nil
}

// liveServers returns the channel servers registered in etcd, as a hint for shard assignment.
func (w *cell) liveServers() []topology.ServerID {
	if !w.registry.Connected() {
		return nil
	}
	var out []topology.ServerID
	for _, s := range w.registry.Servers(w.ID) {
		out = append(out, s.ID)
	}
	return out
}

// trackedMarks returns the read state store for writes that a move must copy.
func (w *cell) trackedMarks() readstate.Store { //nolint:ireturn // the store depends on the configuration
	if w.shared != nil || w.Stores.redis() { // other processes write too, so the store tracks the writes
		return w.watchMarks(w.marks)
	}
	if w.readers == nil {
		w.readers = replica.NewReaders(w.watchMarks(w.marks))
	}
	return w.readers
}

// wireServices sets up the services that gateways depend on, if this process runs gateways.
func (w *cell) wireServices() error {
	if len(w.Gateways) == 0 {
		return nil
	}
	marks := w.forwardedMarks()
	w.unread = unread.New(w.cached, w.servers, marks, w.bus)
	w.inbox = &inbox.Service{Directory: w.cached, Channels: w.servers, Store: marks, Unread: w.unread, Bus: w.bus, Now: time.Now}
	w.roster = roster.New(roster.Config{Name: w.leaseHolder(), Jobs: w.jobs}, w.cached, w.servers, w.bus, time.Now, w.log)
	w.add(lifecycle.Part{Name: "roster", Run: w.roster.Run})
	rewound := &recovery.Rewound{Dir: filepath.Join(w.Dir, rewoundSubdir), Directory: w.cached.Directory, History: w.history, Log: w.log}
	w.add(lifecycle.Part{Name: "rewound changes", Run: rewound.Run})
	moves, source := w.wireMoves(w.trackedMarks(), w.readers, rewound)
	standbys, err := w.wireStandbys(moves.Target())
	if err != nil {
		return err
	}
	w.searches.Finder = w.newFinder()
	deps := api.Deps{
		Cell: w.ID, Directory: w.cached, Roster: w.roster, Channels: w.servers, Unread: w.unread, Inbox: w.inbox, Bus: w.bus,
		Files: w.files, Notify: w.notify, Retention: w.wireRetention(),
		Roles:   w.cached,
		Exports: &export.Service{Directory: w.cached, Channels: w.servers, Authors: w.wireAuthorIndex(marks), Now: time.Now},
		Search:  &w.searches, Rebuild: w.rebuilder(w.index), Keys: w.registry.Keys, Now: time.Now, Log: w.log,
		Moves: moves, Source: source, Standbys: standbys, Presence: w.presence, Tracer: w.tracer, Admission: w.admission,
		Apps:    apps.New(apps.Deps{Directory: w.cached, Roster: w.roster, Messages: w.servers, Bus: w.bus, Now: time.Now}),
		Streams: streams.New(streams.Deps{Directory: w.cached, Channels: w.servers, Admission: w.admission, Now: time.Now, Log: w.log}),
	}
	for _, add := range []func(*api.Deps) error{w.addAccounts, w.addSSO, w.addLDAP, w.addLinkPreviews, w.addBackup(source)} {
		if err := add(&deps); err != nil {
			return err
		}
	}
	deps.Lost = &recovery.LostReader{Directory: w.cached.Directory, Channels: w.servers, Log: source, History: w.history, Rewound: rewound}
	deps.Restores = w.wireRestores(moves.Target(), deps.Previews)
	w.wireScheduler(&deps)
	w.wireErasure(&deps, marks)
	w.add(lifecycle.Part{Name: "streams", Run: deps.Streams.Run})
	w.handler = w.wireProbes(withControlRoute(api.Handler(deps), cellapi.PathReachability, w.checkReachability))
	w.wireUpgrade()
	w.wireIndexRepair()
	return w.wirePurger()
}

// wireGateways sets up the gateways. Each starts its link listener and API server and then
// registers in etcd. On shutdown it deregisters first.
func (w *cell) wireGateways() error {
	for _, g := range w.Gateways {
		w.addSwitch(string(g.ID), func() ([]lifecycle.Part, error) { return w.makeGateway(g) })
	}
	if len(w.Servers)+len(w.Gateways) > 0 {
		w.add(lifecycle.Part{Name: "load report", Run: w.reportLoad})
	}
	return nil
}

func (w *cell) makeGateway(g Gateway) ([]lifecycle.Part, error) {
	run, err := incarnation(w.Dir, time.Now())
	if err != nil {
		return nil, err
	}
	concurrency := 0
	if !w.Stores.postgres() { // opening a session mostly queries the directory, which is in-process here
		concurrency = 4 * admission.Cores()
	}
	markInterval := 25 * time.Millisecond // each batch costs a sync, and a packet to every edge
	if w.Stores.redis() {                 // each batch costs an append to Kafka and two round trips to Redis
		markInterval = 100 * time.Millisecond
	}
	gw, err := gateway.New(gateway.Config{
		ID: g.ID, Cell: w.ID, Region: w.Region, Incarnation: run, Listen: cmp.Or(g.LinkListen, g.LinkAddr), ResetKey: w.resetKey, TurnsMax: concurrency,
		SessionsMax: w.SessionsMax, CatchUpBytes: int(w.cacheSizes().catchUpBytes), Net: w.Net, MarkInterval: markInterval,
	}, gateway.Deps{
		TLS: w.identity.Server(pki.RoleEdge), Directory: w.cached.Fresh(), Servers: w.servers, Bus: w.bus, Unread: w.unread, Inbox: w.inbox,
		Presence: w.presence, Now: time.Now, Log: w.log, Tracer: w.tracer, Admission: w.admission, Pacer: w.pacer, Identity: w.identity,
		Metrics: prometheus.WrapRegistererWith(prometheus.Labels{"gateway": string(g.ID)}, w.metrics.newRegistry(string(g.ID))),
	})
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	w.gateways[g.ID] = gw
	w.mu.Unlock()
	return []lifecycle.Part{
		{Name: "links", Run: gw.Run, Drain: gw.Drain},
		w.apiServer(g, w.handler),
		w.gatewayRegistration(regions.Gateway{ID: g.ID, Cell: w.ID, Zone: w.Zone, LinkAddr: g.LinkAddr, APIAddr: g.APIAddr, Incarnation: run}),
	}, nil
}

func (w *cell) apiServer(g Gateway, h http.Handler) lifecycle.Part {
	s := &h3.Server{
		Addr: cmp.Or(g.APIListen, g.APIAddr), TLS: w.identity.Server(pki.RoleEdge, pki.RoleControl, pki.RoleGateway, pki.RoleCell),
		Handler: restrictCellRole(h), Log: w.log, Net: w.Net, Identity: w.identity,
		ResetKey: new(sha256.Sum256(append([]byte("api "+g.ID), w.resetKey[:]...))), // two listeners must not share a key
	}
	return lifecycle.Part{Name: "api", Run: s.Run}
}

func (w *cell) gatewayRegistration(g regions.Gateway) lifecycle.Part {
	return lifecycle.Part{Name: "registration", Run: untilDone(func(ctx context.Context) (func(), error) {
		r, err := w.registry.RegisterGateway(ctx, g)
		if err != nil {
			return nil, err
		}
		return func() { <-r.Done() }, nil
	})}
}
