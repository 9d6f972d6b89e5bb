package kafka

import (
	"errors"
	"fmt"
	"net"
	"regexp"
	"strings"
	"time"

	"parley/internal/detour"
	"parley/internal/problem"
)

// Config configures the Kafka cluster that stores a cell's event log and read state journal.
type Config struct {
	Brokers     []string      `yaml:"brokers" doc:"bootstrap brokers as host:port, used to discover the others. One reachable broker is enough; list three for redundancy. If empty, the cell uses its embedded event log"`
	Prefix      string        `yaml:"prefix" doc:"prefix of topic and consumer group names: 1 to 200 ASCII letters, digits, dots, underscores and hyphens. Cells that share a cluster need different prefixes. After a change, the cell starts with empty topics"`
	Replication int           `yaml:"replication" doc:"replication factor, 1 to 9. With 3 or more, a write must reach two brokers (min.insync.replicas 2), so one broker may fail. With 1 or 2, a broker failure can make a partition unavailable or lose its data"`
	AppendMax   time.Duration `yaml:"append_max" doc:"timeout for one append including retries, 1s to 1m. A low value can expire during a leader failover (measured at up to 10s after a broker is killed); a high value blocks the writer for longer"`
	SessionMax  time.Duration `yaml:"session_max" doc:"consumer group session timeout, 6s to 5m. A member that sends no heartbeat for this long loses its partitions. A low value causes needless rebalances when a process stalls; a high value delays failover"`

	Username     string `yaml:"username" doc:"user for SASL/SCRAM authentication; requires password_file. Empty disables authentication"`
	PasswordFile string `yaml:"password_file" doc:"file containing the user's password (a trailing newline is ignored); must be set together with username"`
	Mechanism    string `yaml:"mechanism" doc:"SASL mechanism, scram-sha-512 or scram-sha-256; used only if username is set"`
	CAFile       string `yaml:"ca_file" doc:"PEM file with the CA certificates that verify the servers; setting it enables TLS"`
	CertFile     string `yaml:"cert_file" doc:"PEM client certificate file for mutual TLS; requires key_file and ca_file"`
	KeyFile      string `yaml:"key_file" doc:"PEM private key file; must be set together with cert_file"`

	// Via maps broker addresses to the addresses to dial instead. It is set from stores.via.
	Via detour.Map `yaml:"-"`
}

const (
	mechanism512 = "scram-sha-512"
	mechanism256 = "scram-sha-256"
)

// Default returns the production defaults. The caller must set Brokers.
func Default() Config {
	return Config{
		Prefix: "parley", Replication: 3, AppendMax: 15 * time.Second, SessionMax: 10 * time.Second,
		Mechanism: mechanism512,
	}
}

// Validate reports all invalid fields.
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, field, fault string) {
		if !ok {
			errs = append(errs, problem.Field("kafka."+field, "%s", fault))
		}
	}
	check(len(c.Brokers) > 0, "brokers", "must list at least one host:port")
	for _, b := range c.Brokers {
		host, port, err := net.SplitHostPort(b)
		check(err == nil && host != "" && port != "", "brokers", fmt.Sprintf("%q is not host:port", b))
	}
	check(regexp.MustCompile(`^[a-zA-Z0-9._-]{1,200}$`).MatchString(c.Prefix), "prefix", `must be 1 to 200 characters from a-z, A-Z, 0-9, ".", "_" and "-"`)
	check(c.Replication >= 1 && c.Replication <= 9, "replication", "must be 1 to 9")
	check(c.AppendMax >= time.Second && c.AppendMax <= time.Minute, "append_max", "must be 1 s to 1 min")
	check(c.SessionMax >= 6*time.Second && c.SessionMax <= 5*time.Minute, "session_max", "must be 6 s to 5 min")
	check((c.Username == "") == (c.PasswordFile == ""), "username", "must be set together with password_file")
	check(c.Username == "" || c.Mechanism == mechanism512 || c.Mechanism == mechanism256, "mechanism", "must be scram-sha-512 or scram-sha-256")
	check((c.CertFile == "") == (c.KeyFile == ""), "cert_file", "must be set together with key_file")
	check(c.CertFile == "" || c.CAFile != "", "cert_file", "requires ca_file, which enables TLS")
	return errors.Join(errs...)
}

// inSync returns the value of min.insync.replicas for the replication factor.
func (c Config) inSync() int {
	if c.Replication >= 3 {
		return 2
	}
	return 1
}

func (c Config) changesTopic() string   { return c.Prefix + ".changes" }
func (c Config) readStateTopic() string { return c.Prefix + ".readstate" }

// addresses formats the broker list for error messages.
func (c Config) addresses() string { return strings.Join(c.Brokers, ", ") }
