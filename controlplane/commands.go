package controlplane

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/controlplane/state"
	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// cellCommand is what a cell is told about a workspace.
type cellCommand struct {
	workspace topology.WorkspaceID
	cell      topology.CellID
	body      cellapi.Order
	done      state.Type // what is recorded when the cell has answered
}

func openCommand(w state.Workspace) cellCommand {
	return cellCommand{topology.WorkspaceID(w.ID), topology.CellID(w.Cell), cellapi.Order{
		Epoch: topology.Epoch(w.Epoch), Generation: topology.Generation(w.Generation),
		Name: w.Name, Slug: w.Slug, State: cellapi.StateOpen,
	}, state.Activate}
}

func deleteCommand(d state.Deleted) cellCommand {
	return cellCommand{topology.WorkspaceID(d.ID), topology.CellID(d.Cell), cellapi.Order{
		Epoch: topology.Epoch(d.Epoch), Generation: topology.Generation(d.Generation),
		Name: d.Name, Slug: d.Slug, State: cellapi.StateDeleted,
	}, state.WorkspaceGone}
}

// runCommands tells cells to open the workspaces that were placed in them, and to
// delete those that were deleted, until each has said that it did. Each cell has a task
// of its own: one that does not answer must not hold up the others.
func (l *leader) runCommands(ctx context.Context) {
	requests := link.NewRequests(l.n.deps.Identity.Client(pki.RoleGateway), l.n.deps.Net)
	defer func() { _ = requests.Close() }() // nothing is under way
	web := &http.Client{Transport: requests, Timeout: commandTimeout}
	running := map[string]bool{}
	var all sync.WaitGroup
	defer all.Wait()
	for {
		grown := l.n.fsm.nextChange()
		var cells []string
		l.n.fsm.read(func(s *state.State) { cells = slices.Collect(maps.Keys(s.Cells)) })
		for _, cell := range cells {
			if !running[cell] {
				running[cell] = true
				all.Go(func() { l.runCellCommands(ctx, web, cell) })
			}
		}
		select {
		case <-grown:
		case <-ctx.Done():
			return
		}
	}
}

const (
	commandTimeout    = 5 * time.Second // one order to a gateway
	commandBackoffMin = 100 * time.Millisecond
	commandBackoffMax = 5 * time.Second
)

// runCellCommands gives a cell its orders, as they come, until ctx ends.
func (l *leader) runCellCommands(ctx context.Context, web *http.Client, cell string) {
	wait := commandBackoffMin
	for {
		grown := l.n.fsm.nextChange()
		_, _, _, statusChanged := l.liveEndpoints()
		if l.sendPending(ctx, web, cell) {
			wait = commandBackoffMin
			select {
			case <-grown:
			case <-ctx.Done():
				return
			}
			continue
		}
		retry := time.NewTimer(wait)
		wait = min(2*wait, commandBackoffMax)
		select {
		case <-statusChanged:
		case <-retry.C:
		case <-ctx.Done():
		}
		retry.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// errRejected is a cell's answer that it does not do as it is told.
var errRejected = errors.New("the cell refused")

// sendPending gives each order once, and reports whether all are done. A cell that does
// not answer for one is not asked about the rest.
func (l *leader) sendPending(ctx context.Context, web *http.Client, cell string) (all bool) {
	var todo []cellCommand
	l.n.fsm.read(func(s *state.State) {
		for _, w := range s.Creating(cell) {
			todo = append(todo, openCommand(w))
		}
		for _, d := range s.Owed(cell) {
			todo = append(todo, deleteCommand(d))
		}
	})
	all = true
	for _, o := range todo {
		err := l.executeCommand(ctx, web, o)
		if err == nil {
			continue
		}
		all = false
		if ctx.Err() != nil {
			break
		}
		l.n.log.Info("a cell has not done yet as it was told about a workspace; trying again", "workspace", o.workspace, "cell", cell, "state", o.body.State, "err", err)
		if !errors.Is(err, errRejected) {
			break
		}
	}
	return all
}

// executeCommand gives an order to the cell's gateways, one after the other until one has
// taken it, and records that.
func (l *leader) executeCommand(ctx context.Context, web *http.Client, o cellCommand) error {
	_, gateways, _, _ := l.liveEndpoints()
	body, err := json.Marshal(o.body)
	if err != nil {
		return err
	}
	err = problem.New(problem.Unavailable, "no gateway of the cell is registered")
	for _, g := range gateways[o.cell] {
		if err = sendCommand(ctx, web, g, o.workspace, body); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	_, _, err = l.n.propose(o.done, callerInfo{}, state.ActivateBody{ID: string(o.workspace), Epoch: uint64(o.body.Epoch)})
	return err
}

// maxCommandResponseBytes bounds what is read of a cell's answer.
const maxCommandResponseBytes = 4 << 10

func sendCommand(ctx context.Context, web *http.Client, g regions.Gateway, workspace topology.WorkspaceID, body []byte) (err error) {
	url := "https://" + g.APIAddr + cellapi.PathWorkspace(workspace)
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := web.Do(req)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, res.Body.Close()) }()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxCommandResponseBytes))
	if err != nil {
		return err
	}
	if res.StatusCode/100 != 2 {
		return fmt.Errorf("%w: %s: %s", errRejected, res.Status, text)
	}
	return verifyResponder(res, g.Cell)
}

// verifyResponder finds out that the address of a gateway has another tenant now: its answer
// says nothing about what the cell that was meant has done.
func verifyResponder(res *http.Response, cell topology.CellID) error {
	if res.TLS == nil {
		return problem.New(problem.Internal, "the answer came without TLS")
	}
	id, err := pki.PeerIdentity(*res.TLS)
	if err != nil {
		return err
	}
	if id.Cell != "" && id.Cell != cell {
		return problem.New(problem.Unavailable, "a gateway of cell %s answers there", id.Cell)
	}
	return nil
}
