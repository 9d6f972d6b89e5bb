// Package erasure erases a user's identity, and optionally the user's messages and files.
//
// One directory transaction erases the identity and queues a job, which deletes the rest in idempotent
// steps. The job's state is in the workspace's settings, so it continues after a crash, a move or a
// failover. That state holds only IDs and counts. It stays forever, so that a restore can repeat the erasure.
package erasure

import (
	"context"
	"log/slog"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/cell/feature/files"
	"parley/cell/job/background"
	"parley/cell/store/history"
	"parley/cell/store/readstate"
	"parley/internal/admission"
	"parley/internal/backoff"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// inFlightDelay is how long after a deactivation the user's last request or scheduled message can still
// commit. The job starts after it.
const inFlightDelay = 15 * time.Second

// placeholder replaces an address in the audit log, and the text of an imported message.
const placeholder = "[erased]"

// Channels is the subset of channel.Servers that a Service uses.
type Channels interface {
	Amend(ctx context.Context, a channel.Amendment) (channel.Amended, error)
	Page(ctx context.Context, ch topology.ChannelRef, q history.PageQuery) ([]history.Message, error)
	Thread(ctx context.Context, ch topology.ChannelRef, root topology.MessageID, after topology.Seq, limit int) ([]history.Message, error)
}

// Deps holds a Service's dependencies.
type Deps struct {
	Process   string // identifies this process among those that share the stores; empty for a single process
	Directory *directory.Cache
	Channels  Channels
	Authors   *authorindex.Index
	Files     *files.Service // nil if the cell has no files
	Records   readstate.RecordStore
	Admission *admission.Controller // nil admits every step
	Jobs      *background.Registry  // paces the steps and lists their state; may be nil
	Now       func() time.Time
	Log       *slog.Logger
}

// Service starts erasures and runs their jobs.
type Service struct {
	deps    Deps
	metrics metrics
	runner  *background.Runner
}

// New returns a Service. One process of the cell must call Run.
func New(d Deps) *Service {
	return &Service{deps: d, metrics: newMetrics(), runner: background.New(background.Config{
		Name: "erasure", Delay: pollInterval, Interval: pollInterval, Retry: backoff.Policy{First: minRetryDelay, Max: maxRetryDelay},
		Leases: d.Directory, Holder: d.Process, LeaseTTL: leaseTTL, Registry: d.Jobs, Now: d.Now, Log: d.Log,
	})}
}

// Order describes an erasure.
type Order struct {
	User    topology.UserID `json:"user"`
	Content bool            `json:"content,omitempty"` // includes the user's messages and files
}

// Start erases a user's identity and queues the job. Repeating it can only add Content.
func (s *Service) Start(ctx context.Context, p topology.Place, o Order) error {
	u, err := s.erasableUser(ctx, p, o.User)
	if err != nil {
		return err
	}
	deactivated := s.deps.Now()
	if u.Inactive && u.SignedOut < deactivated.UnixMicro() {
		deactivated = time.UnixMicro(u.SignedOut)
	}
	found, err := findReferences(ctx, s.deps.Directory, p, u)
	if err != nil {
		return err
	}
	return directory.Update(ctx, s.deps.Directory, p, func(tx *directory.Tx) error {
		return begin(ctx, tx, o, found, deactivated.Add(inFlightDelay))
	})
}

// Repeat is like Start for a generation that is being restored. The job runs when the workspace has opened.
func Repeat(ctx context.Context, dir *directory.Cache, p topology.Place, o Order) error {
	u, err := dir.Directory.User(ctx, p, o.User)
	if err != nil {
		return err
	}
	found, err := findReferences(ctx, dir, p, u)
	if err != nil {
		return err
	}
	return directory.UpdateRestored(ctx, dir, p, func(tx *directory.Tx) error { return begin(ctx, tx, o, found, tx.Now()) })
}

func begin(ctx context.Context, tx *directory.Tx, o Order, found references, due time.Time) error {
	old, err := loadTx[job](ctx, tx, jobName(o.User))
	if err != nil || old.Labels && (old.Content || !o.Content) {
		return err
	}
	if err := tx.EraseUser(ctx, o.User); err != nil {
		return err
	}
	if err := deleteRows(ctx, tx, o.User); err != nil {
		return err
	}
	if err := found.erase(ctx, tx); err != nil {
		return err
	}
	j := job{Content: o.Content || old.Content, Labels: true, Started: tx.Now().UnixMicro(), Journal: tx.Replication().Position()}
	if err := saveJob(ctx, tx, o.User, j, due); err != nil {
		return err
	}
	detail := "identity"
	if j.Content {
		detail += ", messages and files"
	}
	if tx.Replication().Restoring() {
		detail += ", repeated by a restore"
	}
	return tx.Audit(ctx, directory.AuditEntry{Action: "user.erase", Target: string(o.User), Detail: detail})
}

// erasableUser returns a user, or the reason for refusing the erasure.
func (s *Service) erasableUser(ctx context.Context, p topology.Place, id topology.UserID) (directory.User, error) {
	u, err := s.deps.Directory.Directory.User(ctx, p, id)
	switch {
	case u.Bot:
		return u, problem.New(problem.Conflict, "cannot erase %s, which is a bot; revoke it instead", u.Name)
	case err != nil || !u.Owner || u.Inactive:
		return u, err
	}
	others, err := directory.Query(ctx, s.deps.Directory, p, scanValue[string], `SELECT id FROM users`+where+`owner = 1 AND inactive = 0 AND id <> $3 LIMIT 1`, id)
	if err == nil && len(others) == 0 {
		err = problem.New(problem.Conflict, "cannot erase %s, who is the workspace's last active owner; make another active user an owner first", u.Name)
	}
	return u, err
}

// Status returns the progress of a user's erasure, or NotFound.
func (s *Service) Status(ctx context.Context, p topology.Place, u topology.UserID) (chat.Erasure, error) {
	if _, err := s.deps.Directory.User(ctx, p, u); err != nil {
		return chat.Erasure{}, err
	}
	j, err := load[job](ctx, s.deps.Directory, p, jobName(u))
	if err == nil && j.Started == 0 {
		err = problem.New(problem.NotFound, "this user has not been erased")
	}
	return chat.Erasure{
		UserID: u, Content: j.Content, Done: j.Phase == phaseCleanup, StartedTS: chat.Timestamp(j.Started),
		Channels: j.Cursor.Total, ChannelsDone: j.Cursor.Done, Messages: j.Messages, Files: j.Files,
	}, err
}

// Preview counts a user's messages and files in the next part of the history. It fails if Start would.
func (s *Service) Preview(ctx context.Context, p topology.Place, u topology.UserID, after string) (chat.ErasurePreview, error) {
	from, err := parseCursor(after)
	if err != nil {
		return chat.ErasurePreview{}, err
	}
	if _, err := s.erasableUser(ctx, p, u); err != nil {
		return chat.ErasurePreview{}, err
	}
	sc := scan{deps: s.deps, place: p, user: u, at: from, budget: previewBudget, content: true}
	if err := sc.run(ctx); err != nil {
		return chat.ErasurePreview{}, err
	}
	return chat.ErasurePreview{
		Messages: sc.messages, Files: sc.files, FileBytes: sc.fileBytes, Channels: sc.at.Total, ChannelsDone: sc.at.Done, Next: sc.at.encode(),
	}, nil
}

// RedactImport removes the content of the messages whose author was erased with content. The messages
// stay, because the importer refers to the following ones by position.
func RedactImport(ctx context.Context, dir *directory.Cache, p topology.Place, messages []chat.ImportMessage) error {
	erased := map[topology.UserID]bool{}
	for i := range messages {
		m := &messages[i]
		if _, known := erased[m.UserID]; !known {
			var j job
			u, err := dir.User(ctx, p, m.UserID)
			if u.Erased() {
				j, err = load[job](ctx, dir, p, jobName(u.ID))
			}
			if err != nil && !problem.Is(err, problem.NotFound) { // the import reports an unknown author
				return err
			}
			erased[m.UserID] = j.Content
		}
		if erased[m.UserID] {
			m.Text, m.Rich, m.FileIDs = placeholder, nil, nil
		}
	}
	return nil
}
