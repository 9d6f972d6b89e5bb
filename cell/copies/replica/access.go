package replica

import (
	"net/http"
	"strconv"

	"parley/cell/directory"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// readerKind says why a client reads a workspace.
type readerKind int

const (
	moveReader    readerKind = iota
	localBackup              // continuous backup, in this process
	standbyReader            // until it is ready
	formerPrimary            // has no requests of its own; see sincePromotion
	remoteBackup             // a backup by the CLI, or a restore that reads the data that it replaces
	readyStandby             // see tracking
	repairingPrimary

	// trackedReaders is the number of kinds that can request only the read state that has changed.
	// The others read it rarely, and tracking it for them would waste memory.
	trackedReaders = readyStandby
)

func (k readerKind) tracked() bool { return k < trackedReaders }

// tracking returns the kind of reader whose trackers serve the request. A ready standby gets changes as they happen.
func (g grant) tracking() readerKind {
	if g.reader == standbyReader && g.Standby.Status == cellapi.StandbyReady {
		return readyStandby
	}
	return g.reader
}

// grant is the row of a workspace that a request may read.
type grant struct {
	directory.Workspace
	reader readerKind
}

// final reports whether the workspace is fenced by the move that is reading it. Only that reader
// may stop writes.
func (g grant) final() bool {
	return g.reader == moveReader && g.State == directory.StateFenced && g.Move == g.Reading
}

// formatWithoutAssignments is the format of a moving workspace that has no standbys or timelines.
const formatWithoutAssignments = 3

// format returns the value of cellapi.CopySource.Format. It must equal what a gateway of release 0.3.0 reports, because
// a target cell of that release aborts the move if the value decreases between two requests.
func (g grant) format() int {
	if g.reader == moveReader && g.Assigned == 0 {
		return formatWithoutAssignments
	}
	return cellapi.CopyFormat
}

// authorize checks that the request comes from the target cell of the current move, from the
// current standby, from a backup, or from the primary of another copy.
func (s *Source) authorize(r *http.Request) (g grant, err error) {
	var peer pki.Identity
	local := isInProcess(r.Context())
	if !local {
		if peer, err = PeerOf(r); err != nil {
			return g, err
		}
	}
	if g.Workspace, err = s.Directory.Directory.Workspace(r.Context(), topology.WorkspaceID(r.PathValue("id"))); err != nil {
		return g, err
	}
	query := r.URL.Query()
	if query.Has(cellapi.CopyReplaced) && g.Restoring() && (local || peer.Role == pki.RoleControl) {
		if g.Workspace, err = directory.SetAside(g.Workspace); err != nil {
			return g, err
		}
	}
	epoch, _ := strconv.ParseUint(query.Get(cellapi.CopyEpoch), 10, 64) // 0 if absent
	switch {
	case query.Has(cellapi.CopyRepair):
		g.reader = repairingPrimary
		return g, g.checkPrimary(peer)
	case local:
		g.reader, err = localBackup, g.checkBackup(topology.Epoch(epoch))
	case query.Has(cellapi.CopyBackup) && peer.Role != pki.RoleControl:
		err = problem.New(problem.Denied, "role %s is not allowed to back up a workspace", peer.Role)
	case query.Has(cellapi.CopyBackup):
		g.reader, err = remoteBackup, g.checkBackup(topology.Epoch(epoch))
	case query.Has(cellapi.CopyStandby):
		if g.Workspace = g.Replicated(); g.Replacement.ID != 0 && peer.Cell == g.Replacement.Cell {
			g.Standby = g.Replacement
		}
		g.reader, err = standbyReader, g.checkStandby(peer, query.Get(cellapi.CopyStandby), topology.Epoch(epoch))
	default:
		err = g.checkMove(peer, query.Get("move"))
	}
	if err != nil {
		return g, err
	}
	return g, g.checkFormat(query.Get("format"))
}

// PeerOf returns the identity in a request's client certificate.
func PeerOf(r *http.Request) (pki.Identity, error) {
	if r.TLS == nil {
		return pki.Identity{}, problem.New(problem.Unauthentic, "a client certificate is required")
	}
	peer, err := pki.PeerIdentity(*r.TLS)
	if err != nil {
		return peer, problem.Wrap(err, problem.Unauthentic, "the client certificate does not identify a Parley role")
	}
	return peer, nil
}

// isPrimary reports whether the cell serves the workspace, or has paused it for a cutover.
func (g grant) isPrimary() bool { return g.Open() || g.State == directory.StateFenced && !g.Promoting }

func (g grant) checkMove(peer pki.Identity, number string) error {
	move, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return problem.Field("move", "must be a move number")
	}
	here := g.isPrimary() || g.State == directory.StateMoved && g.Generation != 0
	if peer.Role != pki.RoleGateway || peer.Cell == "" || peer.Cell != g.Reader || g.Reading != topology.Move(move) || !here {
		return problem.New(problem.Denied, "cell %q is not authorized to read the workspace for move %d", peer.Cell, move)
	}
	return nil
}

func (g grant) checkStandby(peer pki.Identity, number string, epoch topology.Epoch) error {
	id, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return problem.Field(cellapi.CopyStandby, "must be a standby ID")
	}
	if peer.Role != pki.RoleGateway || peer.Cell == "" || peer.Cell != g.Standby.Cell || g.Standby.ID != topology.StandbyID(id) || g.Epoch != epoch || !g.isPrimary() {
		return problem.New(problem.Denied, "the primary does not know cell %q as standby %d at epoch %d; one of the cells has not received the latest assignment", peer.Cell, id, epoch)
	}
	return nil
}

func (g grant) checkPrimary(peer pki.Identity) error {
	if peer.Role != pki.RoleGateway || peer.Cell == "" || peer.Cell != g.Owner || !g.IsStandby() && !g.Retained() {
		return problem.New(problem.Denied, "this cell has no copy of the workspace whose primary is cell %q", peer.Cell)
	}
	return nil
}

func (g grant) checkBackup(epoch topology.Epoch) error {
	if !g.isPrimary() || epoch != 0 && epoch != g.Epoch {
		return problem.New(problem.Moved, "this cell does not serve the workspace, or the workspace moved during the backup; start the backup again")
	}
	return nil
}

// checkFormat refuses a reader that would drop data that it does not know. The target cell of a
// move may still verify a move that has already committed.
func (g grant) checkFormat(number string) error {
	format, _ := strconv.Atoi(number) // 0 if absent
	switch {
	case format >= cellapi.CopyFormat || g.State == directory.StateMoved:
		return nil
	case g.reader == moveReader:
		return problem.New(problem.Unsupported,
			"cell %s runs an older release that cannot store all of the workspace's data; upgrade to 0.3.0 first", g.Reader)
	default:
		return problem.New(problem.Unsupported,
			"the standby or backup client runs an older release that cannot store all of the workspace's data; upgrade to 0.3.0 first")
	}
}
