package edge

import (
	"crypto/tls"
	"errors"
	"net/netip"
	"time"

	"parley/internal/link"
	"parley/internal/network"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
)

// CellSeed is a cell that an edge with no table and no etcd asks for its open
// workspaces. LinkAddrs and APIAddrs name the same gateways in the same order.
type CellSeed struct {
	Cell      topology.CellID
	APIAddrs  []string // host:port, UDP: HTTP/3
	LinkAddrs []string // host:port, UDP: links
}

// Config is an edge's settings. Zero fields take the defaults in brackets.
type Config struct {
	ID          topology.EdgeID
	Region      topology.RegionID
	Incarnation topology.Incarnation
	Listen      string         // host:port for clients, TCP; port 0 takes any
	PlainHTTP   bool           // behind a load balancer that terminates TLS, or for benchmarks
	TLS         *tls.Config    // certificate for clients; needed unless PlainHTTP
	PublicURL   string         // how clients reach this edge: for the log and the registry
	Origins     []string       // allowed for browsers: CORS and sockets [none but the edge's own]
	Proxies     []netip.Prefix // whose X-Forwarded-For is believed [nobody's]
	ResetKey    *link.ResetKey
	Liveness    link.Liveness // how soon a silent gateway counts as dead
	Net         network.Network

	ColdCells []CellSeed
	ColdKeys  []token.Key   // public keys that count beside the table's
	ColdEvery time.Duration // pause between two questions to ColdCells [2 s]

	SocketsMax    int           // 1 … 1,000,000; each costs some 6 KB, 15 below TLS [50,000]
	QueueBytesMax int           // what may wait for one socket; less cuts slow ones sooner [2 MiB]
	Heartbeat     time.Duration // the client's pace, as the gateway's hello says it; silence of 3 of them ends a socket [10 s]
	HoldMax       time.Duration // a post waits this long for its answer [10 s]
	HoldPostsMax  int           // unanswered posts of one socket; more are refused [256]
	HomelessMax   time.Duration // a session without a gateway is kept this long [60 s]
	FramesPerS    float64       // client frames per socket and second, sustained [50]
	FramesBurst   int           // and in a burst [200]
	DrainSpread   time.Duration // over which Drain asks sockets to leave [20 s]
}

const (
	queueFramesMax = 4096             // what may wait for one socket, beside QueueBytesMax
	writeTimeout   = 15 * time.Second // one write to a socket; a stuck one is cut after it
	opensPerSecond = 5000             // sessions opened per gateway and second; more makes a storm
	requestTimeout = 10 * time.Second // one HTTP request, all tries together
)

func setDefault[T comparable](v *T, def T) {
	var zero T
	if *v == zero {
		*v = def
	}
}

func (c Config) withDefaults() Config {
	setDefault(&c.ColdEvery, 2*time.Second)
	setDefault(&c.SocketsMax, 50_000)
	setDefault(&c.QueueBytesMax, 2<<20)
	setDefault(&c.Heartbeat, 10*time.Second)
	setDefault(&c.HoldMax, 10*time.Second)
	setDefault(&c.HoldPostsMax, 256)
	setDefault(&c.HomelessMax, time.Minute)
	setDefault(&c.FramesPerS, 50)
	setDefault(&c.FramesBurst, 200)
	setDefault(&c.DrainSpread, 20*time.Second)
	return c
}

func (c Config) validate(d Deps) error {
	var errs []error
	check := func(ok bool, field, msg string) {
		if !ok {
			errs = append(errs, problem.Field(field, "%s", msg))
		}
	}
	check(c.ID != "", "id", "is empty")
	check(c.Region != "", "region", "is empty")
	check(c.Listen != "", "listen", "is empty; give host:port")
	check(c.PlainHTTP || c.TLS != nil, "tls", "is missing; give a certificate or choose plain HTTP")
	check(d.Routes != nil, "routes", "are missing")
	check(d.Identity != nil, "identity", "is missing; links and requests to cells are mutual TLS")
	check(c.SocketsMax > 0 && c.SocketsMax <= 1_000_000, "sockets_max", "must be 1 to 1,000,000")
	check(c.QueueBytesMax >= 64<<10, "queue_bytes_max", "must be at least 64 KiB")
	check(c.HoldPostsMax > 0, "hold_posts_max", "must be above 0")
	check(c.FramesPerS > 0 && c.FramesBurst > 0, "frames_per_s", "must be above 0")
	for _, s := range c.ColdCells {
		check(s.Cell != "" && len(s.APIAddrs) > 0 && len(s.APIAddrs) == len(s.LinkAddrs), "cold_cells",
			"each needs a cell and as many api_addrs as link_addrs, at least one")
	}
	return errors.Join(errs...)
}
