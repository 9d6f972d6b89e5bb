package api_test

import (
	"parley/cell/api"
	"parley/cell/pebbledb"
)

func (c *cell) addRetention(*api.Deps, *pebbledb.DB) {}

func retentionRights() rights { return rights{} }
