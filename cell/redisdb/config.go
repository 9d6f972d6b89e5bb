package redisdb

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"parley/internal/credential"
	"parley/internal/detour"
	"parley/internal/problem"
)

// Config says which Redis a cell uses. Zero fields take the defaults in brackets.
type Config struct {
	// Addrs are host:port of the server, of some nodes of a cluster, or of the
	// sentinels. Each is tried in turn; with one address the cell can't start while
	// that node is away.
	Addrs []string `yaml:"addrs"`
	// Mode is auto, single, cluster or sentinel [auto: the first that answers says it].
	Mode string `yaml:"mode"`
	// MasterName is what the sentinels call the primary; mode sentinel only.
	MasterName string `yaml:"master_name"`
	// Username and PasswordFile are the ACL user's ["" = the default user, without].
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`
	// SentinelPasswordFile is the sentinels' own ["" = they ask for none].
	SentinelPasswordFile string `yaml:"sentinel_password_file"`
	// CAFile turns TLS on and says whom to trust; CertFile and KeyFile are ours, if
	// the server asks for them.
	CAFile   string `yaml:"ca_file"`
	CertFile string `yaml:"cert_file"`
	KeyFile  string `yaml:"key_file"`
	// KeyPrefix starts the names of all keys and topics, 1 to 64 of a-z, 0-9, "-", "_",
	// ".", ":". Cells that share a Redis must have different ones: with the same they
	// would hear each other and share their users' marks.
	KeyPrefix string `yaml:"key_prefix"`
	// QueueMax bounds the messages that wait for one receiver, and those that wait to
	// be published per node, 64 to 1,000,000 [16,384]. Less drops sooner, which
	// costs a repair; more costs memory, a few KB each.
	QueueMax int `yaml:"queue_max"`
	// PendingMax bounds the marks that wait for the journal to come back, 1,000 to
	// 10,000,000 [262,144: some 60 MB]; beyond it marks are refused.
	PendingMax int `yaml:"pending_max"`
	// Via leads to servers and sentinels by other addresses than they go by; set by
	// the stores' config.
	Via detour.Map `yaml:"-"`
}

// The modes.
const (
	modeAuto     = "auto"
	modeSingle   = "single"
	modeCluster  = "cluster"
	modeSentinel = "sentinel"
)

// Waits. A server that is slow by half a second still works; one that is silent
// for two is away.
const (
	dialTimeout    = time.Second
	commandTimeout = 2 * time.Second
	prefixMax      = 64
	minQueueSize   = 64
	maxQueueSize   = 1_000_000
	minBacklogSize = 1_000
	maxBacklogSize = 10_000_000
)

func (c Config) withDefaults() Config {
	if c.Mode == "" {
		c.Mode = modeAuto
	}
	if c.QueueMax == 0 {
		c.QueueMax = 16 << 10
	}
	if c.PendingMax == 0 {
		c.PendingMax = 256 << 10
	}
	return c
}

// Validate lists everything that is wrong with the fields.
func (c Config) Validate() error {
	c = c.withDefaults()
	var faults []error
	check := func(ok bool, field, format string, args ...any) {
		if !ok {
			faults = append(faults, problem.Field("redis."+field, format, args...))
		}
	}
	check(len(c.Addrs) > 0, "addrs", "must name a server as host:port")
	for _, a := range c.Addrs {
		host, port, err := net.SplitHostPort(a)
		check(err == nil && host != "" && port != "", "addrs", "%q is not host:port", a)
	}
	switch c.Mode {
	case modeAuto, modeCluster:
	case modeSingle:
		check(len(c.Addrs) <= 1, "addrs", "mode single has one server, not %d; name the mode cluster or sentinel", len(c.Addrs))
	case modeSentinel:
		check(c.MasterName != "", "master_name", "must be what the sentinels call the primary")
	default:
		check(false, "mode", "%q is none of auto, single, cluster, sentinel", c.Mode)
	}
	check(validPrefix(c.KeyPrefix), "key_prefix", "must be 1 to %d of a-z, 0-9 and -_.: such as the cell's name", prefixMax)
	check(c.CAFile != "" || (c.CertFile == "" && c.KeyFile == ""), "ca_file", "must be named, too, when cert_file is: it turns TLS on")
	check((c.CertFile == "") == (c.KeyFile == ""), "cert_file", "and key_file go together")
	check(c.Username == "" || c.PasswordFile != "", "password_file", "must be named for user %q", c.Username)
	check(c.QueueMax >= minQueueSize && c.QueueMax <= maxQueueSize, "queue_max", "must be %d to %d, not %d", minQueueSize, maxQueueSize, c.QueueMax)
	check(c.PendingMax >= minBacklogSize && c.PendingMax <= maxBacklogSize, "pending_max", "must be %d to %d, not %d", minBacklogSize, maxBacklogSize, c.PendingMax)
	return errors.Join(faults...)
}

func validPrefix(p string) bool {
	ok := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || strings.ContainsRune("-_.:", r)
	}
	return p != "" && len(p) <= prefixMax && strings.IndexFunc(p, func(r rune) bool { return !ok(r) }) < 0
}

// connector is how connections are made: what the files hold that the config names.
type connector struct {
	Config
	password         string
	sentinelPassword string // the sentinels' password
	dialer           *detour.Dialer
}

// newConnector is no method: who imports a type compiles all that its methods name, and here that
// is the client library, with 6,000 functions.
func newConnector(c Config) (connector, error) {
	disableClientLog()
	c = c.withDefaults()
	if err := c.Validate(); err != nil {
		return connector{}, err
	}
	a := connector{Config: c}
	var faults []error
	secret := func(field, file string) string {
		s, err := credential.Secret(field, file)
		faults = append(faults, err)
		return s
	}
	a.password = secret("password_file", c.PasswordFile)
	a.sentinelPassword = secret("sentinel_password_file", c.SentinelPasswordFile)
	a.dialer = &detour.Dialer{Via: c.Via, Net: net.Dialer{Timeout: dialTimeout}}
	if c.CAFile != "" {
		var err error
		a.dialer.TLS, err = credential.Files{CA: c.CAFile, Cert: c.CertFile, Key: c.KeyFile}.TLS()
		faults = append(faults, err)
	}
	return a, errors.Join(faults...)
}

// options are for a connection to one node.
func (a connector) options(addr string) *redis.Options {
	return &redis.Options{
		Addr: addr, Username: a.Username, Password: a.password, Dialer: a.dialer.DialContext,
		Protocol: 2, DisableIdentity: true, ContextTimeoutEnabled: true,
		DialTimeout: dialTimeout, ReadTimeout: commandTimeout, WriteTimeout: commandTimeout, PoolTimeout: commandTimeout,
		DialerRetries: 1, MaxRetries: -1,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
}

// client is for commands by key, to any node that has it.
//
//nolint:ireturn // three kinds of Redis, one way to use them
func (a connector) client(mode string) redis.UniversalClient {
	o := a.options("")
	if mode == modeSentinel {
		return redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: a.MasterName, SentinelAddrs: a.Addrs,
			Username: a.Username, Password: a.password, Dialer: a.dialer.DialContext, SentinelPassword: a.sentinelPassword,
			Protocol: o.Protocol, DisableIdentity: true, ContextTimeoutEnabled: true,
			DialTimeout: dialTimeout, ReadTimeout: commandTimeout, WriteTimeout: commandTimeout, PoolTimeout: commandTimeout,
			DialerRetries: 1, MaxRetries: -1,
		})
	}
	if mode == modeCluster {
		return redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: a.Addrs, Username: a.Username, Password: a.password, Dialer: a.dialer.DialContext,
			Protocol: o.Protocol, DisableIdentity: true, ContextTimeoutEnabled: true,
			DialTimeout: dialTimeout, ReadTimeout: commandTimeout, WriteTimeout: commandTimeout, PoolTimeout: commandTimeout,
			DialerRetries: 1, MaxRetries: -1, MaxRedirects: redirectsMax, MaintNotificationsConfig: o.MaintNotificationsConfig,
		})
	}
	return redis.NewClient(a.options(a.Addrs[0]))
}

// redirectsMax is for slots that move while a command is on its way.
const redirectsMax = 3

// disableClientLog ends the client library's own log, one for the whole process, on stderr:
// what it says there it also returns, and we log that.
//
//nolint:gochecknoglobals // so is the library's logger
var disableClientLog = sync.OnceFunc(func() { redis.SetLogger(discardLogger{}) })

type discardLogger struct{}

// Printf takes a line of the library's.
func (discardLogger) Printf(context.Context, string, ...any) {}
