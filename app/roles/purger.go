package roles

import (
	"time"

	"parley/cell/purge"
	"parley/cell/purger"
	"parley/internal/lifecycle"
	"parley/internal/problem"
)

// purgeStores returns the purge interfaces of the cell's stores. The conformance suites ensure that
// every driver implements them.
func (s *stores) purgeStores() (purger.Stores, error) {
	out := purger.Stores{Log: s.messages, History: s.history}
	log, ok1 := s.messages.(purge.Channels)
	history, ok2 := s.history.(purge.Channels)
	out.Forgetting = []purge.Channels{log, history}
	var ok3, ok4 bool
	out.Reading, ok3 = s.marks.(purge.Reading)
	out.Index, ok4 = s.index.(purge.Index)
	if !ok1 || !ok2 || !ok3 || !ok4 {
		return out, problem.New(problem.Internal, "one of the stores %T, %T, %T and %T does not support purging deleted data", s.messages, s.history, s.marks, s.index)
	}
	return out, nil
}

// wirePurger sets up the purger, which removes deleted channels and workspaces from the stores.
// Every process with gateways runs one, but only one of them is active.
func (w *cell) wirePurger() error {
	s, err := w.purgeStores()
	if err != nil {
		return err
	}
	s.Files = w.files
	cfg := purger.Config{Name: w.leaseHolder(), Jobs: w.jobs}
	p := purger.New(cfg, w.cached, w.roster, s, time.Now, w.log)
	if err := w.metrics.newRegistry("purge").Register(p); err != nil {
		return err
	}
	w.add(lifecycle.Part{Name: "purge", Run: p.Run})
	w.add(lifecycle.Part{Name: "directory erasure", Run: w.directory.RunErasure})
	return nil
}
