package roles

import (
	"parley/cell/api"
	"parley/cell/feature/authorindex"
	"parley/cell/feature/erasure"
	"parley/cell/store/readstate"
	"parley/internal/server/lifecycle"
)

// wireErasure runs the jobs that erase users. Every process with gateways polls for them, but only one runs
// them at a time.
func (w *cell) wireErasure(d *api.Deps, marks readstate.Store) {
	s := erasure.New(erasure.Deps{
		Process: w.leaseHolder(), Directory: d.Roles, Channels: d.Channels, Authors: d.Exports.Authors, Files: d.Files, Records: marks,
		Admission: d.Admission, Jobs: w.jobs, Now: d.Now, Log: d.Log,
	})
	d.Erasure = s
	w.metrics.newRegistry("erasure").MustRegister(s.Collectors()...)
	w.add(lifecycle.Part{Name: "user erasure", Run: s.Run})
}

// wireAuthorIndex sets up the index that erasures and personal exports use, and the job that updates it.
func (w *cell) wireAuthorIndex(marks readstate.Store) *authorindex.Index {
	index := &authorindex.Index{Directory: w.cached, Channels: w.servers, Messages: w.messages, Records: marks}
	job := &authorindex.Job{Index: index, History: w.history, Process: w.leaseHolder(), Jobs: w.jobs, Log: w.log}
	w.add(lifecycle.Part{Name: "author index", Run: job.Run})
	return index
}
