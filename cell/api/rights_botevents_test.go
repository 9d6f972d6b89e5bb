package api_test

import "parley/cell/api"

func (c *cell) addBotEvents(*api.Deps) {}

func botEventsRights() rights { return rights{} }
