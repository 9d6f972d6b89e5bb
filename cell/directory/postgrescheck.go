package directory

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"

	"github.com/jackc/pgx/v5/pgconn"

	"parley/internal/problem"
)

// minPostgresVersion is the oldest Postgres release with upstream support.
const minPostgresVersion = 14_00_00

// Check connects to the database and reports every problem that would prevent opening a directory
// there. It changes nothing.
func Check(ctx context.Context, cfg Config) error {
	return cfg.withConnection(ctx, func(ctx context.Context, cfg Config, db *sql.DB) error {
		_, err := cfg.inspect(ctx, db)
		return err
	})
}

// withConnection calls do with the configuration's defaults filled in, a connection and a deadline.
func (c Config) withConnection(ctx context.Context, do func(context.Context, Config, *sql.DB) error) error {
	if err := c.Validate(); err != nil {
		return err
	}
	c = c.withDefaults()
	cc, err := c.connector(nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.ConnectTimeout+c.CallMax)
	defer cancel()
	db := newPool(cc, 1)
	defer func() { _ = db.Close() }() // no queries are in flight
	return do(ctx, c, db)
}

// describe identifies the database in error messages.
func (c Config) describe() string {
	cc, err := c.connConfig()
	if err != nil {
		return cmp.Or(c.URL, c.Host)
	}
	return fmt.Sprintf("%s:%d/%s", cc.Host, cc.Port, cc.Database)
}

// inspect validates the server and the tables. It returns the zero state if there are no tables yet.
func (c Config) inspect(ctx context.Context, db *sql.DB) (schemaState, error) {
	fault := func(format string, args ...any) error {
		return problem.New(problem.Precond, "postgres %s: %s", c.describe(), fmt.Sprintf(format, args...))
	}
	if err := db.PingContext(ctx); err != nil {
		return schemaState{}, c.connectError(err)
	}
	s, err := c.loadServerInfo(ctx, db)
	if err != nil {
		return schemaState{}, problem.Wrap(err, problem.Unavailable, "postgres %s: failed to read the server settings and schema", c.describe())
	}
	return s.schemaState, errors.Join(append(c.checkServer(s, fault), c.checkTables(s, fault)...)...)
}

// connectError wraps a connection failure with its likely cause and remedy.
func (c Config) connectError(err error) error {
	user := c.User
	if cc, err := c.connConfig(); err == nil {
		user = cc.User
	}
	wrap := func(format string, args ...any) error {
		return problem.Wrap(err, problem.Unavailable, "postgres %s: %s", c.describe(), fmt.Sprintf(format, args...))
	}
	switch state := sqlState(err); {
	case state == "28P01":
		return wrap("password authentication failed for %s; check password_file, or create the role", user)
	case state == "28000":
		return wrap("login denied for %s (%s); create the role, or allow it in pg_hba.conf", user, messageOf(err))
	case state == "3D000":
		return wrap("no such database; create it with CREATE DATABASE")
	case state == "42501":
		return wrap("%s is not allowed to connect to the database; GRANT CONNECT ON DATABASE to the role", user)
	case state == stateManyConns:
		return wrap("too many connections; raise the server's max_connections, or lower max_conns")
	case state == stateStarting:
		return wrap("the server is starting up; try again shortly")
	case state != "":
		return wrap("the server rejected the connection: %s", messageOf(err))
	}
	var dns *net.DNSError
	var unknown x509.UnknownAuthorityError
	var name x509.HostnameError
	var cert *tls.CertificateVerificationError
	switch {
	case errors.As(err, &dns):
		return wrap("cannot resolve the host name; check host and DNS")
	case errors.As(err, &unknown), errors.As(err, &name), errors.As(err, &cert):
		return wrap("the server's certificate is not trusted; check ca_file and the server's certificate")
	case strings.Contains(err.Error(), "remote error: tls:"), strings.Contains(err.Error(), "unknown certificate authority"):
		return wrap("the server rejected the client certificate; check cert_file and key_file, or the server's ssl_ca_file")
	case strings.Contains(err.Error(), "server refused TLS") && c.requiresTLS():
		return wrap("the server does not accept TLS; set ssl = on in its configuration, or remove ca_file")
	case c.CertFile != "" && isClosedByPeer(err): // the connection may close before the TLS alert is read
		return wrap("the server closed the connection and may have rejected the client certificate; check cert_file and key_file, or the server's ssl_ca_file")
	case strings.Contains(err.Error(), "read only connection"):
		return wrap("the server is a standby or read-only; connect to the primary")
	case errors.Is(err, context.DeadlineExceeded), isTimeout(err):
		return wrap("no response within %v; check that Postgres is running at this address", c.ConnectTimeout)
	default:
		return wrap("the server is unreachable or is not Postgres; check host and port, and that the server is running")
	}
}

func isClosedByPeer(err error) bool {
	causes := []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func isTimeout(err error) bool {
	var n net.Error
	return errors.As(err, &n) && n.Timeout()
}

func messageOf(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Message
	}
	return err.Error()
}
