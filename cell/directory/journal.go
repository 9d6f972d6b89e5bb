package directory

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// The journal is the table row_changes of a workspace that has a standby or a backup. It holds the
// key of each changed row with the write counter of its latest change, so a reader gets the current
// rows and not their history.

// Limits of one journal read. A reader that is further behind compares all tables again.
const (
	MaxJournalRows  = 50_000
	MaxJournalBytes = 32 << 20
)

const (
	// journalWrites is the number of transactions for which the journal keeps its entries.
	journalWrites = 100_000
	// trimInterval is the number of transactions between two calls that trim the journal.
	trimInterval = 256
)

// Position is a point in a primary's journal. Writes 0 is the start of the epoch.
type Position struct {
	Epoch  topology.Epoch `json:"epoch"`
	Writes uint64         `json:"writes"`
}

// Covers reports whether a copy at p has every change up to q.
func (p Position) Covers(q Position) bool { return p.Epoch == q.Epoch && p.Writes >= q.Writes }

// Journal holds the rows that changed between two positions, as they were at the second.
type Journal struct {
	From       Position    `json:"from"`
	To         Position    `json:"to"`
	ToolsSince int64       `json:"tools_since,omitempty"`
	Pages      []TablePage `json:"pages,omitempty"`
	// Closed is the move that had closed the directory and drained its outbox at To, or 0.
	Closed topology.Move `json:"closed,omitempty"`
}

// IsJournalGap reports whether err means that the journal cannot bring a copy up to date, so that
// all tables must be compared again. It also recognizes an error received from another cell.
func IsJournalGap(err error) bool { return problem.Is(err, problem.Precond) }

func journalGap(why string) error {
	return problem.New(problem.Precond, "cannot read the directory journal, because %s; compare all tables again", why)
}

// StartJournal makes the workspace record changed rows and returns its current position. The
// journal stays on until the epoch ends, or until keep has passed and the workspace has no standby.
func (d *Directory) StartJournal(ctx context.Context, p topology.Place, keep time.Duration) (at Position, err error) {
	err = d.tx(ctx, func(tx *txn) error {
		was, err := lockWorkspace(ctx, tx, p.Workspace)
		if err != nil {
			return err
		}
		if was = was.ReplicatedAt(p); was.Place() != p || !was.owned() {
			return errNotServed()
		}
		if !was.Journal {
			w := was
			w.Journal = true
			if err := replaceWorkspaces(ctx, tx, transition{was, w}); err != nil {
				return err
			}
		}
		at.Epoch = was.Epoch
		return tx.QueryRowContext(ctx, `UPDATE workspaces SET journal_until = CASE WHEN journal_until < $2 THEN $2 ELSE journal_until END
			WHERE id = $1 RETURNING writes`, p.Workspace, d.now().Add(keep).UnixMicro()).Scan(&at.Writes)
	})
	if err != nil {
		return Position{}, err
	}
	return at, nil
}

// updateJournals sets the journals' floors and deletes obsolete entries when locked rows change.
func updateJournals(ctx context.Context, tx *txn, steps []transition) error {
	var floors [][]any
	var promoted []topology.WorkspaceID
	var obsolete []topology.Place
	for _, s := range steps {
		switch was, w := s.was, s.next; {
		case w.Rewind != 0: // RowsToRewind needs the entries
		case w.Journal && (w.Epoch != was.Epoch || was.State == StateCopy): // the epoch starts with an empty journal
			floors, obsolete = append(floors, []any{w.ID, 1}), append(obsolete, w.Place())
			if w.Promoting {
				promoted = append(promoted, w.ID)
			}
		case w.Journal && !was.Journal:
			floors = append(floors, []any{w.ID, 0})
		case w.IsStandby() && !was.IsStandby(), // the source of a swap keeps its generation
			!w.Leaving() && !w.Journal: // a move was aborted, and no later one has begun
			obsolete = append(obsolete, w.Place())
		}
	}
	err := execSet(ctx, tx, `id, new_epoch`, floors,
		`UPDATE workspaces SET journal_floor = CASE WHEN new_epoch = 1 THEN 0 ELSE writes END FROM input WHERE workspaces.id = input.id`)
	if err != nil {
		return err
	}
	if err := keepJournalsForRewind(ctx, tx, promoted); err != nil {
		return err
	}
	return deleteRowChanges(ctx, tx, obsolete...)
}

// trimJournal bounds the journal of a locked row. Every trimInterval writes it deletes old entries
// and raises the floor, or stops a journal that is no longer needed. It leaves the entries alone
// while a move may be reading them.
func trimJournal(ctx context.Context, tx *txn, row Replication) error {
	if !row.Journal || row.Writes%trimInterval != 0 || row.Leaving() {
		return nil
	}
	stopped, err := exists(ctx, tx, `UPDATE workspaces SET journal = 0 WHERE id = $1 AND standby_id = 0 AND journal_until < $2 RETURNING 1`, row.ID, tx.now().UnixMicro())
	switch {
	case err != nil:
		return err
	case stopped:
		return deleteRowChanges(ctx, tx, row.Place())
	case row.Writes <= journalWrites:
		return nil
	}
	// The floor rises only as far as entries are deleted, so that the start of the epoch stays a
	// valid position in a cell whose counter was already high.
	floor := row.Writes - journalWrites
	_, err = tx.ExecContext(ctx, `UPDATE workspaces SET journal_floor = $3 WHERE id = $1 AND journal_floor < $3
		AND EXISTS (SELECT 1 FROM row_changes WHERE workspace = $1 AND generation = $2 AND writes <= $3)`, row.ID, row.Generation, floor)
	if err != nil {
		return err
	}
	return tx.exec(ctx, `DELETE FROM row_changes WHERE workspace = $1 AND generation = $2 AND writes <= $3`, row.ID, row.Generation, floor)
}

// ReadJournal returns the rows that changed after a position, including pending outbox entries. It
// reads them from one snapshot, so a copy that applies them is consistent. The data need not be
// confirmed. See IsJournalGap for positions that the journal does not cover. It also returns the
// rows with the keys in also.
func (d *Directory) ReadJournal(ctx context.Context, p topology.Place, after Position, also ...RowCursor) (j Journal, err error) {
	if !Storable(string(p.Workspace)) {
		return Journal{}, errNotServed()
	}
	err = d.call(ctx, func(ctx context.Context) error {
		tx, err := d.read.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelRepeatableRead, ReadOnly: true})
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // the transaction is read-only
		if j, err = readJournalHeader(ctx, tx, p, after); err != nil || j.To == after && len(also) == 0 {
			return err
		}
		if j.Pages, err = d.readJournalPages(ctx, tx, p, after.Writes, also); err != nil {
			return err
		}
		return d.keys.decryptPages(j.Pages...)
	})
	if err != nil {
		return Journal{}, err
	}
	return j, nil
}

// readJournalHeader checks that the journal covers a position, and returns it without pages.
func readJournalHeader(ctx context.Context, snapshot querier, p topology.Place, after Position) (Journal, error) {
	var floor uint64
	var pending bool
	scan := func(s scanner) (Replication, error) { return scanReplication(extraScanner{s, []any{&floor, &pending}}) }
	rows, err := queryRows(ctx, snapshot, scan, `SELECT `+replicationColumns+`, journal_floor, CASE WHEN state = 'open' THEN false
		ELSE EXISTS (SELECT 1 FROM outbox o WHERE o.workspace = w.id AND o.generation = w.generation) END FROM workspaces w WHERE id = $1`, p.Workspace)
	if err != nil {
		return Journal{}, err
	}
	if len(rows) == 0 {
		return Journal{}, errNotServed()
	}
	row := rows[0]
	switch row.Workspace = row.ReplicatedAt(p); {
	case row.Place() != p || !row.owned():
		return Journal{}, errNotServed()
	case !row.Journal:
		return Journal{}, journalGap("it has been stopped")
	case !row.Position().Covers(after):
		return Journal{}, journalGap("the position is not from the workspace's current epoch")
	case after.Writes < floor:
		return Journal{}, journalGap("the position is older than its oldest entry")
	}
	j := Journal{From: after, To: row.Position(), ToolsSince: row.ToolsSince}
	if row.State != StateOpen && !pending {
		j.Closed = row.Move
	}
	return j, nil
}

func (d *Directory) readJournalPages(ctx context.Context, snapshot querier, p topology.Place, after uint64, also []RowCursor) (pages []TablePage, _ error) {
	changed, err := queryRows(ctx, snapshot, scanRowCursor, `SELECT writes, name, row_key FROM row_changes
		WHERE workspace = $1 AND generation = $2 AND writes > $3 ORDER BY writes, name, row_key LIMIT $4`, p.Workspace, p.Generation, after, MaxJournalRows+1)
	if err != nil {
		return nil, err
	}
	if len(changed) > MaxJournalRows {
		return nil, journalGap("too many rows have changed")
	}
	keys, err := keysByTable(union(changed, also))
	if err != nil {
		return nil, err
	}
	size := 0
	for _, t := range journalTables() {
		for part := range slices.Chunk(keys[t.name], keysPerPage) {
			page, err := d.lookup(ctx, snapshot, t, p, part)
			if err != nil {
				return nil, err
			}
			if size += approximateSize(page.Keys) + approximateSize(page.Rows); size > MaxJournalBytes {
				return nil, journalGap("the changed rows are too large")
			}
			pages = append(pages, withLogKeys(p, page))
		}
	}
	return pages, nil
}

// approximateSize estimates the encoded size of rows in bytes.
func approximateSize(rows [][]any) (n int) {
	const perValue = 8
	for _, row := range rows {
		for _, v := range row {
			s, _ := v.(string)
			n += perValue + len(s)
		}
	}
	return n
}
