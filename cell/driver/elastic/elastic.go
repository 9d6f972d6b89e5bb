// Package elastic implements search.Index on Elasticsearch 8 or 9 and on OpenSearch 2 or 3. It uses only plain indexes, aliases
// and bulk requests, because not every build supports data streams, scripts, reindexing or update
// by query. Elasticsearch only splits on whitespace; package text does all other analysis. The
// package exposes no types of the client library.
//
// # Indexes
//
// There is one index per calendar quarter, chosen by the message's timestamp. That timestamp never
// changes, so all versions of a message go to one index, where external versioning orders them. A
// size-based rollover would put an edit in a different index than the original. Messages that are
// more than a year old on arrival come from an import or a workspace move. They go to one index per
// decade, to avoid many small indexes, unless their quarter already has an index.
//
// Reads use the alias PREFIX, which covers all indexes. Each index has its own write alias, such as
// PREFIX-2026q1 or PREFIX-2010q1to2019q4, and a numbered name such as PREFIX-2026q1-000001, so that
// it can be replaced.
//
// Within an index, all documents of a workspace are routed to one shard. A document ID consists of
// the workspace, generation and message ID.
package elastic

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/store/search"
	"parley/cell/store/storeowner"
	"parley/internal/problem"
)

// DB manages a cell's indexes in an Elasticsearch cluster.
type DB struct {
	*client
	cfg Config
	log *slog.Logger

	gate  *startGate
	owner atomic.Pointer[storeowner.Record] // the owner that the index template must name; nil before Start

	mu      sync.Mutex
	aliases map[string]string // write aliases known to exist, by quarter and by their own name
}

var _ search.Index = (*DB)(nil)

// Open runs the same checks as Ready, installs the index template and returns the DB.
func Open(ctx context.Context, cfg Config, log *slog.Logger) (*DB, error) {
	d, err := New(cfg, log)
	if err != nil {
		return nil, err
	}
	if err = d.Ready(ctx); err == nil {
		err = d.Start(ctx)
	}
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// New returns a DB without contacting the cluster. Until Start succeeds, its operations fail as they
// do when no node is reachable.
func New(cfg Config, log *slog.Logger) (*DB, error) {
	cfg = cfg.WithDefaults()
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s, err := cfg.loadSecrets(log)
	if err != nil {
		return nil, err
	}
	c, err := newClient(&cfg, &s, cfg.Addresses)
	if err != nil {
		return nil, err
	}
	c.log = log
	d := &DB{client: c, cfg: cfg, log: log, aliases: map[string]string{}}
	d.gate = &startGate{next: c.nodes.transport}
	c.nodes.transport = d.gate
	return d, nil
}

// Close closes the connections. No operation may be in flight.
func (d *DB) Close() error {
	d.close()
	return nil
}

func (d *DB) putTemplate(ctx context.Context) error {
	owner := *cmp.Or(d.owner.Load(), &storeowner.Record{})
	return d.templateError(d.sendTemplate(ctx, owner, false))
}

// templateError wraps the error of a request that installs the index template. err may be nil.
func (d *DB) templateError(err error) error {
	if zones := requiredZones(err); zones > 0 {
		return errUnbalanced(zones)
	}
	if statusOf(err) == http.StatusBadRequest {
		return problem.Wrap(err, problem.Invalid, "elasticsearch rejected the index template %s: %v; if another template matches the same index names, choose another prefix", d.cfg.Prefix, err)
	}
	if err != nil {
		return setupError(err, "install the index template "+d.cfg.Prefix, templatePrivilege)
	}
	return nil
}

// A quarter gets its own index if its first message is at most quarterMaxAge old on arrival.
// Otherwise its messages go to the decade's index.
const (
	quarterMaxAge  = 366 * 24 * time.Hour
	yearsPerDecade = 10
)

// quarterAlias returns the write alias for the quarter that contains t.
func (d *DB) quarterAlias(t time.Time) string {
	return fmt.Sprintf("%s-%04dq%d", d.cfg.Prefix, t.Year(), (int(t.Month())+2)/3)
}

// decadeAlias returns the write alias for the decade that contains t. It must match the pattern of
// the index template that earlier releases installed.
func (d *DB) decadeAlias(t time.Time) string {
	from := t.Year() / yearsPerDecade * yearsPerDecade
	return fmt.Sprintf("%s-%04dq1to%04dq4", d.cfg.Prefix, from, from+yearsPerDecade-1)
}

// writeAlias returns the write alias for a timestamp in Unix microseconds, creating the index if
// necessary.
func (d *DB) writeAlias(ctx context.Context, us int64) (string, error) {
	t := time.UnixMicro(us).UTC()
	quarter := d.quarterAlias(t)
	if alias := d.cachedAlias(quarter); alias != "" {
		return alias, nil
	}
	alias := quarter
	if time.Since(t) > quarterMaxAge {
		found, err := d.schemas(ctx, quarter)
		if err != nil {
			return "", wrapError(err, "inspecting index "+quarter)
		}
		if len(found) == 0 {
			alias = d.decadeAlias(t)
		}
	}
	if d.cachedAlias(alias) == "" {
		if err := d.ensureIndex(ctx, alias); err != nil {
			return "", err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.aliases[quarter], d.aliases[alias] = alias, alias
	return alias, nil
}

func (d *DB) cachedAlias(name string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.aliases[name]
}

// ensureIndex creates the index for a write alias if it does not exist.
func (d *DB) ensureIndex(ctx context.Context, alias string) error {
	if err := d.restoreTemplate(ctx); err != nil {
		return err
	}
	// All processes use the same name, so the loser of a race finds the existing index.
	err := d.do(ctx, esapi.IndicesCreateRequest{Index: alias + "-000001", Body: createIndexBody(alias)}, nil)
	if statusOf(err) != http.StatusBadRequest {
		return wrapError(err, "creating index "+alias)
	}
	found, lookupErr := d.schemas(ctx, alias)
	if lookupErr != nil {
		return wrapError(lookupErr, "inspecting index "+alias)
	}
	if len(found) == 0 {
		return wrapError(err, "creating index "+alias)
	}
	return validateIndexes(found, d.cfg.Prefix)
}

// clearAliasCache makes the next write check again that its index exists.
func (d *DB) clearAliasCache() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.aliases)
}
