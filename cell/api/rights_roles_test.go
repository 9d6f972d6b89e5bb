package api_test

import "parley/cell/api"

func (c *cell) addRoles(*api.Deps) {}

func rolesRights() rights { return rights{} }
