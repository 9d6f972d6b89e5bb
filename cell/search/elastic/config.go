package elastic

import (
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"parley/internal/credential"
	"parley/internal/detour"
	"parley/internal/problem"
)

// Config configures the Elasticsearch cluster that holds a cell's search indexes.
type Config struct {
	// Addresses lists the cluster's HTTP endpoints as http://host:port or https://host:port. One is
	// enough; with several, requests fail over when a node is unavailable. Empty (the default)
	// means that the cell uses its embedded search index.
	Addresses []string `yaml:"addresses"`
	// Username is the user for basic authentication. It requires password_file. The user needs the
	// cluster privileges monitor and manage_index_templates, and the privilege all on the indexes
	// that start with prefix. Leave it empty (the default) when using an API key or a cluster
	// without security.
	Username string `yaml:"username"`
	// PasswordFile is the path of a file that contains the user's password. A trailing newline is
	// ignored. It must be set together with username. Default: none.
	PasswordFile string `yaml:"password_file"`
	// APIKeyFile is the path of a file that contains a base64-encoded API key. It is an alternative
	// to username and needs the same privileges. Empty (the default) sends no API key.
	APIKeyFile string `yaml:"api_key_file"`
	// CAFile is the path of a PEM file with the CA certificates that verify https addresses. Empty
	// (the default) uses the system's CAs.
	CAFile string `yaml:"ca_file"`
	// CertFile is the path of the PEM client certificate, for servers that require mutual TLS. It
	// requires key_file. Empty (the default) sends no client certificate.
	CertFile string `yaml:"cert_file"`
	// KeyFile is the path of the PEM private key for cert_file. The two must be set together.
	// Default: none.
	KeyFile string `yaml:"key_file"`
	// Prefix is the prefix of the names of the cell's indexes, aliases and index template:
	// lower-case letters, digits, "_" and "-", starting with a letter. Give each cell its own. With
	// a shared prefix, searches stay isolated, but a rebuild in one cell would also affect the
	// other's documents. Default: parley.
	Prefix string `yaml:"prefix"`
	// Shards is the number of primary shards per index, from 1 to 64. An index holds one calendar
	// quarter, or one decade of old messages, and each workspace is routed to one shard. Elastic
	// recommends 10 to 50 GB per shard, about 50 million messages; extra shards waste memory. A
	// change applies only to new indexes. Zero means the default, 1.
	Shards int `yaml:"shards"`
	// Replicas is the number of replicas per shard, from 0 to 5. Zero means no replicas, so the
	// index must be rebuilt after the loss of a node. Default: 1.
	Replicas *int `yaml:"replicas"`
	// RequestMax is the timeout for one request, from 1s to 2m. It mainly affects indexing, because
	// searches have a much shorter timeout. If it is too low for a slow cluster, bulk requests fail
	// and are retried. The wait for response headers is limited to 30s regardless. Zero means the
	// default, 20s.
	RequestMax time.Duration `yaml:"request_max"`
	// Via maps node addresses to the addresses to dial instead. It is set from stores.via.
	Via detour.Map `yaml:"-"`
}

const (
	defaultPrefix         = "parley"
	maxShards             = 64
	maxReplicas           = 5
	defaultRequestTimeout = 20 * time.Second
	maxRequestTimeout     = 2 * time.Minute
	connsMax              = 16
	dialTimeout           = 3 * time.Second
	responseHeaderTimeout = 30 * time.Second
	idleConnTimeout       = time.Minute
)

// prefixPattern matches prefixes that are valid in Elasticsearch names and cannot be confused with
// the separators in an index name.
var prefixPattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,40}(-[a-z0-9_]{1,40}){0,4}$`)

func (c Config) defaults() Config {
	if c.Prefix == "" {
		c.Prefix = defaultPrefix
	}
	if c.Shards == 0 {
		c.Shards = 1
	}
	if c.Replicas == nil {
		one := 1
		c.Replicas = &one
	}
	if c.RequestMax == 0 {
		c.RequestMax = defaultRequestTimeout
	}
	return c
}

// Validate reports all invalid fields. It reads no files.
func (c Config) Validate() error {
	c = c.defaults()
	var faults []error
	bad := func(field, format string, args ...any) {
		faults = append(faults, problem.Field(field, format, args...))
	}
	if len(c.Addresses) == 0 {
		bad("addresses", "must list at least one URL, such as http://10.0.3.1:9200")
	}
	for _, a := range c.Addresses {
		u, err := url.Parse(a)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil {
			bad("addresses", "%q must be http://host:port or https://host:port, without a password in it", a)
		}
	}
	if (c.Username == "") != (c.PasswordFile == "") {
		bad("password_file", "username and password_file must be set together")
	}
	if c.APIKeyFile != "" && c.Username != "" {
		bad("api_key_file", "set either api_key_file or username, not both")
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		bad("key_file", "cert_file and key_file must be set together")
	}
	if !prefixPattern.MatchString(c.Prefix) {
		bad("prefix", "%q must be lower-case letters, digits, _ and -, and begin with a letter", c.Prefix)
	}
	if c.Shards < 1 || c.Shards > maxShards {
		bad("shards", "must be 1 to %d, not %d", maxShards, c.Shards)
	}
	if *c.Replicas < 0 || *c.Replicas > maxReplicas {
		bad("replicas", "must be 0 to %d, not %d", maxReplicas, *c.Replicas)
	}
	if c.RequestMax < time.Second || c.RequestMax > maxRequestTimeout {
		bad("request_max", "must be 1 s to %s, not %s", maxRequestTimeout, c.RequestMax)
	}
	return errors.Join(faults...)
}

// secrets holds the credentials loaded from the configured files, and the dialer.
type secrets struct {
	password, apiKey string
	tls              *tls.Config
	dialer           *detour.Dialer
}

func (c Config) loadSecrets() (s secrets, err error) {
	var faults []error
	read := func(field, file string) string {
		text, err := credential.Secret(field, file)
		faults = append(faults, err)
		return text
	}
	s.password, s.apiKey = read("password_file", c.PasswordFile), read("api_key_file", c.APIKeyFile)
	s.dialer = &detour.Dialer{Via: c.Via, Net: net.Dialer{Timeout: dialTimeout}}
	s.tls, err = credential.Files{CA: c.CAFile, Cert: c.CertFile, Key: c.KeyFile}.TLS()
	faults = append(faults, err)
	return s, errors.Join(faults...)
}

func (s *secrets) transport() *http.Transport {
	return &http.Transport{
		DialContext: s.dialer.DialContext, TLSClientConfig: s.tls, TLSHandshakeTimeout: dialTimeout,
		MaxConnsPerHost: connsMax, MaxIdleConnsPerHost: connsMax, IdleConnTimeout: idleConnTimeout, ResponseHeaderTimeout: responseHeaderTimeout,
	}
}
