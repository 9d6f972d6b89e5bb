package importer

import (
	"context"
	"maps"
	"slices"

	"parley/internal/auth/access"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/slack/archive"
)

// Access is the API that reduces access.
type Access interface {
	SetRole(ctx context.Context, u topology.UserID, r chat.RoleRequest) (chat.User, error)
	SetAccountStatus(ctx context.Context, u topology.UserID, action string) (chat.User, error)
	UserChannels(ctx context.Context, u topology.UserID) ([]chat.GuestChannel, error)
	MakeChannelPrivate(ctx context.Context, ch topology.ChannelID) error
}

// accessPlan holds the workspace's access before the import, and the reductions that the export requires.
type accessPlan struct {
	matches  []userMatch                     // for each exported user
	accounts map[string]topology.UserID      // the exported users who have an account, by Slack ID
	users    map[topology.UserID]chat.User   // all users, with the role that they have after the reductions
	exported map[topology.UserID]access.User // the users as the export describes them
	rosters  map[topology.ChannelID]*roster

	reductions []access.Reduction
	reduced    map[topology.UserID]bool // the users whose role or status changes
	leaving    map[topology.UserID]bool // those of them who are deactivated
}

// afterReductions returns m with the status that the other holder of its address has after the reductions.
func (p *accessPlan) afterReductions(m userMatch) userMatch {
	m.sameEmail.Inactive = m.sameEmail.Inactive || p.leaving[m.sameEmail.ID]
	return m
}

// planAccess finds and reports the export's reductions of access. It returns Conflict if one cannot be applied.
func (im *Importer) planAccess(ctx context.Context, all []*channel) error {
	if err := im.loadUsers(ctx); err != nil {
		return err
	}
	if err := forEach(ctx, all, im.loadRosters); err != nil {
		return err
	}
	if !im.order.changesAccess() {
		return nil
	}
	p := &im.access
	from := access.State{Users: map[topology.UserID]access.User{}, Channels: map[topology.ChannelID]access.Channel{}}
	to := access.State{Users: im.changedUsers(), Channels: map[topology.ChannelID]access.Channel{}}
	for id, u := range p.users {
		if u.DisplayName != chat.ErasedDisplayName {
			from.Users[id] = access.User{Inactive: u.Inactive, Role: u.Role()}
		}
	}
	for _, c := range all {
		for _, r := range c.rosters {
			p.rosters[r.ID] = r
			from.Channels[r.ID] = access.Channel{Private: r.Private, Members: r.members}
			to.Channels[r.ID] = access.Channel{Private: c.Private, Members: im.allowedMembers(c, r)}
		}
	}
	if err := im.confineNewGuests(ctx, from, to); err != nil {
		return err
	}
	p.reductions = access.Reductions(from, to)
	if err := im.checkOwners(); err != nil {
		return err
	}
	for _, r := range p.reductions {
		im.anticipate(r)
	}
	return nil
}

// loadUsers matches the exported users with the existing ones.
func (im *Importer) loadUsers(ctx context.Context) error {
	us, err := listUsers(ctx, im.api)
	if err != nil {
		return err
	}
	im.bots = map[uint32]bool{}
	p := &im.access
	*p = accessPlan{
		accounts: map[string]topology.UserID{}, users: make(map[topology.UserID]chat.User, len(us)),
		rosters: map[topology.ChannelID]*roster{}, reduced: map[topology.UserID]bool{}, leaving: map[topology.UserID]bool{},
	}
	for _, u := range us {
		p.users[u.ID] = u
		if u.Bot && im.export.Product() != archive.Product { // release 0.2.0 gave the posts of Mattermost's slash commands to bots
			im.bots[hashString(string(u.ID))] = true
		}
	}
	err = im.matchUsers(ctx, true, func(u *archive.User, m userMatch) {
		if p.matches = append(p.matches, m); m.user.ID != "" {
			p.accounts[u.ID], p.users[m.user.ID] = m.user.ID, m.user
		}
	})
	p.exported = im.exportedAccess(p.accounts, im.records.exportedUsers(im.Source()))
	return err
}

// exportedAccess returns the role and status that the export gives each account. earlier holds those of the previous export.
func (im *Importer) exportedAccess(
	accounts map[string]topology.UserID, earlier map[topology.UserID]access.User,
) map[topology.UserID]access.User {
	out := map[topology.UserID]access.User{}
	for i := range im.export.Users {
		u := &im.export.Users[i]
		id := accounts[u.ID]
		now := access.User{Inactive: u.Left, Role: u.Role}
		if u.Bot || u.Role == "" {
			now = access.User{Inactive: u.Left || u.Role == "" && earlier[id].Inactive, Role: earlier[id].Role}
		}
		// Of several accounts that map to one user, the one with the most access counts.
		other, twice := out[id]
		if id != "" && (!twice || other.Inactive || !now.Inactive && other.Role == chat.RoleGuest) {
			out[id] = now
		}
	}
	for id, was := range earlier { // a bulk export omits users who have left the team without a trace
		if _, listed := out[id]; !listed && im.export.Product() != archive.Product && !im.access.users[id].Bot {
			out[id] = access.User{Inactive: true, Role: was.Role}
		}
	}
	return out
}

// changedUsers returns the roles and the status that the source has lowered since its previous export. A mere difference is no
// reason to change an account, because an admin may have promoted or restored the user in Parley.
func (im *Importer) changedUsers() map[topology.UserID]access.User {
	p, earlier := &im.access, im.records.exportedUsers(im.Source())
	deactivated := map[topology.UserID]bool{} // in the source, as opposed to outside its team
	for i, m := range p.matches {
		u, id := &im.export.Users[i], m.user.ID
		deactivated[id] = deactivated[id] || u.Left && !u.Outside
		_, recorded := earlier[id]
		switch _, mapped := im.Mapping[u.ID]; {
		case recorded || id == "" || m.user.Bot && !u.Left:
		case m.outcome == chat.UserFound, deactivated[id] && !mapped:
			earlier[id] = access.User{Role: chat.RoleMember}
		}
	}
	inOtherTeam := im.otherTeamMembers()
	out := map[topology.UserID]access.User{}
	for _, r := range access.Reductions(access.State{Users: earlier}, access.State{Users: p.exported}) {
		u := out[r.User]
		if r.Kind == access.Demote {
			u.Role = r.Role
		} else {
			u.Inactive = deactivated[r.User] || !inOtherTeam(r.User)
		}
		out[r.User] = u
	}
	return out
}

// otherTeamMembers returns a function that reports whether a user may be active in another imported team of the same server.
func (im *Importer) otherTeamMembers() func(topology.UserID) bool {
	teams := collect.Map(im.otherTeams, im.records.exportedUsers)
	return func(id topology.UserID) bool {
		return slices.ContainsFunc(teams, func(team map[topology.UserID]access.User) bool {
			u, listed := team[id]
			return len(team) == 0 || listed && !u.Inactive
		})
	}
}

// allowedMembers returns the members of r that the export does not exclude, or nil if it does not list them.
func (im *Importer) allowedMembers(c *channel, r *roster) map[topology.UserID]bool {
	if c.MembersUnknown {
		return nil
	}
	allowed := map[topology.UserID]bool{}
	for _, m := range c.Members {
		allowed[im.access.accounts[m]] = true
	}
	for id := range r.members {
		u, exported := im.access.exported[id]
		if c.Private && r.Private && !exported || !c.Private && u.Role != chat.RoleGuest {
			allowed[id] = true
		}
	}
	return allowed
}

// confineNewGuests adds the public channels outside the export to both states, so that members who become guests leave them.
func (im *Importer) confineNewGuests(ctx context.Context, from, to access.State) error {
	for _, r := range access.Reductions(access.State{Users: from.Users}, access.State{Users: to.Users}) {
		if r.Role != chat.RoleGuest {
			continue
		}
		channels, err := im.api.UserChannels(ctx, r.User)
		if err != nil {
			return err
		}
		for _, ch := range channels {
			if _, known := from.Channels[ch.ID]; !known && !ch.Private {
				other := &roster{members: map[topology.UserID]bool{}, outside: true}
				other.ID, other.Name = ch.ID, ch.Name
				im.access.rosters[ch.ID], from.Channels[ch.ID] = other, access.Channel{Members: other.members}
				to.Channels[ch.ID] = access.Channel{Members: map[topology.UserID]bool{}}
			}
			if other := im.access.rosters[ch.ID]; other != nil && other.outside {
				other.members[r.User] = true
			}
		}
	}
	return nil
}

// checkOwners returns Conflict if the reductions would leave the workspace without an owner, or the import without its rights.
func (im *Importer) checkOwners() error {
	owners := maps.Clone(im.access.users)
	maps.DeleteFunc(owners, func(_ topology.UserID, u chat.User) bool { return !u.Owner || u.Inactive })
	for _, r := range im.access.reductions {
		u, isOwner := owners[r.User]
		if !isOwner || r.Kind == access.RemoveMember {
			continue
		}
		if delete(owners, r.User); len(owners) == 0 || r.User == im.Caller {
			return problem.New(problem.Conflict, "nothing was imported, because the export deactivates or demotes %s, "+
				"who is the last owner or is running the import; make another user an owner, "+
				"and import as that user or with the command line", u.Name)
		}
	}
	return nil
}

// anticipate reports a reduction, and makes the plan describe the workspace after it.
func (im *Importer) anticipate(r access.Reduction) {
	p := &im.access
	u, ch := p.users[r.User], p.rosters[r.Channel]
	switch r.Kind {
	case access.Demote:
		im.list(warnDemoted, "", 0, u.Name+" to "+string(r.Role))
		u.Guest = r.Role == chat.RoleGuest
		p.users[r.User], p.reduced[r.User] = u, true
	case access.Deactivate:
		im.list(warnDeactivated, "", 0, u.Name)
		p.reduced[r.User], p.leaving[r.User] = true, true
	case access.MakePrivate:
		im.list(warnMadePrivate, "", 0, ch.Name)
		ch.Private = true
	case access.RemoveMember:
		im.list(warnMemberLeft, "", 0, u.Name+" from "+ch.Name)
		if delete(ch.members, r.User); ch.seen != nil {
			ch.seen[r.User] = true
		}
	default: // an export has no rules, and does not say that a channel was deleted
	}
	im.changed.Store(true)
}

// reduceAccess applies the planned reductions. It removes members first, because some removals follow from a demotion or a
// conversion, which a resumed run would no longer find.
func (im *Importer) reduceAccess(ctx context.Context) error {
	for _, r := range slices.Backward(im.access.reductions) {
		var err error
		switch r.Kind {
		case access.Demote:
			_, err = im.api.SetRole(ctx, r.User, chat.RoleRequest{Role: r.Role})
		case access.Deactivate:
			_, err = im.api.SetAccountStatus(ctx, r.User, "deactivate")
		case access.MakePrivate:
			err = im.makePrivate(ctx, im.access.rosters[r.Channel])
		case access.RemoveMember:
			_, err = im.api.RemoveMember(ctx, r.Channel, r.User)
		default:
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (im *Importer) makePrivate(ctx context.Context, r *roster) error {
	if r.Default {
		if _, err := im.api.UpdateChannel(ctx, r.ID, chat.UpdateChannelRequest{Default: new(false)}); err != nil {
			return err
		}
	}
	if err := im.api.MakeChannelPrivate(ctx, r.ID); err != nil {
		return err
	}
	return im.requestAccess(ctx, r.AdminChannel)
}
