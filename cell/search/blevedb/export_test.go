package blevedb

import (
	"time"

	"github.com/blevesearch/bleve/v2/document"

	"parley/cell/search"
)

// DocumentOf returns the document that Put passes to scorch.
func DocumentOf(d *search.Doc) *document.Document { return documentOf(d, time.Now()) }

// Break makes the open index panic on its next use.
func (d *DB) Break() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, p := range d.indexes {
		if err := p.engine.Close(); err != nil {
			return err
		}
		p.engine = nil
	}
	return nil
}
