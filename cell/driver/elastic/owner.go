package elastic

import (
	"context"
	"encoding/json"
	"net/http"

	"parley/cell/store/storeowner"
)

// The keys of the owner in the index template's _meta. A release that does not know one removes it when it starts.
const (
	ownerKey   = "parley_cell"
	clusterKey = "parley_cluster"
)

// verifyOwner returns an error if the prefix has another owner. Otherwise it returns the record that it has and the one that it needs.
func (c *client) verifyOwner(ctx context.Context, prefix string, claim storeowner.Claim) (found, want storeowner.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	return claim.Verify(ctx, storeowner.Store{
		Key: "stores.elasticsearch.prefix", Name: "prefix " + prefix, TakeOver: storeowner.EngineTakeOver,
		Owner: func(ctx context.Context) (storeowner.Record, error) {
			metas, err := c.templateMetas(ctx, prefix)
			var cell, cluster string // each stays empty without its key
			for _, meta := range metas {
				_ = json.Unmarshal(meta[ownerKey], &cell)
				_ = json.Unmarshal(meta[clusterKey], &cluster)
			}
			return storeowner.ParseRecord(cell, cluster), err
		},
		InUse: func(ctx context.Context) (bool, error) {
			indexes, err := c.schemas(ctx, prefix)
			if err != nil {
				return false, setupError(err, "inspect the indexes with prefix "+prefix, "the index privilege manage")
			}
			return len(indexes) > 0, nil
		},
	})
}

// checkIndexesAndOwner returns a check that the prefix belongs to Parley, and not to another cell or cluster.
func checkIndexesAndOwner(claim storeowner.Claim) func(*client, context.Context, string) error {
	return func(c *client, ctx context.Context, prefix string) error {
		if err := c.checkIndexes(ctx, prefix); err != nil {
			return err
		}
		_, _, err := c.verifyOwner(ctx, prefix, claim)
		return err
	}
}

// RecordOwner records claim as the owner of the prefix unless it has one. It fails if the prefix has another owner. Start must
// have succeeded.
func (d *DB) RecordOwner(ctx context.Context, claim storeowner.Claim) error {
	found, want, err := d.verifyOwner(ctx, d.cfg.Prefix, claim)
	if err != nil {
		return err
	}
	if found != want {
		return d.installTemplate(ctx, claim)
	}
	d.owner.Store(&found) // another process may have written it
	return nil
}

// installTemplate verifies the owner, and creates or updates the index template. Of two cells that start together, only one can
// create it, and the other then finds the owner.
func (d *DB) installTemplate(ctx context.Context, claim storeowner.Claim) error {
	found, want, err := d.verifyOwner(ctx, d.cfg.Prefix, claim)
	if err != nil {
		return err
	}
	if !claim.RecordsAtStart() {
		want = found
	}
	if found.Cell == "" && want.Cell != "" {
		if err := d.sendTemplate(ctx, want, true); statusOf(err) != http.StatusBadRequest {
			d.owner.Store(&want)
			return d.templateError(err)
		}
		if _, want, err = d.verifyOwner(ctx, d.cfg.Prefix, claim); err != nil {
			return err
		}
	}
	d.owner.Store(&want)
	return d.putTemplate(ctx)
}
