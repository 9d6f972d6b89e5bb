package regions

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/network"
)

// Config configures a Registry.
type Config struct {
	Region    topology.RegionID
	Endpoints []string    // etcd endpoints, as host:port or URLs
	TLS       *tls.Config // client TLS; nil disables TLS, for tests
	Dir       string      // directory of the disk cache; empty disables the cache
	// WithoutRoutes skips loading routes, for processes that only register themselves or need only
	// the other entries, such as the control plane.
	WithoutRoutes bool
	// PerMachine means that Endpoints is the etcd of this process's own machine, and that it must use no
	// other. The gateways and edges of other machines come from the control plane, like those of other regions.
	PerMachine bool
	// MoreEndpoints, if set, returns further endpoints, which may change at any time.
	MoreEndpoints func() []string
	// ReadyWait limits how long Run waits for etcd before it reports ready with the disk cache, if
	// any. Default 2 s.
	ReadyWait time.Duration
	// SaveEvery is the minimum interval between writes of the disk cache. Default 5 s.
	SaveEvery time.Duration
	// LeaseTTL is how long a registration outlives its process, in whole seconds. Default 5 s.
	LeaseTTL time.Duration
	PageSize int // keys per read when loading. Default 5,000
	// Verify checks the signature of route changes. Once the control plane has signed a change,
	// unsigned changes to known routes are ignored. If it is nil, all changes are accepted.
	Verify Verify
	// AcceptCluster is the ID of a Parley cluster that the Registry may switch to. Otherwise it
	// follows only the first cluster that it saw, whose ID it stores in Dir.
	AcceptCluster string
	Log           *slog.Logger
	Net           network.Network // dials etcd; the zero value uses the operating system
}

// Defaults of Config.
const (
	DefaultReadyWait = 2 * time.Second
	DefaultSaveEvery = 5 * time.Second
	DefaultLeaseTTL  = 5 * time.Second
	DefaultPageSize  = 5_000
)

const (
	// callTimeout bounds one call to etcd.
	callTimeout = 3 * time.Second
	// probeInterval is the interval between etcd health checks.
	probeInterval = 2 * time.Second
	probeTimeout  = time.Second
	// maxDialBackoff caps the delay between connection attempts. With gRPC's default, reconnecting
	// to a recovered etcd could take two minutes.
	maxDialBackoff = 2 * time.Second
	// maxRegistrations bounds the registrations of one Registry.
	maxRegistrations = 64
)

// Registry mirrors a region's etcd in a Table and maintains this process's registrations. It is
// safe for concurrent use.
type Registry struct {
	*Table

	cfg              Config
	log              *slog.Logger
	connected        atomic.Bool
	complete         atomic.Bool   // the table was fully loaded from disk or etcd, so it can be saved
	requireSignature atomic.Bool   // the control plane signs routes
	pages            atomic.Uint64 // number of pages read so far

	mismatch atomic.Bool // etcd belongs to another Parley cluster
	split    atomic.Bool // the endpoints reach several etcd clusters

	binding        binding
	bindingUnsaved bool
	cluster        atomic.Value      // binding.Cluster once etcd has been read, for other goroutines
	signedFor      topology.RegionID // the region in the signatures of route changes
	onMachines     atomic.Bool

	opened chan struct{} // closed once client is set and etcd is known not to belong to another cluster
	open   func()        // closes opened; idempotent
	client *client
	runCtx context.Context //nolint:containedctx // scopes the registrations; canceled when Run returns
	cancel context.CancelFunc

	mu         sync.Mutex // guards the fields below
	started    bool
	closing    bool
	leases     int
	loads      map[string]*Registration // by key
	keepAlives sync.WaitGroup
}

// Open validates cfg and returns a Registry. No I/O happens until Run.
func Open(cfg Config) (*Registry, error) {
	if cfg.Region == "" {
		return nil, problem.Field("region", "is empty; specify the region that this etcd belongs to")
	}
	if err := checkEndpoints(cfg.Endpoints); err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	cfg.ReadyWait = orDefault(cfg.ReadyWait, DefaultReadyWait)
	cfg.SaveEvery = orDefault(cfg.SaveEvery, DefaultSaveEvery)
	cfg.LeaseTTL = orDefault(cfg.LeaseTTL, DefaultLeaseTTL)
	cfg.PageSize = orDefault(cfg.PageSize, DefaultPageSize)
	if cfg.LeaseTTL < time.Second {
		return nil, problem.Field("lease_ttl", "is %s; it must be at least 1s, because etcd lease TTLs are whole seconds", cfg.LeaseTTL)
	}
	runCtx, cancel := context.WithCancel(context.Background())
	opened := make(chan struct{})
	table := NewTable(cfg.Region)
	table.partial = cfg.PerMachine
	return &Registry{
		runCtx: runCtx, cancel: cancel,
		Table: table, cfg: cfg, log: cfg.Log.With("region", cfg.Region),
		opened: opened, open: sync.OnceFunc(func() { close(opened) }),
		loads: map[string]*Registration{}, signedFor: cfg.Region,
	}, nil
}

func checkEndpoints(endpoints []string) error {
	if len(endpoints) == 0 {
		return problem.Field("endpoints", "is empty; specify at least one etcd address, such as 127.0.0.1:2379")
	}
	if slices.Contains(endpoints, "") {
		return problem.Field("endpoints", "has an empty address")
	}
	return nil
}

func orDefault[T time.Duration | int](v, def T) T {
	if v <= 0 {
		return def
	}
	return v
}

// Connected reports whether the table is receiving updates from etcd. If not, it holds the last
// known data.
func (r *Registry) Connected() bool { return r.connected.Load() }

// setConnected records whether etcd is reachable and signals Changed on a transition.
func (r *Registry) setConnected(up bool) {
	if r.connected.Swap(up) == up {
		return
	}
	if up {
		r.log.Info("connected to the region's etcd")
	} else {
		r.log.Warn("region's etcd is unavailable; using the last known registry")
	}
	r.Table.mu.Lock()
	r.notify(false)
	r.Table.mu.Unlock()
}

// Run watches etcd until ctx is done, and then ends all remaining registrations. It calls ready
// once the table is loaded, or after ReadyWait with the contents of the disk cache. Run may be
// called only once.
func (r *Registry) Run(ctx context.Context, ready func()) error {
	if err := r.start(); err != nil {
		return err
	}
	defer r.cancel()
	r.loadDisk()
	saved := r.durableChanges()
	r.loadBinding()
	client, err := newClient(clientConfig{
		dialer: dialer{r.cfg.TLS, r.cfg.Net}, configured: r.cfg.Endpoints, learned: r.binding.Endpoints, affinity: r.affinity(), split: &r.split, log: r.log,
		anyMachine: !r.cfg.PerMachine, more: r.cfg.MoreEndpoints,
	})
	if err != nil {
		return err
	}
	r.client = client

	loaded := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() { r.follow(ctx, loaded) })
	if r.cfg.Dir != "" {
		wg.Go(func() { r.saveLoop(ctx, saved) })
	}
	r.awaitLoaded(ctx, loaded)
	if ctx.Err() == nil {
		ready()
	}
	<-ctx.Done()
	r.mu.Lock()
	r.closing = true
	r.mu.Unlock()
	r.cancel()
	wg.Wait()
	r.keepAlives.Wait()
	r.connected.Store(false)
	if err := client.close(); err != nil && !errors.Is(err, context.Canceled) {
		return problem.Wrap(err, problem.Internal, "failed to close the etcd client of region %s", r.cfg.Region)
	}
	return nil
}

func (r *Registry) start() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.started {
		return problem.New(problem.Conflict, "Run was already called on this Registry; open a new one")
	}
	r.started = true
	return nil
}

// awaitLoaded waits for the first load. It gives up after ReadyWait if the disk cache was loaded or
// if loading made no progress in that time.
func (r *Registry) awaitLoaded(ctx context.Context, loaded <-chan struct{}) {
	tick := time.NewTicker(r.cfg.ReadyWait)
	defer tick.Stop()
	for pages := uint64(0); ; pages = r.pages.Load() {
		select {
		case <-loaded:
			return
		case <-ctx.Done():
			return
		case <-tick.C:
			if r.complete.Load() || r.pages.Load() == pages {
				r.log.Warn("timed out loading the registry from etcd; starting with cached data", "known", r.Known(), "routes", r.Len())
				return
			}
		}
	}
}

// dial creates an etcd client without waiting for a connection. gRPC detects a dead connection
// within 12 s; type client detects it sooner. gRPC's own dialer would follow HTTPS_PROXY.
func dial(endpoints []string, conf *tls.Config, via network.Network, extra ...grpc.DialOption) (*clientv3.Client, error) {
	opts := []grpc.DialOption{grpc.WithContextDialer(via.DialTCP), grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           backoff.Config{BaseDelay: 100 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxDialBackoff},
		MinConnectTimeout: callTimeout,
	})}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints, TLS: conf, DialTimeout: callTimeout,
		DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 2 * time.Second, PermitWithoutStream: true,
		DialOptions: append(opts, extra...), Logger: zap.NewNop(),
	})
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "invalid etcd endpoints %v: %v", endpoints, err)
	}
	return client, nil
}
