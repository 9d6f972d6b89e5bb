//go:build engines

package directory

import (
	"errors"

	"github.com/jackc/pgx/v5"
)

// Trace reconnects an idle directory with a tracer, which sees every request except the watcher's polls.
func (d *Directory) Trace(cfg Config, tracer pgx.QueryTracer) error {
	cc, err := cfg.withDefaults().connector(nil)
	if err != nil {
		return err
	}
	cc.Tracer = tracer
	err = errors.Join(d.read.Close(), d.write.Close())
	d.read, d.write = newPool(cc, 1), newPool(cc, 1)
	return err
}
