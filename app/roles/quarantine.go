package roles

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"parley/cell/api"
	"parley/cell/chat/gateway"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/admin"
	"parley/internal/server/lifecycle"
	"parley/internal/version"
	"parley/regions"
)

// storeFaultMessage is the error that users get from a quarantined cell.
const storeFaultMessage = "the workspace is unavailable because of a storage failure; contact your administrator"

// quarantine runs a process that must not serve from its store, until the fault changes or ctx is
// done. It fails readiness and reports the fault to edges and the control plane. It runs no channel
// servers or background work, which would damage the surviving part of the store: the file sweeper,
// for example, deletes the files of posts that are not in the message log.
func (w *cell) quarantine(ctx context.Context, ready func(), fault *storeFault) error {
	remedy := "stop it and put the right data back, or see: parley cell remove-lost --help"
	switch {
	case fault.superseded:
		remedy = "see: parley cell remove-lost --help"
	case fault.retired:
		remedy = "stop it, and start it with empty stores to use the name again"
	case fault.rollback.ID != 0:
		remedy = "workspaces without one will be locked if they may have lost changes; see: parley workspace review --help"
	}
	message := fmt.Sprintf("cell %s cannot serve: %s; %s", w.ID, fault.reason, remedy)
	w.log.Error("the cell cannot serve from its store", "reason", fault.reason, "remedy", remedy, "store", string(w.storeID), "dir", w.Dir)
	w.parts = []lifecycle.Part{certReloader(certificatesOf(w.identity), w.log)}
	if err := w.wireRegistry(); err != nil {
		return err
	}
	w.exportStoreFault(true)
	w.add(lifecycle.Part{Name: "store check", Run: func(ctx context.Context, ready func()) error { return w.watchStore(ctx, ready, fault) }})
	if !fault.retired { // the registrations of a retired store would replace those of the new cell with this name
		if err := w.wireRefusal(ctx, fault, message); err != nil {
			return err
		}
	}
	a := &admin.Server{Metrics: w.metrics, Check: func() error { return problem.New(problem.Unavailable, "%s", message) }}
	return w.serve(ctx, ready, a, w.log, w.parts)
}

// wireRefusal sets up gateways that refuse all requests, and the report of the fault.
func (w *cell) wireRefusal(ctx context.Context, fault *storeFault, message string) error {
	handler := api.Refuser(w.ID, w.cached, storeFaultMessage, message)
	if fault.rollback.ID != 0 {
		handler = w.withRollbackRoutes(ctx, handler)
	}
	for _, g := range w.Gateways {
		run, err := incarnation(w.Dir, time.Now())
		if err != nil {
			return err
		}
		links, err := gateway.NewRefuser(gateway.Config{
			ID: g.ID, Cell: w.ID, Incarnation: run, Listen: cmp.Or(g.LinkListen, g.LinkAddr), ResetKey: w.resetKey, Net: w.Net,
		}, w.identity.Server(pki.RoleEdge), storeFaultMessage, w.log)
		if err != nil {
			return err
		}
		w.add(lifecycle.Part{Name: "links", Run: links.Run})
		w.add(w.apiServer(g, handler))
		// Draining makes edges prefer the gateways of the cell's other processes, if any can serve.
		w.add(w.gatewayRegistration(regions.Gateway{
			ID: g.ID, Cell: w.ID, Zone: w.Zone, LinkAddr: g.LinkAddr, APIAddr: g.APIAddr, Incarnation: run, Draining: true,
		}))
	}
	if len(w.Servers)+len(w.Gateways) > 0 {
		w.add(lifecycle.Part{Name: "load report", Run: func(ctx context.Context, ready func()) error {
			ready()
			w.reportFault(ctx, fault)
			return nil
		}})
	}
	return nil
}

// reportFault publishes the fault in place of the process's load until ctx is done.
func (w *cell) reportFault(ctx context.Context, fault *storeFault) {
	t := time.NewTicker(loadHeartbeatTicks * loadInterval)
	defer t.Stop()
	for {
		r := regions.Load{Cell: w.ID, At: time.Now(), Whole: true, StoreFault: fault.reason, Rollback: fault.rollback}
		r.Version = version.Number
		if !fault.partial {
			r.Store = w.storeID
		}
		w.publishLoad(r)
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}
