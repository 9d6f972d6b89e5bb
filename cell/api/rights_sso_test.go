package api_test

import "parley/cell/api"

func (c *cell) addSSO(*api.Deps) {}

func ssoRights() rights { return rights{} }
