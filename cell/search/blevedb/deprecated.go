// Package blevedb forwards to package embedded, which has replaced the Bleve search index.
//
// Deprecated: Use [parley/cell/search/embedded]. To rebuild the indexes that Bleve wrote, use
// [parley/cell/search/upgrade].
package blevedb

import (
	"io/fs"
	"log/slog"
	"os"

	"parley/cell/search/embedded"
	"parley/internal/problem"
)

// Config configures the index.
//
// Deprecated: Use [embedded.Config].
type Config struct {
	Dir     string       `yaml:"dir"`
	OpenMax int          `yaml:"open_max"`
	Log     *slog.Logger `yaml:"-"`
}

// Validate reports all invalid fields.
func (c Config) Validate() error { return c.embedded().Validate() }

func (c Config) embedded() embedded.Config {
	return embedded.Config{Dir: c.Dir, OpenMax: c.OpenMax, Log: c.Log}
}

// DB manages all search indexes of a cell.
//
// Deprecated: Use [embedded.DB].
type DB = embedded.DB

// Open opens an embedded index. It refuses a directory that Bleve wrote, which would appear empty.
//
// Deprecated: Use [embedded.Open].
func Open(cfg Config) (*DB, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if found, _ := fs.Glob(os.DirFS(cfg.Dir), "*/*/*/root.bolt"); len(found) > 0 { // fails only for a malformed pattern
		return nil, problem.New(problem.Unsupported, "cannot open search index %s: Bleve wrote it; rebuild it in another directory with package upgrade", cfg.Dir)
	}
	return embedded.Open(cfg.embedded())
}
