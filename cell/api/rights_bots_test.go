package api_test

import "parley/cell/api"

func (c *cell) addBots(*api.Deps) {}

func botsRights() rights { return rights{} }
