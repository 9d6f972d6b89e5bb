// Package quorum is the baseline for a cell on Cassandra: a minimal client that inserts each row
// with a plain quorum write.
package quorum

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/gocql/gocql"

	"parley/internal/problem"
)

// Config configures a Client.
type Config struct {
	Hosts      []string // host:port of each node
	Datacenter string
	Rows       int // rows per post, each in a separate partition
	Bytes      int // blob size per row
}

// Client is a connected baseline client. It is safe for concurrent use.
type Client struct {
	cfg  Config
	s    *gocql.Session
	blob []byte
}

// Timeouts and connection count. The settings match those of the Cassandra store.
const (
	openTimeout  = time.Minute
	writeTimeout = 10 * time.Second
	conns        = 2
)

const insert = `INSERT INTO post (channel, kind, rev, body) VALUES (?, ?, ?, ?)`

// Open connects to Cassandra and creates a keyspace with one table.
func Open(ctx context.Context, cfg Config) (*Client, error) {
	c := &Client{cfg: cfg, blob: []byte(strings.Repeat("x", cfg.Bytes))}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	first, err := cfg.session("")
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "the baseline client cannot connect to Cassandra")
	}
	err = first.Query(fmt.Sprintf(`CREATE KEYSPACE IF NOT EXISTS floor WITH replication = {'class': 'NetworkTopologyStrategy', '%s': %d}`,
		cfg.Datacenter, len(cfg.Hosts))).WithContext(ctx).Exec()
	if err == nil {
		err = first.Query(`CREATE TABLE IF NOT EXISTS floor.post (channel int, kind int, rev bigint, body blob, PRIMARY KEY ((channel, kind), rev))
			WITH compaction = {'class': 'UnifiedCompactionStrategy', 'scaling_parameters': 'T4'}`).WithContext(ctx).Exec()
	}
	first.Close()
	if err == nil {
		c.s, err = cfg.session("floor")
	}
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot create the baseline table")
	}
	return c, nil
}

// session opens a session with a new host selection policy, because sessions cannot share one.
func (c Config) session(keyspace string) (*gocql.Session, error) {
	cl := gocql.NewCluster(c.Hosts...)
	cl.Keyspace, cl.Consistency, cl.Timeout, cl.NumConns = keyspace, gocql.Quorum, writeTimeout, conns
	cl.PoolConfig.HostSelectionPolicy = gocql.TokenAwareHostPolicy(gocql.DCAwareRoundRobinPolicy(c.Datacenter))
	return cl.CreateSession()
}

// Post writes the rows of a channel's nth post concurrently and waits until all have reached a
// quorum.
func (c *Client) Post(ctx context.Context, channel int, n int64) error {
	errs := make(chan error, c.cfg.Rows)
	for kind := range c.cfg.Rows {
		go func() {
			errs <- c.s.Query(insert, channel, kind, n, c.blob).WithContext(ctx).Exec()
		}()
	}
	var failed error
	for range c.cfg.Rows {
		if err := <-errs; err != nil {
			failed = err
		}
	}
	return failed
}

// Close disconnects.
func (c *Client) Close() { c.s.Close() }
