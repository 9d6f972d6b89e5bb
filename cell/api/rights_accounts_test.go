package api_test

import "parley/cell/api"

func (c *cell) addAccounts(*api.Deps) {}

func accountsRights() rights { return rights{} }
