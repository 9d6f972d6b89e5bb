package roles

import (
	"time"

	"parley/cell/purge"
	"parley/cell/purger"
	"parley/internal/lifecycle"
	"parley/internal/problem"
)

// purgeStores is the cell's stores as those that forget. Their drivers' suites see to it that
// each is one.
func (s *stores) purgeStores() (purger.Stores, error) {
	out := purger.Stores{Log: s.messages, History: s.history}
	log, ok1 := s.messages.(purge.Channels)
	history, ok2 := s.history.(purge.Channels)
	out.Forgetting = []purge.Channels{log, history}
	var ok3, ok4 bool
	out.Reading, ok3 = s.marks.(purge.Reading)
	out.Index, ok4 = s.index.(purge.Index)
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return out, problem.New(problem.Internal, "a store can't forget what is deleted: %T, %T, %T or %T", s.messages, s.history, s.marks, s.index)
	}
	return out, nil
}

// wirePurger makes what takes deleted channels and workspaces out of the stores: in each
// process with gateways, of which one does it.
func (w *cell) wirePurger() error {
	s, err := w.purgeStores()
	if err != nil {
		return err
	}
	cfg := purger.Config{Name: w.rosterConfig().Name}
	p := purger.New(cfg, w.cached, w.roster, s, time.Now, w.log)
	if err := w.metrics.newRegistry("purge").Register(p); err != nil {
		return err
	}
	w.add(lifecycle.Part{Name: "purge", Run: p.Run})
	return nil
}
