package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/internal/checkpoint"
	"parley/internal/failpoint"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Partner cells are each other's witnesses; see package checkpoint. Confirmation requests, heartbeats
// and journal responses carry a claim. A witness refuses a request with status 409 until the sender has
// verified its report, which is the response to a confirmation request without items.

const (
	reportTimeout  = 3 * time.Second
	maxReportBytes = 32 << 20
	// startTimeout is how long a starting process waits for the reports of its partners.
	startTimeout = heartbeatTimeout
)

// errClaimRefused marks the response of a witness that has not admitted a claim.
var errClaimRefused = errors.New("the checkpoint was refused")

// report is the witness's report with the directory positions of its standbys. They show a rollback
// even if the witness has lost its checkpoints, and are omitted if the session has not changed.
type report struct {
	checkpoint.Report
	Standbys []standbyPosition `json:"standbys,omitempty"`
}

type standbyPosition struct {
	Workspace topology.WorkspaceID `json:"workspace"`
	ID        topology.StandbyID   `json:"id"`
	Copied    directory.Position   `json:"copied"`
}

func (p *partner) witnessName() string { return "cell " + string(p.cell) }

// checkPartners verifies the reports of the partners that respond in time.
func (s *Sender) checkPartners(ctx context.Context) error {
	if s.deps.Checkpoints == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var checks sync.WaitGroup
	asked := map[topology.CellID]bool{}
	_ = eachReplicated(ctx, s.deps.Directory, func(row directory.Workspace) { // heartbeats check the rest
		for _, cell := range slices.DeleteFunc(partnersOf(row), func(c topology.CellID) bool { return asked[c] }) {
			asked[cell] = true
			p := s.batcher(cell).partner
			for _, addr := range p.addrs() {
				checks.Go(func() { _ = p.ensureSession(ctx, addr) }) // Err has the result
			}
		}
	})
	checks.Wait()
	return s.deps.Checkpoints.Err()
}

// controlPlaneWitness names the witness that records a machine's checkpoints in Raft.
const controlPlaneWitness = "the control plane"

// VerifyRecorded checks that the stores have a checkpoint that the control plane has recorded, unless it belongs to
// another store. It returns the latest one.
func (s *Sender) VerifyRecorded(ctx context.Context, recorded cellapi.Checkpoint) (latest cellapi.Checkpoint, _ error) {
	own := s.deps.Checkpoints
	if own == nil {
		return latest, nil
	}
	if query, _ := own.Session(controlPlaneWitness, ""); recorded.Store == query.Store && recorded.Seq > 0 {
		if err := own.Verify(ctx, controlPlaneWitness, []checkpoint.Checkpoint{{Run: recorded.Run, Seq: recorded.Seq}}); err != nil {
			return latest, problem.Wrap(err, problem.Unavailable, "the cell cannot show that it has its recorded checkpoint: %s", problem.Show(err))
		}
	}
	if c := own.Claim(controlPlaneWitness, ""); len(c.Sent) > 0 && own.MayPublish() {
		latest = cellapi.Checkpoint{Store: c.Store, Run: c.Run, Seq: c.Sent[len(c.Sent)-1]}
	}
	return latest, nil
}

// checkUnknownPartner verifies the report of a cell that sends heartbeats although no row names it. A rollback may
// have removed that row.
func (m *Manager) checkUnknownPartner(cell topology.CellID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.deps.Sender; m.partners[cell] == nil && s.deps.Checkpoints != nil {
		p := s.batcher(cell).partner
		m.spawn(func(ctx context.Context) {
			_ = p.onGateway(func(addr string) error { return p.ensureSession(ctx, addr) }) // the next heartbeat retries
		})
	}
}

// ensureSession verifies the report of one of the partner's gateways, unless its session is valid.
func (p *partner) ensureSession(ctx context.Context, addr string) error {
	if _, valid := p.s.deps.Checkpoints.Session(p.witnessName(), addr); valid {
		return nil
	}
	select {
	case r := <-p.reports.DoChan(addr, func() (any, error) { return nil, p.verifyReport(addr) }):
		return r.Err
	case <-ctx.Done():
		return problem.Wrap(ctx.Err(), problem.Unavailable, "gateway %s of cell %s did not respond", addr, p.cell)
	}
}

func (p *partner) verifyReport(addr string) error {
	ctx, cancel := context.WithTimeout(p.s.ctx, reportTimeout)
	defer cancel()
	own := p.s.deps.Checkpoints
	query, _ := own.Session(p.witnessName(), addr)
	var r report
	err := p.request(ctx, addr, http.MethodPost, cellapi.PathConfirmations, bytes.NewReader(encodeItems(nil)), query.String(), func(body io.Reader) error {
		if err := json.NewDecoder(io.LimitReader(body, maxReportBytes)).Decode(&r); !errors.Is(err, io.EOF) { // earlier releases send nothing
			return err
		}
		return nil
	})
	if err != nil {
		return err
	}
	if err := own.Verify(ctx, p.witnessName(), r.Checkpoints); err != nil {
		return err
	}
	if err := p.verifyPositions(ctx, r.Standbys); err != nil {
		return err
	}
	own.SetSession(p.witnessName(), addr, r.Session, true)
	return nil
}

// verifyPositions declares a rollback if a standby has directory writes that its primary lacks.
func (p *partner) verifyPositions(ctx context.Context, standbys []standbyPosition) error {
	ids := make([]topology.WorkspaceID, len(standbys))
	for i, b := range standbys {
		ids[i] = b.Workspace
	}
	rows, err := p.s.deps.Directory.Replications(ctx, ids)
	for _, b := range standbys {
		row := rows[b.Workspace]
		row.Workspace = row.Replicated()
		same := isPrimary(row.Workspace, row.Place()) && row.Standby.Cell == p.cell && row.Standby.ID == b.ID && row.Epoch == b.Copied.Epoch
		if same && row.Writes < b.Copied.Writes {
			return p.s.deps.Checkpoints.Declare(ctx, fmt.Sprintf("the standby of workspace %s in cell %s has directory changes that this cell lacks", row.Slug, p.cell))
		}
	}
	return err
}

// JournalClaim returns the value of checkpoint.Header for a response that gives a standby's cell the
// journal. Call it after reading the journal.
func (s *Sender) JournalClaim(ctx context.Context, cell topology.CellID) (string, error) {
	own := s.deps.Checkpoints
	if own == nil || failpoint.Mutant(failpoint.BareJournal) {
		return "", nil
	}
	p := s.batcher(cell).partner
	if err := p.onGateway(func(addr string) error { return p.ensureSession(ctx, addr) }); err != nil {
		return "", problem.Wrap(err, problem.Unavailable, "the primary cannot compare its checkpoints with the standby's: %s", problem.Show(err))
	}
	if err := own.Write(ctx, true); err != nil {
		return "", err
	}
	return own.Claim(p.witnessName(), "").String(), nil
}

// admit checks the claim of a request, which earlier releases do not send.
func (m *Manager) admit(text string, from topology.CellID) error {
	if text == "" {
		return nil
	}
	c, err := checkpoint.ParseClaim(text)
	if err == nil && !m.deps.Witness.Admit(from, c) {
		err = problem.New(problem.Conflict, "cell %s must compare its checkpoints with those of cell %s first", from, m.deps.Cell)
	}
	return err
}

// reportFor returns the report that a request asks for.
func (m *Manager) reportFor(r *http.Request, from topology.CellID) (report, error) {
	c, err := checkpoint.ParseClaim(r.Header.Get(checkpoint.Header))
	if err != nil {
		return report{}, err
	}
	out := report{Report: m.deps.Witness.Report(from, c)}
	if out.Session == c.Session {
		return out, nil
	}
	err = eachReplicated(r.Context(), m.dir, func(row directory.Workspace) {
		if row.IsStandby() && row.Owner == from {
			out.Standbys = append(out.Standbys, standbyPosition{row.ID, row.Standby.ID, row.Copied})
		}
	})
	return out, err
}

// witnessed is a standby's transport to its primary. It fails unless the witness admits the claim in
// a response.
type witnessed struct {
	next    http.RoundTripper
	witness *checkpoint.Witness
	primary topology.CellID
}

// RoundTrip implements http.RoundTripper.
func (t witnessed) RoundTrip(req *http.Request) (*http.Response, error) {
	admit := t.witness.Expect(t.primary)
	res, err := t.next.RoundTrip(req)
	if err != nil || res.Header.Get(checkpoint.Header) == "" {
		return res, err
	}
	c, err := checkpoint.ParseClaim(res.Header.Get(checkpoint.Header))
	if err == nil && !admit(c) {
		err = problem.New(problem.Unavailable, "the checkpoints of cell %s have not been compared with the standby's; try again", t.primary)
	}
	if err != nil {
		return nil, errors.Join(err, res.Body.Close())
	}
	return res, nil
}
