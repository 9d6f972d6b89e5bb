package recovery

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/store/history"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Log reads channel logs; see replica.Source.
type Log interface {
	ReadChanges(ctx context.Context, p topology.Place, want cellapi.CopyRange) ([]change.Change, error)
}

// LostReader serves cellapi.PathLost, with which the control plane exports the changes that only a
// retained copy has. All fields but Rewound are required.
type LostReader struct {
	Directory *directory.Directory
	Channels  Channels
	Log       Log
	History   history.Store
	Rewound   *Rewound
}

// lostRequestBytesMax allows for cellapi.LostPage ranges.
const lostRequestBytesMax = 256 << 10

// Register adds the reader's handler to mux.
func (l *LostReader) Register(mux *http.ServeMux) {
	mux.HandleFunc("POST "+cellapi.PathLost("{id}", "{operation}"), func(w http.ResponseWriter, r *http.Request) {
		out, err := l.serve(w, r)
		if err != nil {
			problem.Write(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // fails only if the peer has disconnected
	})
}

func (l *LostReader) serve(w http.ResponseWriter, r *http.Request) (out cellapi.LostResponse, err error) {
	if r.TLS == nil {
		return out, problem.New(problem.Unauthentic, "a client certificate is required")
	}
	if peer, err := pki.PeerIdentity(*r.TLS); err != nil || peer.Role != pki.RoleControl {
		return out, problem.New(problem.Denied, "only the control plane may read a workspace's lost changes")
	}
	var in cellapi.LostRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, lostRequestBytesMax)).Decode(&in); err != nil {
		return out, problem.Wrap(err, problem.Invalid, "invalid request body: %v", err)
	}
	return l.Read(r.Context(), topology.WorkspaceID(r.PathValue("id")), r.PathValue("operation"), in)
}

// Read runs one of the operations at cellapi.PathLost.
func (l *LostReader) Read(ctx context.Context, ws topology.WorkspaceID, operation string, in cellapi.LostRequest) (out cellapi.LostResponse, err error) {
	p := topology.Place{Workspace: ws, Generation: in.Generation}
	if max(len(in.Ranges), len(in.Messages), len(in.Posts)) > cellapi.LostPage {
		return out, problem.Field("body", "must have at most %d ranges, messages or posts", cellapi.LostPage)
	}
	if operation == cellapi.LostRewound && l.Rewound != nil {
		out.Changes, err = l.Rewound.read(ws, in.Before)
		return out, err
	}
	comparing := operation == cellapi.LostStamps || operation == cellapi.LostDeleted
	if err := l.checkCopy(ctx, p, comparing); err != nil {
		return out, err
	}
	switch {
	case operation == cellapi.LostStamps:
		out.Stamps, err = l.stamps(ctx, p, in.Ranges)
	case operation == cellapi.LostDeleted:
		if out.Deleted, err = l.deleted(ctx, topology.ChannelRef{Place: p, Channel: in.Channel}, in.Messages); err == nil {
			out.Retries, err = l.retries(ctx, p, in.Posts)
		}
	case operation == cellapi.LostHeads:
		out.Heads, err = l.heads(ctx, p, in.Channel)
	case operation == cellapi.LostChanges && len(in.Ranges) == 1:
		out, err = l.changes(ctx, p, in.Ranges[0])
	case operation == cellapi.LostAudit:
		out, err = l.audit(ctx, p, in.Since, in.Before)
	default:
		err = problem.Field("operation", "%q is unknown, or its request is incomplete", operation)
	}
	if err != nil {
		return out, err
	}
	return out, l.checkCopy(ctx, p, comparing) // a copy that is being deleted would seem to lack changes
}

// checkCopy returns an error unless the cell retains the generation or, if orServes is set, serves it.
// The logs of a retained copy no longer grow.
func (l *LostReader) checkCopy(ctx context.Context, p topology.Place, orServes bool) error {
	row, err := l.Directory.Workspace(ctx, p.Workspace)
	switch {
	case err != nil && !problem.Is(err, problem.NotFound):
		return err
	case row.Place() == p && (row.Retained() || orServes && row.Open()):
		return nil
	}
	replaced, err := directory.ReplacedCopies(ctx, l.Directory, p.Workspace)
	if err != nil || slices.ContainsFunc(replaced, func(c cellapi.ReplacedCopy) bool { return c.Generation == p.Generation }) {
		return err
	}
	return problem.New(problem.Conflict,
		"the cell no longer has the expected copy of the workspace, which may have been moved or discarded; try again")
}

func (l *LostReader) heads(ctx context.Context, p topology.Place, after topology.ChannelID) ([]cellapi.CopyHead, error) {
	ids, err := l.Directory.ChannelIDs(ctx, p, after, cellapi.LostPage)
	if err != nil {
		return nil, err
	}
	heads, err := headsOf(ctx, l.Channels, p, ids)
	out := make([]cellapi.CopyHead, len(heads))
	for i := range heads {
		out[i] = cellapi.CopyHead{Channel: ids[i], Rev: heads[i].Rev}
	}
	return out, err
}

func (l *LostReader) stamps(ctx context.Context, p topology.Place, ranges []cellapi.CopyRange) ([]cellapi.ChannelStamps, error) {
	out, total := make([]cellapi.ChannelStamps, len(ranges)), topology.Rev(0)
	for i, want := range ranges {
		if total += min(want.UpTo-want.After, cellapi.LostPage+1); total > cellapi.LostPage {
			return nil, problem.Field("ranges", "must cover at most %d changes", cellapi.LostPage)
		}
		var err error
		if out[i], err = l.stampsOf(ctx, p, want); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (l *LostReader) stampsOf(ctx context.Context, p topology.Place, want cellapi.CopyRange) (out cellapi.ChannelStamps, err error) {
	if _, err := l.Directory.Channel(ctx, p, want.Channel); problem.Is(err, problem.NotFound) {
		return cellapi.ChannelStamps{Missing: true}, nil
	} else if err != nil {
		return out, err
	}
	heads, err := headsOf(ctx, l.Channels, p, []topology.ChannelID{want.Channel})
	if err != nil {
		return out, err
	}
	out.Head = heads[0].Rev
	for want.UpTo = min(want.UpTo, out.Head); want.After < want.UpTo; {
		cs, err := l.Log.ReadChanges(ctx, p, want)
		if err != nil {
			return out, err
		}
		for i := range cs {
			if cs[i].Kind == change.Forgotten { // its time is that of an earlier change
				cs[i].TS = 0
			}
			out.TS = append(out.TS, cs[i].TS)
		}
		want.After += topology.Rev(len(cs))
	}
	return out, nil
}

// deleted returns those of the messages that have a tombstone. It queries the channel server,
// because a log is redacted only some time after a deletion.
func (l *LostReader) deleted(ctx context.Context, ch topology.ChannelRef, ids []topology.MessageID) (out []topology.MessageID, err error) {
	for _, id := range ids {
		m, err := l.Channels.Get(ctx, ch, id)
		if err != nil && !problem.Is(err, problem.NotFound) {
			return nil, err
		}
		if err == nil && m.IsDeleted() {
			out = append(out, id)
		}
	}
	return out, nil
}

// retries returns the message that the cell has for each post, or "". It finds one only within history.Window.
func (l *LostReader) retries(ctx context.Context, p topology.Place, posts []cellapi.PostKey) ([]topology.MessageID, error) {
	out := make([]topology.MessageID, len(posts))
	for i, post := range posts {
		ch := topology.ChannelRef{Place: p, Channel: post.Channel}
		first, found, err := l.History.Deduped(ctx, ch, post.Author, post.ClientMsgID, time.Now())
		if err != nil {
			return nil, err
		}
		if !found {
			continue
		}
		cs, err := l.Log.ReadChanges(ctx, p, cellapi.CopyRange{Channel: post.Channel, After: first.Rev - 1, UpTo: first.Rev})
		if err != nil {
			return nil, err
		}
		if len(cs) > 0 && cs[0].Kind.IsPost() { // any kind of change may have the key
			out[i] = cs[0].ID
		}
	}
	return out, nil
}
