package ldap

import (
	"context"

	"github.com/go-ldap/ldap/v3"

	"parley/cell/feature/provision"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// maxProblems limits the problems that a result lists.
const maxProblems = 20

// snapshot is a server's users and groups, and the reasons why entries are missing from them.
type snapshot struct {
	provision.Snapshot

	skipped  int
	problems []string
	dns      map[string]string // by external ID
}

// readSnapshot returns what it has read, and an error unless every search ran to its end and there is a user.
func (s *Service) readSnapshot(ctx context.Context, st state) (*snapshot, error) {
	snap := &snapshot{Started: s.deps.Now(), Truncated: true, dns: map[string]string{}}
	c, _, err := s.connect(ctx, st.config, st.password, maxSyncResponse)
	if err != nil {
		return snap, err
	}
	defer c.close()
	err = snap.readUsers(c)
	if snap.Truncated = err != nil; err == nil && st.config.GroupBaseDN != "" {
		if err = snap.readGroups(c); err != nil {
			snap.Groups = nil
		}
		snap.GroupsRead = err == nil
	}
	snap.Complete = err == nil && snap.skipped == 0
	return snap, err
}

func (s *snapshot) readUsers(c *conn) error {
	flags, err := c.flagsOf("")
	if err == nil {
		err = c.searchAll(c.userSearch(""), func(e *ldap.Entry) {
			u, err := c.parseUser(e, flags)
			_, seen := s.dns[u.ExternalID]
			if s.accept(e.DN, u.ExternalID, err) || !u.Active && !seen && u.ExternalID != "" {
				s.Users, s.dns[u.ExternalID] = append(s.Users, u), e.DN
			}
		})
	}
	for id := range flags.disabled {
		if _, seen := s.dns[id]; err != nil && !seen {
			s.Users = append(s.Users, provision.User{ExternalID: id})
		}
	}
	if err == nil && len(s.Users)+s.skipped == 0 {
		return errEmpty("users", c.config.UserBaseDN)
	}
	return err
}

func (s *snapshot) readGroups(c *conn) error {
	err := c.searchAll(c.groupSearch(), func(e *ldap.Entry) {
		if g, err := c.parseGroup(e); s.accept(e.DN, g.ExternalID, err) {
			s.Groups = append(s.Groups, provision.SnapshotGroup{Group: g})
		}
	})
	if err != nil || len(s.Groups) == 0 {
		return err
	}
	users := make(map[string]string, 2*len(s.Users))
	for _, u := range s.Users {
		users[memberKey(s.dns[u.ExternalID])] = u.ExternalID
		if canonicalDN(u.UserName) == "" { // a login name must not stand for another user's DN
			users[memberKey(u.UserName)] = u.ExternalID
		}
	}
	graph, err := newGroupGraph(c, users)
	for i := 0; err == nil && i < len(s.Groups); i++ {
		s.Groups[i].Members, err = graph.members(s.dns[s.Groups[i].ExternalID])
	}
	return err
}

// accept reports whether a parsed entry is valid and new, and otherwise records why it is skipped.
func (s *snapshot) accept(dn, id string, err error) bool {
	if other, seen := s.dns[id]; err == nil && seen {
		err = errServer("%s has the same ID as %s; if this persists, choose a unique ID attribute", quote(dn), quote(other))
	}
	if err == nil {
		s.dns[id] = dn
		return true
	}
	if s.skipped++; len(s.problems) < maxProblems {
		s.problems = append(s.problems, problem.Show(err))
	}
	return false
}

// result describes a run that read this snapshot.
func (s *snapshot) result(report provision.Report, err error) chat.LDAPRun {
	n := report.Counts
	run := chat.LDAPRun{
		Outcome: chat.LDAPSucceeded, Users: len(s.Users), Groups: len(s.Groups), Skipped: s.skipped + n[provision.ActionConflict], Problems: s.problems,
		Disabled: report.Disabled, Doubts: report.Doubts, Unmanaged: report.UnmanagedCount, UnmanagedNames: report.Unmanaged,
		UsersCreated: n[provision.ActionCreate], UsersLinked: n[provision.ActionLink], UsersUpdated: n[provision.ActionUpdate],
		UsersDeactivated: n[provision.ActionDeactivate], UsersReactivated: n[provision.ActionReactivate],
		GroupsCreated: n[provision.ActionCreateGroup], GroupsUpdated: n[provision.ActionUpdateGroup], GroupsRemoved: n[provision.ActionDeleteGroup],
	}
	for _, item := range report.Items {
		if item.Action == provision.ActionDeactivate {
			run.Deactivating = append(run.Deactivating, item.Name)
		} else if item.Action == provision.ActionConflict && len(run.Problems) < maxProblems {
			run.Problems = append(run.Problems, item.Name+": "+item.Detail)
		}
	}
	switch {
	case err != nil:
		run.Outcome, run.Error = chat.LDAPFailed, problem.Show(err)
	case report.Partial:
		run.Outcome, run.Error = chat.LDAPFailed, "some entries are invalid, so users who are missing were not deactivated; correct the entries or exclude them with the filter"
	case report.Confirmation != "":
		run.Outcome, run.Confirmation = chat.LDAPNeedsConfirmation, report.Confirmation
	case len(report.Refused) > 0:
		run.Outcome, run.Error = chat.LDAPFailed, report.Refused[0]
	}
	return run
}
