package controltest

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"parley/internal/auth/pki"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/transport/h3"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// Etcd is a region's etcd, which a test can stop, wipe and restart.
type Etcd struct {
	tb   testing.TB
	c    *Cluster
	conf regions.EtcdConfig
	etcd *regions.Etcd

	rawClient *clientv3.Client // used by Put and Get

	Region string
}

// Etcd starts a region's etcd.
func (c *Cluster) Etcd(region string) *Etcd {
	c.tb.Helper()
	dir := c.tb.TempDir()
	testutil.Must(c.tb, c.Cert(pki.Identity{Region: topology.RegionID(region), Role: pki.RoleEtcd, Name: region}).Write(dir))
	e := &Etcd{tb: c.tb, c: c, Region: region, conf: regions.EtcdConfig{
		Dir: c.tb.TempDir(), ClientAddr: FreeTCP(c.tb), PeerAddr: FreeTCP(c.tb), TLSDir: dir,
	}}
	c.tb.Cleanup(e.Stop)
	c.tb.Cleanup(c.stopNodes) // runs first, because etcd takes seconds to stop while a leader polls it
	e.Start()
	return e
}

// Start starts the etcd server.
func (e *Etcd) Start() {
	e.tb.Helper()
	var err error
	if e.etcd, err = regions.StartEtcd(context.WithoutCancel(e.tb.Context()), e.conf); err != nil {
		e.tb.Fatal(err)
	}
}

// Stop stops the etcd server.
func (e *Etcd) Stop() {
	if e.etcd != nil {
		e.etcd.Close()
		e.etcd = nil
	}
}

// Wipe restarts the server with an empty data directory.
func (e *Etcd) Wipe() {
	e.tb.Helper()
	e.Stop()
	e.conf.Dir = e.tb.TempDir()
	e.Start()
}

// Put writes a key with a gateway's certificate, to simulate an unauthorized writer.
func (e *Etcd) Put(key, value string) {
	e.tb.Helper()
	if _, err := e.client().Put(e.tb.Context(), key, value); err != nil {
		e.tb.Fatal(err)
	}
}

// Get returns the value of a key, or "" if it does not exist.
func (e *Etcd) Get(key string) string {
	e.tb.Helper()
	r, err := e.client().Get(e.tb.Context(), key)
	testutil.Must(e.tb, err)
	if len(r.Kvs) == 0 {
		return ""
	}
	return string(r.Kvs[0].Value)
}

func (e *Etcd) client() *clientv3.Client {
	e.tb.Helper()
	if e.rawClient == nil {
		id := pki.Identity{Region: topology.RegionID(e.Region), Cell: "stranger", Role: pki.RoleGateway, Name: "stranger"}
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{e.Addr()}, TLS: e.c.Cert(id).Client(pki.RoleEtcd), Logger: zap.NewNop()})
		testutil.Must(e.tb, err)
		e.tb.Cleanup(func() { _ = c.Close() })
		e.rawClient = c
	}
	return e.rawClient
}

// Addr returns the server's client address.
func (e *Etcd) Addr() string { return e.conf.ClientAddr }

// Registry starts a registry that watches this etcd until the test ends or stop is called.
func (e *Etcd) Registry(id pki.Identity) (r *regions.Registry, stop func()) {
	e.tb.Helper()
	cert := e.c.Cert(id)
	r, err := regions.Open(regions.Config{
		Region: topology.RegionID(e.Region), Endpoints: []string{e.Addr()}, TLS: cert.Client(pki.RoleEtcd), Verify: cert.SignedBy(pki.RoleControl),
		ReadyWait: time.Second, LeaseTTL: e.c.leaseTTL, Log: Log(e.tb),
	})
	testutil.Must(e.tb, err)
	return r, background(e.tb, func(ctx context.Context, ready func()) error { return r.Run(ctx, ready) })
}

// background calls run in a goroutine until the test ends or stop is called.
func background(tb testing.TB, run func(ctx context.Context, ready func()) error) (stop func()) {
	tb.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	up, ended := make(chan struct{}), make(chan error, 1)
	go func() { ended <- run(ctx, sync.OnceFunc(func() { close(up) })) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			tb.Errorf("background task failed: %v", err)
		}
	})
	tb.Cleanup(stop)
	select {
	case <-up:
	case <-time.After(Patience):
		tb.Fatal("timed out waiting for a background task to become ready")
	}
	return stop
}

// Cell is a fake gateway that records the workspace commands it receives.
type Cell struct {
	*regions.Registry // registry of the cell's region
	// Mux is the gateway's handler, to which a test can add routes.
	Mux *http.ServeMux
	// Stop stops the gateway, which stays registered.
	Stop func()

	mu      sync.Mutex
	orders  map[string][]cellapi.Order // by workspace
	refuses bool
	slow    chan struct{} // if not nil, responses block until it is closed
}

// Cell starts a gateway and registers it in the region's etcd.
func (e *Etcd) Cell(id string) *Cell {
	e.tb.Helper()
	return e.CellInZone(id, "")
}

// CellInZone is like Cell, for a gateway in an availability zone.
func (e *Etcd) CellInZone(id, zone string) *Cell {
	e.tb.Helper()
	who := pki.Identity{Region: topology.RegionID(e.Region), Cell: topology.CellID(id), Role: pki.RoleGateway, Name: id + "-g1"}
	mux := http.NewServeMux()
	cell := &Cell{Mux: mux, orders: map[string][]cellapi.Order{}}
	mux.HandleFunc("PUT /internal/v1/workspaces/{id}", cell.handleCommand)
	mux.HandleFunc("GET "+cellapi.PathInventory, cell.handleInventory)
	addr := FreeUDP(e.tb)
	server := &h3.Server{Addr: addr, TLS: e.c.Cert(who).Server(pki.RoleControl), Handler: mux, Log: Log(e.tb)}
	cell.Stop = background(e.tb, server.Run)
	cell.Registry, _ = e.Registry(who)
	ctx, cancel := context.WithCancel(context.Background())
	e.tb.Cleanup(cancel)
	_, err := cell.RegisterGateway(ctx, regions.Gateway{
		ID: topology.GatewayID(id + "-g1"), Cell: topology.CellID(id), Zone: zone, LinkAddr: addr, APIAddr: addr, Incarnation: 1,
	})
	testutil.Must(e.tb, err)
	return cell
}

func (c *Cell) handleCommand(w http.ResponseWriter, r *http.Request) {
	var o cellapi.Order
	if err := json.NewDecoder(r.Body).Decode(&o); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	c.mu.Lock()
	refuses, slow := c.refuses, c.slow
	if !refuses {
		c.orders[r.PathValue("id")] = append(c.orders[r.PathValue("id")], o)
	}
	c.mu.Unlock()
	if refuses {
		http.Error(w, "cell unavailable", http.StatusServiceUnavailable)
		return
	}
	if slow != nil {
		select {
		case <-slow:
		case <-r.Context().Done(): // the caller gave up, but the command is already recorded
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// handleInventory reports the last command for each workspace as its row, in a single page.
func (c *Cell) handleInventory(w http.ResponseWriter, _ *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	rows := []cellapi.Holding{}
	for id, orders := range c.orders {
		o := orders[len(orders)-1]
		rows = append(rows, cellapi.Holding{Workspace: topology.WorkspaceID(id), Slug: o.Slug, Name: o.Name, State: o.State, Epoch: o.Epoch, Generation: o.Generation})
	}
	_ = json.NewEncoder(w).Encode(rows) // fails only if the peer has disconnected
}

// Hold adds a workspace to the cell's inventory, as if the cell had received o.
func (c *Cell) Hold(workspace string, o cellapi.Order) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orders[workspace] = append(c.orders[workspace], o)
}

// Opened returns the last command received for a workspace.
func (c *Cell) Opened(workspace string) (cellapi.Order, bool) {
	os := c.Orders(workspace)
	if len(os) == 0 {
		return cellapi.Order{}, false
	}
	return os[len(os)-1], true
}

// Orders returns all commands for a workspace in the order received.
func (c *Cell) Orders(workspace string) []cellapi.Order {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.orders[workspace])
}

// Stall makes the cell record commands but withhold its responses until resume is called.
func (c *Cell) Stall() (resume func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	slow := make(chan struct{})
	c.slow = slow
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.slow = nil
		close(slow)
	}
}

// Refuse sets whether the cell responds with 503.
func (c *Cell) Refuse(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refuses = on
}

// Bearer returns an interceptor that adds an operator token to requests, unless secret is empty.
func Bearer(secret string) connect.Interceptor { return bearer(secret) } //nolint:ireturn // required by Connect

type bearer string

// WrapUnary implements connect.Interceptor.
func (b bearer) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		b.put(r.Header())
		return next(ctx, r)
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (b bearer) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, s connect.Spec) connect.StreamingClientConn {
		c := next(ctx, s)
		b.put(c.RequestHeader())
		return c
	}
}

// WrapStreamingHandler implements connect.Interceptor.
func (b bearer) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

func (b bearer) put(h http.Header) {
	if b != "" {
		h.Set("Authorization", "Bearer "+string(b))
	}
}
