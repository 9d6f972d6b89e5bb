package api_test

import (
	"parley/cell/api"
	"parley/cell/pebbledb"
)

func (c *cell) addFiles(*api.Deps, *pebbledb.DB) {}

func fileRights() rights { return rights{} }
