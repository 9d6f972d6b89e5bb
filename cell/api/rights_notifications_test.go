package api_test

import (
	"parley/cell/api"
	"parley/cell/pebbledb"
)

func (c *cell) addNotifications(*api.Deps, *pebbledb.DB) {}

func notificationRights() rights { return rights{} }
