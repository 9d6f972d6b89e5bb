package elastic

import (
	"context"
	"net/http"

	"github.com/elastic/go-elasticsearch/v8/esapi"

	"parley/cell/search"
)

var _ search.Expunger = (*DB)(nil)

// Expunge implements search.Expunger. It starts a merge that Elasticsearch completes in the
// background. Elasticsearch retains the operations that a replica may still need for recovery,
// normally those of the last minute, so a later call removes these.
func (d *DB) Expunge(ctx context.Context) error {
	yes, no := true, false
	all := []string{d.cfg.Prefix}
	for _, r := range []request{
		// By default, the merge skips segments in which at most 10% of the documents are deleted.
		// Setting this here rather than in the template also covers existing indexes.
		esapi.IndicesPutSettingsRequest{Index: all, Body: jsonBody(object{"index.merge.policy.expunge_deletes_allowed": 0})},
		// A flush trims the translog, which holds whole documents, and releases deleted ones for merging.
		esapi.IndicesFlushRequest{Index: all},
		esapi.IndicesForcemergeRequest{Index: all, OnlyExpungeDeletes: &yes, WaitForCompletion: &no},
	} {
		err := d.do(ctx, r, nil)
		if statusOf(err) == http.StatusNotFound { // nothing has been indexed yet
			return nil
		}
		if err != nil {
			return wrapError(err, "expunging deleted documents")
		}
	}
	return nil
}
