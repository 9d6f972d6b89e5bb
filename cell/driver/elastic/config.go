package elastic

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"time"

	"parley/cell/store/storeowner"
	"parley/internal/auth/credential"
	"parley/internal/problem"
	"parley/internal/transport/detour"
)

// Config configures the Elasticsearch cluster that holds a cell's search indexes.
type Config struct {
	Addresses    []string      `yaml:"addresses" doc:"HTTP endpoints of Elasticsearch or OpenSearch, as http://host:port or https://host:port. With several, requests fail over when a node is unavailable. If empty, the cell uses its embedded search index"`
	Username     string        `yaml:"username" doc:"user for basic authentication; requires password_file. The user needs the cluster privileges monitor and manage_index_templates, and the index privileges manage, read and write on PREFIX and PREFIX-*. Omit with an API key or a cluster without security"`
	PasswordFile string        `yaml:"password_file" doc:"file containing the user's password (a trailing newline is ignored); must be set together with username"`
	APIKeyFile   string        `yaml:"api_key_file" doc:"file containing a base64-encoded API key; an alternative to username that needs the same privileges"`
	CAFile       string        `yaml:"ca_file" doc:"PEM file with the CA certificates that verify https addresses; if empty, the system's CAs are used"`
	CertFile     string        `yaml:"cert_file" doc:"PEM client certificate file for mutual TLS; requires key_file"`
	KeyFile      string        `yaml:"key_file" doc:"PEM private key file; must be set together with cert_file"`
	Prefix       string        `yaml:"prefix" doc:"prefix of index, alias and template names: lower-case letters, digits, underscores and hyphens, starting with a letter. A cell refuses the prefix of another cell. If empty, the cell uses parley_CELL, with underscores for hyphens, or parley if it was first started by release 0.2.0 or earlier"`
	Shards       int           `yaml:"shards" doc:"primary shards per new index, 1 to 64; 0 selects the default. An index holds one calendar quarter, or one decade of old messages, and each workspace uses one shard. Elastic recommends 10 to 50 GB per shard, about 50 million messages; extra shards waste memory"`
	Replicas     *int          `yaml:"replicas" doc:"replicas per shard, 0 to 5; if unset and OpenSearch balances zones, one copy per zone. With 0, the index must be rebuilt after the loss of a node"`
	RequestMax   time.Duration `yaml:"request_max" doc:"timeout for one request, 1s to 2m; 0 selects the default. It mainly affects indexing, which retries bulk requests that time out; searches have a much shorter timeout. The wait for response headers is always limited to 30s"`
	// Via maps node addresses to the addresses to dial instead. It is set from stores.via.
	Via detour.Map `yaml:"-"`
	// Owner is the cell that uses the prefix. If it is set, the driver refuses the prefix of another cell.
	Owner storeowner.Claim `yaml:"-"`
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

// WithDefaults returns a copy of c with the defaults that Open applies to unset fields.
func (c Config) WithDefaults() Config {
	if c.Prefix == "" {
		c.Prefix = defaultPrefix
	}
	if c.Shards == 0 {
		c.Shards = 1
	}
	if c.RequestMax == 0 {
		c.RequestMax = defaultRequestTimeout
	}
	return c
}

// Validate reports all invalid fields. It reads no files.
func (c Config) Validate() error {
	c = c.WithDefaults()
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
	if c.Replicas != nil && (*c.Replicas < 0 || *c.Replicas > maxReplicas) {
		bad("replicas", "must be 0 to %d, not %d", maxReplicas, *c.Replicas)
	}
	if c.RequestMax < time.Second || c.RequestMax > maxRequestTimeout {
		bad("request_max", "must be 1 s to %s, not %s", maxRequestTimeout, c.RequestMax)
	}
	return errors.Join(faults...)
}

// secrets holds the sources of the credentials and of the TLS config.
type secrets struct {
	password, apiKey *credential.Source[string]
	tls              func() *tls.Config
}

func (c Config) loadSecrets(log *slog.Logger) (s secrets, err error) {
	var passwordErr, keyErr, tlsErr error
	s.password, passwordErr = credential.Secret("password_file", c.PasswordFile, log)
	s.apiKey, keyErr = credential.Secret("api_key_file", c.APIKeyFile, log)
	s.tls, tlsErr = credential.Files{CA: c.CAFile, Cert: c.CertFile, Key: c.KeyFile}.TLS(log)
	return s, errors.Join(passwordErr, keyErr, tlsErr)
}

func (s *secrets) transport(via detour.Map) *http.Transport {
	plain := &detour.Dialer{Via: via, Net: net.Dialer{Timeout: dialTimeout}}
	secure := &detour.Dialer{Via: via, Net: net.Dialer{Timeout: 2 * dialTimeout}, TLS: s.tls} // includes the handshake
	return &http.Transport{
		DialContext: plain.DialContext, DialTLSContext: secure.DialContext,
		MaxConnsPerHost: connsMax, MaxIdleConnsPerHost: connsMax, IdleConnTimeout: idleConnTimeout, ResponseHeaderTimeout: responseHeaderTimeout,
	}
}

// authenticator adds the current credentials to each request.
type authenticator struct {
	user    string
	secrets *secrets
	next    http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (a authenticator) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if a.user != "" {
		r.SetBasicAuth(a.user, a.secrets.password.Get())
	} else if key := a.secrets.apiKey.Get(); key != "" {
		r.Header.Set("Authorization", "ApiKey "+key)
	}
	return a.next.RoundTrip(r)
}
