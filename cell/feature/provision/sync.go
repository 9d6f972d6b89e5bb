package provision

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/mailaddr"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	readBatchSize = 500
	// These bound how long a transaction holds the workspace's write lock. New users share most of their statements.
	createBatchSize = 100
	updateBatchSize = 25
	// A run needs confirmation if more than one in confirmationRatio of the source's active users are missing.
	confirmationRatio = 5
)

// syncRun is the state of one synchronization.
type syncRun struct {
	service  *Service
	place    topology.Place
	snapshot Snapshot
	report   Report

	entries map[string]int             // how many users of the snapshot have each external ID
	users   map[string]topology.UserID // by external ID; until the plan is applied, new users have provisional IDs
	active  int                        // active accounts that the source has linked or will link
	leaving map[topology.UserID]bool   // the users whom the plan deactivates
	missing []topology.UserID          // those of them whom the snapshot lacks
	steps   []step

	readdressed map[topology.UserID]bool // the users whose address the plan replaces or removes
}

// step is an entry that may need a change.
type step struct {
	entry   User
	missing bool   // the snapshot lacks the entry, which comes from its link
	action  Action // set by the plan
}

// Sync makes the workspace match a snapshot. It plans with reads only, and then applies the changes in batches. After an
// error, the report has the changes that were applied, and another run continues from there.
func (s *Service) Sync(ctx context.Context, p topology.Place, snapshot Snapshot, o SyncOptions) (Report, error) {
	run := &syncRun{
		service: s, place: p, snapshot: snapshot, entries: map[string]int{}, users: map[string]topology.UserID{}, leaving: map[topology.UserID]bool{},
		readdressed: map[topology.UserID]bool{},
		report:      Report{Counts: map[Action]int{}, Partial: !snapshot.Complete || len(snapshot.Users) == 0},
	}
	err := run.planUsers(ctx)
	if err != nil {
		return run.report, err
	}
	if confirmation := run.confirmation(); confirmation != o.Confirm {
		run.report.Confirmation = confirmation
	}
	run.report.Applied = !o.DryRun && run.report.Confirmation == ""
	switch {
	case run.report.Applied:
		err = run.applyUsers(ctx, run.steps, o.Progress)
	case o.DryRun:
		run.recordPlan()
	default:
		err = run.applyDisabled(ctx, o.Progress)
	}
	if err == nil {
		err = run.syncGroups(ctx)
	}
	return run.report, err
}

func (run *syncRun) recordPlan() {
	for _, st := range run.steps {
		run.record(st.action, st.entry.UserName, "")
	}
}

// applyDisabled deactivates the users whose entries are disabled, which needs no confirmation, and reports the rest of the plan.
func (run *syncRun) applyDisabled(ctx context.Context, progress func(done, total int)) error {
	isDisabled := func(st step) bool { return st.action == ActionDeactivate && !st.missing }
	err := run.applyUsers(ctx, slices.DeleteFunc(slices.Clone(run.steps), func(st step) bool { return !isDisabled(st) }), progress)
	r := &run.report
	r.Items = slices.DeleteFunc(r.Items, func(item Item) bool {
		if item.Action == ActionDeactivate {
			r.Disabled = append(r.Disabled, item.Name)
		}
		return item.Action == ActionDeactivate
	})
	delete(r.Counts, ActionDeactivate)
	run.steps = slices.DeleteFunc(run.steps, isDisabled)
	run.recordPlan()
	return err
}

// confirmation returns a digest of the missing users, or "" if they are few enough.
func (run *syncRun) confirmation() string {
	if len(run.missing)*confirmationRatio <= run.active {
		return ""
	}
	sum := sha256.Sum256(fmt.Append(nil, slices.Sorted(slices.Values(run.missing))))
	return hex.EncodeToString(sum[:12])
}

func (run *syncRun) planUsers(ctx context.Context) error {
	known, err := run.loadLinks(ctx)
	if err != nil {
		return err
	}
	for _, st := range run.candidateSteps(known) {
		if err := run.planStep(ctx, known[st.entry.ExternalID], st); err != nil {
			return err
		}
	}
	if run.snapshot.Truncated {
		return nil
	}
	return run.reviewUnmanaged(ctx)
}

// loadLinks returns all linked accounts by external ID.
func (run *syncRun) loadLinks(ctx context.Context) (map[string]*linked, error) {
	known := map[string]*linked{}
	var after topology.UserID
	for {
		page, err := read(ctx, run.service, run.place, func(ctx context.Context, r reader) ([]linked, error) {
			links, err := directory.Select(ctx, r.Reader, scanLink,
				`SELECT `+linkColumns+` FROM provisioned_users`+inWorkspace+` AND source = $3 AND person > $4 ORDER BY person LIMIT $5`, r.source, after, readBatchSize)
			if err != nil {
				return nil, err
			}
			return r.withAccounts(ctx, links)
		})
		if err != nil || len(page) == 0 {
			return known, err
		}
		for i, l := range page {
			after = l.link.user
			known[l.link.sent.ExternalID], run.users[l.link.sent.ExternalID] = &page[i], l.link.user
			run.active += bit(!l.account.Inactive)
		}
	}
}

// candidateSteps returns the usable and the missing entries. Deactivations come first, because they are urgent and release
// addresses. Entries that take over an address follow those that may release it, and new entries come last.
func (run *syncRun) candidateSteps(known map[string]*linked) []step {
	entries, addresses, primaries := run.entries, mailaddr.Holders{}, mailaddr.Holders{}
	for _, u := range run.snapshot.Users {
		entries[u.ExternalID]++
		for _, address := range u.addresses() {
			addresses.Add(address, u.Active)
			primaries.Add(address, u.Active && address == u.address())
		}
		// An entry without an ID may be that of any missing user.
		run.report.Partial = run.report.Partial || checkID(u.ExternalID) != nil
	}
	var inactive, existing, added []step
	if !run.report.Partial {
		inactive = missingSteps(known, entries)
	}
	for _, u := range run.snapshot.Users {
		old, invalid := known[u.ExternalID], cmp.Or(checkID(u.ExternalID), u.check())
		if old == nil { // an address that another entry has too identifies nobody
			own := slices.DeleteFunc(u.addresses(), func(a string) bool { return !addresses.BelongsTo(a, u.Active) })
			u.OtherEmails = strings.Join(own, " ")
		}
		switch {
		case run.snapshot.Truncated && (old == nil || u.Active):
		case invalid != nil && old != nil && !u.Active: // a bad value must not prevent a deactivation
			inactive = append(inactive, step{entry: old.link.sent})
		case invalid != nil:
			run.recordConflict(cmp.Or(u.UserName, u.ExternalID), invalid)
		case entries[u.ExternalID] > 1:
			run.record(ActionConflict, u.UserName, "several entries have the same ID; identify users by a unique attribute")
		case old != nil && u.Active:
			existing = append(existing, step{entry: u})
		case old != nil, !u.Active && addresses.BelongsTo(u.address(), false):
			inactive = append(inactive, step{entry: u})
		case !u.Active: // its address now belongs to another entry
		case !primaries.BelongsTo(u.address(), true):
			run.record(ActionConflict, u.UserName, "several entries have the address "+u.address()+"; give each its own, or exclude all but one")
		default:
			added = append(added, step{entry: u})
		}
	}
	sortTakeoversLast(existing, known)
	return slices.Concat(inactive, existing, added)
}

// sortTakeoversLast moves the steps of linked entries to the end if their new address is that of another link.
func sortTakeoversLast(steps []step, known map[string]*linked) {
	linkedAddresses := make(map[string]bool, len(known))
	for _, l := range known {
		linkedAddresses[l.link.address] = l.link.address != ""
	}
	takesOver := map[string]bool{}
	for _, st := range steps {
		if id, address := st.entry.ExternalID, st.entry.address(); linkedAddresses[address] && known[id].link.address != address {
			takesOver[id] = true
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return bit(takesOver[a.entry.ExternalID]) - bit(takesOver[b.entry.ExternalID]) })
}

func missingSteps(known map[string]*linked, entries map[string]int) (out []step) {
	for id, l := range known {
		if entries[id] == 0 {
			out = append(out, step{entry: l.link.sent, missing: true})
		}
	}
	slices.SortFunc(out, func(a, b step) int { return cmp.Compare(a.entry.ExternalID, b.entry.ExternalID) })
	return out
}

// planStep adds a step to the plan if it changes anything. An unchanged entry needs no query.
func (run *syncRun) planStep(ctx context.Context, old *linked, st step) error {
	c, err := read(ctx, run.service, run.place, func(ctx context.Context, r reader) (userChange, error) {
		return run.decide(ctx, planner{r, run.leaving, run.readdressed}, *cmp.Or(old, &linked{}), st)
	})
	if err != nil {
		return err
	}
	conflict := cmp.Or(c.refusal, c.warning)
	run.recordConflict(st.entry.UserName, conflict)
	run.recordDoubts(doubtsOf(&c, c.refusal)...)
	if _, refused := errors.AsType[refusedError](conflict); refused {
		run.report.Refused = append(run.report.Refused, problem.Show(conflict))
	}
	if st.action = c.action(); st.action == "" || run.leaving[c.link.user] {
		run.report.Unchanged += bit(old != nil && !st.missing && conflict == nil)
		return nil
	}
	if st.action == ActionDeactivate {
		if run.leaving[c.link.user] = true; st.missing {
			run.missing = append(run.missing, c.link.user)
		}
	}
	if c.address == replaceAddress {
		run.readdressed[c.link.user] = true
	}
	run.active += bit(old == nil && st.action != ActionCreate && !c.old.account.Inactive)
	run.steps = append(run.steps, st)
	if !c.unlinked {
		run.users[st.entry.ExternalID] = c.link.user
	}
	return nil
}

// decide returns the change for a step. An entry that cannot be linked yields only a refusal.
func (run *syncRun) decide(ctx context.Context, p planner, old linked, st step) (userChange, error) {
	switch started := run.snapshot.Started; {
	case !started.IsZero() && old.link.modified > started.UnixMicro(), st.missing && old.link.user == "":
		return userChange{}, nil
	case st.missing:
		return p.planDelete(ctx, old)
	}
	c, err := p.planEntry(ctx, old, st.entry)
	if errors.Is(err, errErased) && !st.entry.Active {
		return userChange{}, nil
	}
	if problem.Is(err, problem.Conflict) {
		return userChange{refusal: err}, nil
	}
	if c.action() == ActionCreate && !c.active { // a disabled entry needs no account
		return userChange{}, err
	}
	return c, err
}

func (run *syncRun) applyUsers(ctx context.Context, steps []step, progress func(done, total int)) error {
	for done := 0; done < len(steps); {
		batch := steps[done:min(done+createBatchSize, len(steps))]
		if slices.ContainsFunc(batch, func(st step) bool { return st.action != ActionCreate }) {
			batch = batch[:min(updateBatchSize, len(batch))]
		}
		changes := make([]userChange, len(batch))
		if err := run.service.write(ctx, run.place, func(w *writer) error { return run.applyBatch(ctx, w, batch, changes) }); err != nil {
			return err
		}
		for i, st := range batch {
			run.recordApplied(st, &changes[i])
		}
		if done += len(batch); progress != nil {
			progress(done, len(steps))
		}
	}
	return nil
}

// applyBatch decides each step again, because the workspace may have changed since the plan, and fills changes.
func (run *syncRun) applyBatch(ctx context.Context, w *writer, batch []step, changes []userChange) error {
	externalIDs := make([]string, len(batch))
	for i, st := range batch {
		externalIDs[i] = st.entry.ExternalID
	}
	known, err := w.byExternalID(ctx, externalIDs...)
	if err != nil {
		return err
	}
	var created []*userChange
	for i, st := range batch {
		c := &changes[i]
		*c, err = run.decide(ctx, planner{reader: w.reader}, known[st.entry.ExternalID], st)
		switch {
		case err != nil:
		case c.action() == ActionCreate:
			created = append(created, c)
		case c.action() == ActionDeactivate && !run.leaving[c.link.user]: // the plan did not count it
			*c = userChange{}
		default:
			err = w.apply(ctx, c)
		}
		if err != nil {
			return err
		}
	}
	return w.apply(ctx, created...)
}

func (run *syncRun) recordApplied(st step, c *userChange) {
	if c.link.user != "" && !c.unlinked {
		run.users[st.entry.ExternalID] = c.link.user
	} else {
		delete(run.users, st.entry.ExternalID)
	}
	if action := c.action(); action != "" {
		run.record(action, st.entry.UserName, "")
	} else {
		run.recordConflict(st.entry.UserName, cmp.Or(c.refusal, c.warning))
	}
}

func (run *syncRun) record(action Action, name, detail string) {
	r := &run.report
	if r.Counts[action]++; r.Counts[action] <= ReportItemsMax {
		r.Items = append(r.Items, Item{Action: action, Name: cleanLine(name), Detail: detail})
	}
}

// recordConflict adds a conflict to the report unless err is nil.
func (run *syncRun) recordConflict(name string, err error) {
	if errors.Is(err, errErased) {
		name = chat.ErasedDisplayName
	}
	if e, ok := errors.AsType[*problem.Error](err); ok {
		run.record(ActionConflict, name, e.Msg)
	}
}
