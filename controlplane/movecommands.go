package controlplane

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/tracing"
	"parley/internal/wire/cellapi"
	"parley/migration"
	"parley/regions"
)

// MoveOrders sends move commands to cells.
type MoveOrders struct {
	client    *http.Client
	gateways  func() map[topology.CellID][]regions.Gateway // returns the last observed gateways
	preferred sync.Map                                     // cell → gateway that last responded, which is tried first
	// Tracer traces move commands; nil disables tracing.
	Tracer *tracing.Tracer
}

// NewMoveOrders returns a MoveOrders that sends commands over transport.
func NewMoveOrders(transport http.RoundTripper, gateways func() map[topology.CellID][]regions.Gateway) *MoveOrders {
	return &MoveOrders{client: &http.Client{Transport: transport, Timeout: commandTimeout}, gateways: gateways}
}

// Order implements migration.World. It tries the cell's gateways in turn until one succeeds.
func (w *MoveOrders) Order(ctx context.Context, m migration.Move, cell string, o cellapi.MoveOrder) (out cellapi.MoveState, err error) {
	gateways := w.gateways()
	if o.Step == "copy" || o.Step == cellapi.StepCompare {
		for _, g := range gateways[topology.CellID(m.From)] {
			o.From = append(o.From, g.APIAddr)
		}
	}
	body, err := json.Marshal(o)
	if err != nil {
		return out, err
	}
	err = problem.New(problem.Unavailable, "the cell has no registered gateway")
	last, _ := w.preferred.Load(cell)
	gs := slices.Clone(gateways[topology.CellID(cell)])
	slices.SortStableFunc(gs, func(a, b regions.Gateway) int {
		switch last {
		case a.ID:
			return -1
		case b.ID:
			return 1
		default:
			return 0
		}
	})
	trace := startCommandSpan(w.Tracer, m, cell, o.Step)
	defer func() { trace.End(err) }()
	for _, g := range gs {
		if out, err = w.send(ctx, g, topology.WorkspaceID(m.Workspace), trace.Parent(), body); err == nil {
			w.preferred.Store(cell, g.ID)
			return out, nil
		}
		if ctx.Err() != nil {
			break
		}
	}
	return out, err
}

func (w *MoveOrders) send(ctx context.Context, g regions.Gateway, ws topology.WorkspaceID, trace string, body []byte) (out cellapi.MoveState, err error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPut, "https://"+g.APIAddr+cellapi.PathMove(ws), bytes.NewReader(body))
	if err != nil {
		return out, err
	}
	q.Header.Set("Content-Type", "application/json")
	if trace != "" {
		q.Header.Set(tracing.Header, trace)
	}
	res, err := w.client.Do(q)
	if err != nil {
		return out, problem.Wrap(err, problem.Unavailable, "gateway %s did not respond", g.ID)
	}
	defer func() { _ = res.Body.Close() }() // a close error is harmless after reading
	text, err := io.ReadAll(io.LimitReader(res.Body, maxCommandResponseBytes))
	if err != nil {
		return out, err
	}
	if err := verifyResponder(res, g.Cell); err != nil {
		return out, err
	}
	if res.StatusCode != http.StatusOK {
		var d problem.Document
		if json.Unmarshal(text, &d) != nil || d.Kind == "" {
			return out, problem.New(problem.Unavailable, "gateway %s returned %s", g.ID, res.Status)
		}
		if d.Kind == problem.NotFound || d.Kind == problem.Method {
			return out, problem.New(problem.Unsupported, "the cell's build does not support moves; upgrade it first")
		}
		return out, problem.New(d.Kind, "%s", d.Detail)
	}
	return out, json.Unmarshal(text, &out)
}
