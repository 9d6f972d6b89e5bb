package roles

import (
	"context"
	"net/http"
	"path/filepath"
	"time"

	"parley/cell/copies/recovery"
	"parley/cell/copies/replica"
	"parley/cell/copies/standby"
	"parley/cell/job/refill"
	"parley/internal/auth/pki"
	"parley/internal/checkpoint"
	"parley/internal/problem"
	"parley/internal/server/lifecycle"
	"parley/internal/server/observe"
	"parley/internal/server/repairs"
	"parley/internal/topology"
	"parley/internal/transport/link"
	"parley/internal/wire/cellapi"
)

// wireSender sets up replication to standbys. Every process needs it, because each may write to the
// directory. It starts before and stops after all writers.
func (w *cell) wireSender() error {
	requests := link.NewRequests(w.identity.Client(pki.RoleGateway), w.Net)
	w.probeWrites = observe.NewStore(func(ctx context.Context) error { return w.probeLog(ctx) }) // probeLog is set later
	w.sender = standby.NewSender(standby.SenderDeps{
		Directory: w.cached, Web: requests, Gateways: w.gatewayAddrs, Bus: w.bus, Log: w.log, Metrics: w.metrics.newRegistry("standby sender"),
		Checkpoints: w.checkpoints, LastSlowWrite: w.probeWrites.LastSlow,
	})
	w.cached.SetConfirmer(w.sender.ConfirmDirectory)
	w.add(lifecycle.Part{Name: "standby sender", Run: func(ctx context.Context, ready func()) error {
		defer func() { _ = requests.Close() }() // the requests in flight have been canceled
		return w.sender.Run(ctx, ready)
	}})
	return nil
}

// gatewayAddrs returns the API addresses of a cell's gateways from the registry's cache, which
// works without etcd and the control plane. It omits an evacuated gateway if there are others.
func (w *cell) gatewayAddrs(id topology.CellID) (addrs []string) {
	var evacuated []string
	for _, g := range w.registry.Gateways(id) {
		if w.evacuated.HasGateway(id, g.ID) {
			evacuated = append(evacuated, g.APIAddr)
		} else {
			addrs = append(addrs, g.APIAddr)
		}
	}
	if len(addrs) == 0 {
		return evacuated
	}
	return addrs
}

// forwardedMarks returns the read state store for writes that moves and standbys must copy.
func (w *cell) forwardedMarks() *standby.Forwarder {
	if w.forwarder == nil {
		w.forwarder = standby.NewForwarder(w.trackedMarks(), w.sender)
		if !w.Stores.postgres() { // a standby on engines loads users on demand
			w.forwarder.ReportOnline(w.presence)
		}
		w.add(lifecycle.Part{Name: "read state forwarder", Run: w.forwarder.Run})
	}
	return w.forwarder
}

// wireStandbys sets up the component that applies assignments and holds this cell's standbys.
func (w *cell) wireStandbys(target replica.Target) (*standby.Manager, error) {
	log, ok := w.messages.(interface{ ProbeWrite(context.Context) error })
	if !ok {
		return nil, problem.New(problem.Internal, "the message store %T does not support write probes", w.messages)
	}
	w.probeLog = log.ProbeWrite
	witness := &checkpoint.Witness{}
	w.add(lifecycle.Part{Name: "partner checkpoints", Run: func(ctx context.Context, ready func()) error {
		loaded := func() {
			if store, ok := w.messages.(checkpoint.WitnessStore); ok {
				if err := witness.StoreIn(ctx, store); err != nil {
					w.log.Warn("ignoring the checkpoints of partner cells in the message log", "err", err)
				}
			}
			ready()
		}
		witness.Persist(ctx, loaded, filepath.Join(w.Dir, "partner-checkpoints.json"), w.log)
		return nil
	}})
	w.files.OnRepair(func(what string) { repairs.Record(w.Dir, what, w.log) })
	m := standby.NewManager(standby.Deps{
		Cell: w.ID, Witness: witness, Target: target, Sender: w.sender, Channels: w.servers, Bus: w.bus, ProbeLog: log.ProbeWrite, DrainOutbox: w.roster.Drain,
		VerifyStores: w.verifyStores,
		AfterLoss: func(ctx context.Context, a cellapi.Assignment) error {
			deps := recovery.Deps{Directory: w.cached, Channels: w.servers, Marks: target.Marks, Now: time.Now}
			deps.Reindex = func(ctx context.Context, p topology.Place) error {
				return refill.RequestFor(ctx, w.directory, rollbackJob, p)
			}
			return recovery.AfterLoss(ctx, deps, a)
		},
		Log: w.log, Metrics: w.metrics.newRegistry("standbys"),
	})
	w.add(lifecycle.Part{Name: "standbys", Run: m.Run})
	if w.OnStart != nil {
		w.OnStart(m)
	}
	return m, nil
}

// restrictCellRole lets processes without a gateway call nothing but the standby's receiver.
func restrictCellRole(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		receiver := r.URL.Path == cellapi.PathConfirmations || r.URL.Path == cellapi.PathConfirmationStream
		if peer, err := replica.PeerOf(r); err == nil && peer.Role == pki.RoleCell && !receiver {
			problem.Write(w, problem.New(problem.Denied, "role %s is not allowed to call this endpoint", peer.Role))
			return
		}
		next.ServeHTTP(w, r)
	})
}
