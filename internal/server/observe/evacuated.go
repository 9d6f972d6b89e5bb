package observe

import (
	"slices"
	"sync/atomic"
	"time"

	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// evacuatedTTL is how long an evacuation lasts after the leader last confirmed it. It covers an election, and a longer
// outage of the control plane returns every process to service.
const evacuatedTTL = 30 * time.Second

// Evacuated holds the newest list of evacuations that a process has received. The zero value lists none.
type Evacuated struct{ latest atomic.Pointer[sentList] }

type sentList struct {
	cellapi.Evacuated
	sent time.Time
}

// Set stores a list, unless it is nil or a newer one is known.
func (e *Evacuated) Set(list *cellapi.Evacuated) {
	if list == nil {
		return
	}
	next := &sentList{*list, time.Now().Add(-list.Age)}
	if was := e.latest.Load(); was == nil || was.sent.Before(next.sent) {
		e.latest.CompareAndSwap(was, next) // a concurrent list is about as new
	}
}

// Get returns the list, or nil if it has expired.
func (e *Evacuated) Get() *cellapi.Evacuated {
	latest := e.latest.Load()
	if latest == nil || time.Since(latest.sent) > evacuatedTTL {
		return nil
	}
	return &cellapi.Evacuated{Gateways: latest.Gateways, Edges: latest.Edges, Age: time.Since(latest.sent)}
}

// HasGateway reports whether a gateway is evacuated.
func (e *Evacuated) HasGateway(cell topology.CellID, id topology.GatewayID) bool {
	latest, gateway := e.latest.Load(), cellapi.GatewayRef{Cell: cell, ID: id}
	return latest != nil && slices.Contains(latest.Gateways, gateway) && time.Since(latest.sent) <= evacuatedTTL
}

// HasEdge reports whether an edge is evacuated.
func (e *Evacuated) HasEdge(id topology.EdgeID) bool {
	latest := e.latest.Load()
	return latest != nil && slices.Contains(latest.Edges, id) && time.Since(latest.sent) <= evacuatedTTL
}
