package api_test

import "parley/cell/api"

func (c *cell) addExport(*api.Deps) {}

func exportRights() rights { return rights{} }
