// Package elastic is search.Index on Elasticsearch 8, with plain indexes, aliases
// and bulks only: no data streams, scripts, reindexing or updates by query, which
// not every build of it has, and no analysis but that at white space, as package
// text has done the rest. The client's types stay in here.
//
// # Indexes
//
// There is one per quarter of a year, by the time of the message, which never
// changes: so a message's versions meet in one index, and Elasticsearch's external
// versions hold for it. A rollover by size would put an edit into another index
// than the message. What is over a year old and comes now was imported, or moved here:
// it goes into one index per decade, as quarters of it would be many and small. A quarter
// that has its index keeps it, however old.
//
// All are behind the alias PREFIX for reading; each is written through an alias of its
// own, PREFIX-2026q1 or PREFIX-2010q1to2019q4, and is called PREFIX-2026q1-000001, so that
// another may take its place.
//
// All of a workspace is routed to one shard of each. A document's id is workspace,
// generation and message id.
package elastic

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/search"
	"parley/internal/problem"
)

// DB is a cell's indexes in a cluster.
type DB struct {
	*client
	cfg Config
	log *slog.Logger

	mu      sync.Mutex
	aliases map[string]string // by quarter, and by its own name: the write alias that is known to be there
}

var _ search.Index = (*DB)(nil)

// Open asks what Ready asks, puts the index template, and serves.
func Open(ctx context.Context, cfg Config, log *slog.Logger) (*DB, error) {
	cfg = cfg.defaults()
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	if err := Ready(ctx, cfg); err != nil {
		return nil, err
	}
	s, err := cfg.loadSecrets()
	if err != nil {
		return nil, err
	}
	c, err := newClient(&cfg, &s, cfg.Addresses)
	if err != nil {
		return nil, err
	}
	d := &DB{client: c, cfg: cfg, log: log, aliases: map[string]string{}}
	if err := d.putTemplate(ctx); err != nil {
		c.close()
		return nil, err
	}
	return d, nil
}

// Close lets go of the connections. Nothing may be under way.
func (d *DB) Close() error {
	d.close()
	return nil
}

func (d *DB) putTemplate(ctx context.Context) error {
	err := d.do(ctx, esapi.IndicesPutIndexTemplateRequest{Name: d.cfg.Prefix, Body: template(&d.cfg)}, nil)
	if statusOf(err) == http.StatusBadRequest {
		return problem.Wrap(err, problem.Invalid, "elasticsearch refuses the index template %s: %v; if another template is for the same names, choose another prefix", d.cfg.Prefix, err)
	}
	return wrapError(err, "putting the index template")
}

// A quarter has an index of its own from its first message on, if that comes within recent.
// Later messages of it go to its decade's.
const (
	quarterMaxAge  = 366 * 24 * time.Hour
	yearsPerDecade = 10
)

// quarterAlias names the index of a time's quarter, as its write alias.
func (d *DB) quarterAlias(t time.Time) string {
	return fmt.Sprintf("%s-%04dq%d", d.cfg.Prefix, t.Year(), (int(t.Month())+2)/3)
}

// decadeAlias names that of its decade. It has to match the pattern of the template that earlier
// releases put.
func (d *DB) decadeAlias(t time.Time) string {
	from := t.Year() / yearsPerDecade * yearsPerDecade
	return fmt.Sprintf("%s-%04dq1to%04dq4", d.cfg.Prefix, from, from+yearsPerDecade-1)
}

// writeAlias is the write alias for messages of a time (µs). Its index is there.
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
			return "", wrapError(err, "looking at the index "+quarter)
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

// ensureIndex makes an index if there is none.
func (d *DB) ensureIndex(ctx context.Context, alias string) error {
	// Whoever comes second finds it there: the name is the same for all.
	err := d.do(ctx, esapi.IndicesCreateRequest{Index: alias + "-000001", Body: createIndexBody(alias)}, nil)
	if statusOf(err) != http.StatusBadRequest {
		return wrapError(err, "making the index "+alias)
	}
	found, lookupErr := d.schemas(ctx, alias)
	if lookupErr != nil {
		return wrapError(lookupErr, "looking at the index "+alias)
	}
	if len(found) == 0 {
		return wrapError(err, "making the index "+alias)
	}
	return validateIndexes(found, d.cfg.Prefix)
}

// clearAliasCache makes the next write look whether the indexes are there.
func (d *DB) clearAliasCache() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.aliases)
}
