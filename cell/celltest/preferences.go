package celltest

import (
	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// SetPreference stores the first JSON value of one of a user's preferences.
func (c *Cell) SetPreference(p topology.Place, u topology.UserID, name, value string) {
	r := readstate.Record{User: readstate.User{Place: p, ID: u}, Kind: readstate.KindPreference, Item: name, Version: 1, Value: value}
	c.Must(c.DB.ReadState().PutRecords(c.tb.Context(), []readstate.Record{r}))
}
