package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// groupSync is the part of a synchronization that follows the users. It writes only if the report is marked as applied.
type groupSync struct {
	*syncRun

	free    int                      // how many more user groups the workspace may have
	managed map[topology.UserID]bool // the source's users; other members were added in Parley, and stay
}

func (run *syncRun) syncGroups(ctx context.Context) error {
	groups, err := run.groupsToSync(ctx)
	if err != nil || len(groups) == 0 {
		return err
	}
	total, err := read(ctx, run.service, run.place, func(ctx context.Context, r reader) (int, error) { return r.count(ctx, ` FROM user_groups`+inWorkspace) })
	if err != nil {
		return err
	}
	gs := &groupSync{syncRun: run, free: chat.UserGroupsMax - total, managed: make(map[topology.UserID]bool, len(run.users))}
	for _, u := range run.users {
		gs.managed[u] = true
	}
	entries, partial := map[string]int{}, run.report.Partial
	for _, g := range groups {
		entries[g.ExternalID]++
		partial = partial || checkID(g.ExternalID) != nil
	}
	known, err := gs.deleteMissing(ctx, func(externalID string) bool { return !partial && entries[externalID] == 0 })
	if err != nil {
		return err
	}
	for _, g := range groups {
		err := cmp.Or(checkID(g.ExternalID), g.check())
		if err == nil && entries[g.ExternalID] > 1 {
			err = problem.New(problem.Conflict, "several groups have the same ID; identify groups by a unique attribute")
		}
		if err == nil {
			err = gs.syncGroup(ctx, known[g.ExternalID], g)
		}
		if err != nil && !slices.Contains([]problem.Kind{problem.Invalid, problem.Conflict, problem.NotFound}, problem.KindOf(err)) {
			return err
		}
		run.recordConflict(g.Name, err)
	}
	return nil
}

// groupsToSync returns the snapshot's groups. A search that finds none may lack the right to read them, so the source's
// groups then only lose their members, which the next run can undo.
func (run *syncRun) groupsToSync(ctx context.Context) ([]SnapshotGroup, error) {
	if len(run.snapshot.Groups) > 0 || !run.snapshot.GroupsRead {
		return run.snapshot.Groups, nil
	}
	known, err := run.service.readGroups(ctx, run.place, ` ORDER BY user_group`)
	return collect.Map(known, func(g GroupRecord) SnapshotGroup { return SnapshotGroup{Group: g.Group} }), err
}

// deleteMissing deletes the groups that the source no longer has, and returns the others by external ID.
func (gs *groupSync) deleteMissing(ctx context.Context, missing func(externalID string) bool) (map[string]GroupRecord, error) {
	all, err := gs.service.readGroups(ctx, gs.place, ` ORDER BY user_group`)
	known := make(map[string]GroupRecord, len(all))
	for _, g := range all {
		if !missing(g.ExternalID) {
			known[g.ExternalID] = g
			continue
		}
		if gs.report.Applied {
			if err := gs.service.DeleteGroup(ctx, gs.place, g.ID); err != nil && !problem.Is(err, problem.NotFound) {
				return nil, err
			}
		}
		gs.free++
		gs.record(ActionDeleteGroup, g.Name, "")
	}
	return known, err
}

func (gs *groupSync) syncGroup(ctx context.Context, old GroupRecord, g SnapshotGroup) (err error) {
	action, id := ActionUpdateGroup, old.ID
	if id == "" {
		if id, err = read(ctx, gs.service, gs.place, func(ctx context.Context, r reader) (string, error) { return r.importedGroup(ctx, g.Group) }); err != nil {
			return err
		}
	}
	if id == "" {
		if gs.free <= 0 {
			return problem.New(problem.Conflict, "the workspace has %d user groups, which is the limit; synchronize fewer groups", chat.UserGroupsMax)
		}
		action = ActionCreateGroup
		gs.free--
	}
	m, err := gs.memberChange(ctx, id, g.Members)
	if err != nil || old.Group == g.Group && len(m.Add)+len(m.Remove) == 0 {
		return err
	}
	if gs.report.Applied {
		if err := gs.applyGroup(ctx, old.ID, g.Group, m); err != nil {
			return err
		}
	}
	gs.record(action, g.Name, fmt.Sprintf("+%d -%d", len(m.Add), len(m.Remove)))
	return nil
}

func (gs *groupSync) memberChange(ctx context.Context, group string, externalIDs []string) (MemberChange, error) {
	var want []topology.UserID
	for _, id := range externalIDs {
		if u, ok := gs.users[id]; ok && gs.entries[id] > 0 {
			want = append(want, u)
		}
	}
	current, err := gs.service.Members(ctx, gs.place, group)
	remove := slices.DeleteFunc(without(current, want), func(u topology.UserID) bool { return gs.report.Partial || !gs.managed[u] })
	return MemberChange{Add: without(want, current), Remove: remove}, err
}

// applyGroup changes a group, or creates it if id is empty, with a bounded number of members in each transaction.
func (gs *groupSync) applyGroup(ctx context.Context, id string, g Group, m MemberChange) error {
	next := func(us *[]topology.UserID) (batch []topology.UserID) {
		n := min(len(*us), chat.UserGroupChangesMax)
		batch, *us = (*us)[:n], (*us)[n:]
		return batch
	}
	for {
		var stored GroupRecord
		var err error
		if id == "" {
			stored, err = gs.service.CreateGroup(ctx, gs.place, g, next(&m.Add))
		} else {
			stored, err = gs.service.UpdateGroup(ctx, gs.place, id, func(old *Group) error { *old = g; return nil }, MemberChange{Add: next(&m.Add), Remove: next(&m.Remove)})
		}
		if err != nil || len(m.Add)+len(m.Remove) == 0 {
			return err
		}
		id = stored.ID
	}
}
