package inject

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/chaos/canary"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/migration/convoy"
)

// Operator actions are retried until the fault's timeout, because another fault may block them for a while.

// maxMovePause is the write pause at which a move aborts. It is the control plane's default.
const maxMovePause = 5 * time.Second

// move moves workspaces, which the moves name with their target cells, and waits for the outcome.
func move(ctx context.Context, api API, moves ...*controlv1.Migration) error {
	plan := &convoy.Plan{Client: api, Pace: convoy.Pace{PauseMax: maxMovePause}, Moves: moves}
	return plan.Run(ctx, func(int, int, *controlv1.Migration) {})
}

// canaryConcurrency is the number of canaries that one fault moves or fails over at a time.
const canaryConcurrency = 4

// eachCanary retries an action on every canary, and takes its results as the evidence.
func (j *injection) eachCanary(ctx context.Context, act func(before, now *controlv1.Workspace) (string, error)) error {
	seen := make([]string, len(j.Canaries))
	var all errgroup.Group
	all.SetLimit(canaryConcurrency)
	for i, id := range j.Canaries {
		all.Go(func() error {
			var before *controlv1.Workspace
			return canary.Retry(ctx, canary.Recoverable, func() error {
				now, err := canary.Get(ctx, j.API, id)
				if err != nil {
					return err
				}
				before = cmp.Or(before, now)
				seen[i], err = act(before, now)
				return err
			})
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	j.evidence = strings.Join(slices.DeleteFunc(seen, func(s string) bool { return s == "" }), "; ")
	return nil
}

func (j *injection) moveCanaries(ctx context.Context) error {
	return j.eachCanary(ctx, func(before, w *controlv1.Workspace) (string, error) {
		if w.GetCell() == j.To {
			if before.GetCell() == j.To {
				return "", nil
			}
			return fmt.Sprintf("%s moved from %s to %s", w.GetSlug(), before.GetCell(), j.To), nil
		}
		m, err := j.nextMove(ctx, w)
		if err == nil {
			err = move(ctx, j.API, m)
		}
		return fmt.Sprintf("%s moved from %s to %s", w.GetSlug(), m.GetFrom(), m.GetTo()), err
	})
}

// nextMove returns the move of w to wait for. A fault that names no destination shares a running move,
// because a timeline may start moves faster than a growing canary can be copied.
func (j *injection) nextMove(ctx context.Context, w *controlv1.Workspace) (*controlv1.Migration, error) {
	if j.To == "" && j.ToRegion == "" {
		moves, err := operator.Migrations(ctx, j.API, w.GetId())
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(moves, isUndecided); i >= 0 {
			return moves[i], nil
		}
	}
	to, err := j.destination(ctx, w)
	return &controlv1.Migration{Workspace: w.GetId(), Slug: w.GetSlug(), From: w.GetCell(), To: to}, err
}

func isUndecided(m *controlv1.Migration) bool {
	return m.GetPhase() == "copying" || m.GetPhase() == "switching"
}

// destination returns the fault's cell or, going round the cells by name, the next one that accepts w.
func (j *injection) destination(ctx context.Context, w *controlv1.Workspace) (string, error) {
	if j.To != "" {
		return j.To, nil
	}
	cells, err := operator.Cells(ctx, j.API)
	if err != nil {
		return "", err
	}
	rank := func(c *controlv1.Cell) int {
		switch {
		case c.GetId() == j.ControlCell:
			return 2
		case c.GetId() < w.GetCell():
			return 1
		default:
			return 0
		}
	}
	slices.SortStableFunc(cells, func(a, b *controlv1.Cell) int { return cmp.Compare(rank(a), rank(b)) })
	err = fmt.Errorf("there is no other cell to move %s to", w.GetSlug())
	for _, c := range cells {
		if c.GetId() == w.GetCell() || cmp.Or(j.ToRegion, c.GetRegion()) != c.GetRegion() {
			continue
		}
		req := &controlv1.MoveWorkspaceRequest{Workspace: w.GetId(), ToCell: c.GetId(), Mutation: &controlv1.Mutation{DryRun: true}}
		if _, err = j.API.MoveWorkspace(ctx, req); err == nil {
			return c.GetId(), nil
		}
	}
	return "", err
}

// beforeEmptying records how to bring back the real workspaces of the targets, and returns the IDs of all
// their workspaces by cell.
func (j *injection) beforeEmptying(ctx context.Context, cordons bool) (map[string][]string, error) {
	var in map[string][]string
	if err := canary.Retry(ctx, canary.Recoverable, func() (err error) {
		in, err = j.contents(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	for _, n := range j.nodes {
		u := Undo{Broken: "workspaces have not moved back to " + n.String(), Refill: &Refill{Cell: n.Name}}
		u.Refill.Workspaces = slices.DeleteFunc(slices.Clone(in[n.Name]), func(id string) bool { return slices.Contains(j.Canaries, id) })
		cell, err := j.API.GetCell(ctx, &controlv1.GetCellRequest{Id: n.Name})
		switch {
		case err != nil:
			return nil, err
		case cell.GetCell().GetState() != "active":
			return nil, fmt.Errorf("%s is cordoned, so its workspaces could not move back", n)
		case cordons:
			u.Broken, u.Refill.Uncordon = n.String()+" may be cordoned, or lack workspaces that the drill drained", true
		}
		if err := j.beforeChange(u); err != nil {
			return nil, err
		}
	}
	return in, nil
}

// contents returns the IDs of the targets' workspaces by cell. It fails if emptying them would touch a
// workspace that the dry run did not list, or cancel someone's move.
func (j *injection) contents(ctx context.Context) (map[string][]string, error) {
	all, err := operator.Workspaces(ctx, j.API)
	if err != nil {
		return nil, err
	}
	in, planned := map[string][]string{}, map[string]string{}
	for _, w := range j.Planned {
		planned[w.GetId()] = w.GetCell()
	}
	for _, w := range all {
		if !hasCell(j.nodes, w.GetCell()) {
			continue
		}
		if planned[w.GetId()] != w.GetCell() && !slices.Contains(j.Canaries, w.GetId()) {
			return nil, fmt.Errorf("workspace %s was not in cell %s when the drill was planned", w.GetSlug(), w.GetCell())
		}
		in[w.GetCell()] = append(in[w.GetCell()], w.GetId())
	}
	return in, checkNoMoves(ctx, j.API, j.nodes)
}

func hasCell(cells []Node, name string) bool {
	return slices.ContainsFunc(cells, func(n Node) bool { return n.Name == name })
}

// checkNoMoves fails while a workspace is moving from or to one of the cells.
func checkNoMoves(ctx context.Context, api API, cells []Node) error {
	moves, err := operator.Migrations(ctx, api, "")
	for _, m := range moves {
		if isUndecided(m) && (hasCell(cells, m.GetFrom()) || hasCell(cells, m.GetTo())) {
			return fmt.Errorf("move %d of workspace %s has not finished", m.GetNumber(), m.GetSlug())
		}
	}
	return err
}

func (j *injection) drain(ctx context.Context) error {
	in, err := j.beforeEmptying(ctx, true)
	if err != nil {
		return err
	}
	var seen []string
	for _, n := range j.nodes {
		err := canary.Retry(ctx, canary.Recoverable, func() error {
			plan, err := convoy.Drain{Client: j.API, Cell: n.Name, ToRegion: j.ToRegion, Pace: convoy.Pace{PauseMax: maxMovePause}}.Plan(ctx)
			if err != nil {
				return err
			}
			return plan.Run(ctx, func(*controlv1.Drain) {})
		})
		if err != nil {
			return err
		}
		if len(in[n.Name]) > 0 {
			seen = append(seen, fmt.Sprintf("all %d workspaces left %s", len(in[n.Name]), n))
		}
	}
	j.evidence = strings.Join(seen, "; ")
	return nil
}

// failOver promotes ready standbys: of the canaries or, with a target, of all workspaces in its cells.
func (j *injection) failOver(ctx context.Context) error {
	if j.Target == nil {
		return j.eachCanary(ctx, func(_, w *controlv1.Workspace) (string, error) {
			return j.promote(ctx, &controlv1.FailoverRequest{Workspace: w.GetId()})
		})
	}
	if _, err := j.beforeEmptying(ctx, false); err != nil {
		return err
	}
	seen := make([]string, len(j.nodes))
	for i, n := range j.nodes {
		if err := canary.Retry(ctx, canary.Recoverable, func() (err error) {
			seen[i], err = j.promote(ctx, &controlv1.FailoverRequest{Cell: n.Name})
			return err
		}); err != nil {
			return err
		}
	}
	j.evidence = strings.Join(seen, "; ")
	return nil
}

// promote requests a failover, and waits until the first promoted workspace is served.
func (j *injection) promote(ctx context.Context, req *controlv1.FailoverRequest) (string, error) {
	res, err := j.API.Failover(ctx, req)
	if err != nil {
		return "", err
	}
	if len(res.GetPromoted()) == 0 {
		return "", fmt.Errorf("no workspace in cell %s has a ready standby", req.GetCell())
	}
	first := res.GetPromoted()[0]
	evidence := fmt.Sprintf("%s failed over from %s to %s", first.GetSlug(), first.GetFrom(), first.GetTo())
	if n := res.GetPromotedCount() - 1; n > 0 {
		evidence += fmt.Sprintf(", and so did %d more", n)
	}
	return evidence, canary.Retry(ctx, canary.Recoverable, func() error {
		w, err := canary.Get(ctx, j.API, first.GetWorkspace())
		if err == nil && w.GetPromoting() {
			return fmt.Errorf("cell %s has not opened %s", w.GetCell(), w.GetSlug())
		}
		return err
	})
}

func (j *injection) transferLeader(ctx context.Context) error {
	before, requested := "", false
	return canary.Retry(ctx, canary.Recoverable, func() error {
		now, err := j.leader(ctx)
		switch {
		case err != nil:
			return err
		case requested && now != before && cmp.Or(j.To, now) == now:
			j.evidence = fmt.Sprintf("the leader changed from %s to %s", before, now)
			return nil
		case now == j.To:
			return problem.New(problem.Invalid, "%s is already the leader", now)
		}
		before = now
		_, err = j.API.TransferLeader(ctx, &controlv1.TransferLeaderRequest{To: j.To})
		requested = requested || err == nil
		return cmp.Or(err, fmt.Errorf("%s is still the leader", now))
	})
}

func (j *injection) leader(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	res, err := j.API.ListPeers(ctx, &controlv1.ListPeersRequest{})
	if err != nil {
		return "", err
	}
	if i := slices.IndexFunc(res.GetPeers(), (*controlv1.Peer).GetLeader); i >= 0 {
		return res.GetPeers()[i].GetId(), nil
	}
	return "", errors.New("the control plane has no leader")
}

// Refill reverts a drain or a cell's failover.
type Refill struct {
	Cell       string   `json:"cell"`
	Uncordon   bool     `json:"uncordon"`
	Workspaces []string `json:"workspaces"` // IDs
}

// run moves the workspaces back. It succeeds once all of them are in the cell, and none is leaving it.
func (r *Refill) run(ctx context.Context, api API) error {
	if r.Uncordon {
		if _, err := api.Undrain(ctx, &controlv1.UndrainRequest{Cell: r.Cell, KeepWorkspaces: true}); err != nil {
			return err
		}
	}
	var moves []*controlv1.Migration
	for _, id := range r.Workspaces {
		switch w, err := canary.Get(ctx, api, id); {
		case operator.KindOf(err) == problem.NotFound:
		case err != nil:
			return err
		case w.GetCell() != r.Cell && w.GetState() != "deleting":
			moves = append(moves, &controlv1.Migration{Workspace: id, Slug: w.GetSlug(), From: w.GetCell(), To: r.Cell})
		}
	}
	return move(ctx, api, moves...)
}
