package importer

import (
	"context"
	"maps"
	"slices"
	"strings"

	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// This file applies or lists what differs between the export and the result of earlier imports.

// privacy is the optional API that converts a channel.
type privacy interface {
	MakeChannelPrivate(ctx context.Context, ch topology.ChannelID) error
}

// warnUserChanges lists an uncertain match, and a status or a role that differs from the account's.
func (im *Importer) warnUserChanges(u *slack.User, m *userMatch) {
	list := func(o warning, name string) { im.list(o, u.File, u.Line, name) }
	switch other, blocking := m.candidate(u); {
	case m.uncertain.Kind == chat.DoubtReusedName:
		list(warnNameReused, u.Name)
		return
	case blocking:
		list(warnEmailTaken, describeSameEmail(u, &other))
	case m.sameEmail.Name != "":
		list(warnEmailShared, describeSameEmail(u, &other))
	case other.Name != "":
		list(warnUncertain, u.Name+" and "+other.Name)
	}
	switch a := m.user; {
	case m.activated:
		list(warnActivated, a.Name)
	case m.outcome == chat.UserAdded || a.Bot || u.Outside || a.DisplayName == chat.ErasedDisplayName:
	case u.Left && !a.Inactive:
		list(warnStillActive, a.Name)
	case a.Inactive && !u.Left:
		list(warnStillInactive, a.Name)
	case a.Inactive:
	case u.Guest && !a.Guest:
		list(warnGuestIsMember, a.Name)
	case a.Guest && !u.Guest:
		list(warnMemberIsGuest, a.Name)
	}
}

// warnChannelChanges lists the channels that have become private or are gone, and the workspace's other teams.
func (im *Importer) warnChannelChanges(all []*channel, made map[string][]chat.AdminChannel) {
	exported := map[string]bool{}
	for _, c := range all {
		exported[im.origin(c.ID)] = true
		for _, p := range c.parts {
			if p.madePrivate {
				im.list(warnMadePrivate, c.File, c.Line, p.Name)
			} else if c.Private && !p.Private {
				im.list(warnStillPublic, c.File, c.Line, p.Name)
			}
		}
	}
	others := im.otherSources()
	for _, origin := range slices.Sorted(maps.Keys(made)) {
		source, _, _ := strings.Cut(origin, "/")
		if i := slices.Index(others, source); i >= 0 {
			others = slices.Delete(others, i, i+1)
			im.list(warnOtherTeam, "", 0, source)
		}
		for _, a := range made[origin] {
			if source == im.Source() && !exported[origin] && !a.Importing && !im.newPart(a).isDirect() {
				im.list(warnChannelGone, "", 0, a.Name)
			}
		}
	}
}

// makePrivate converts the parts that planChannel has chosen, and removes the members who have left them in the source.
func (im *Importer) makePrivate(ctx context.Context, c *channel) error {
	api, ok := im.api.(privacy)
	for _, p := range c.parts {
		if !ok || !p.madePrivate {
			continue
		}
		if err := api.MakeChannelPrivate(ctx, p.ID); err != nil {
			return err
		}
		if err := im.requestAccess(ctx, p.AdminChannel); err != nil {
			return err
		}
		if err := im.removeFormerMembers(ctx, c, p.ID); err != nil {
			return err
		}
	}
	return nil
}

// markFound records that the export has an imported message.
func (p *part) markFound(f fingerprint) {
	i, _ := p.existing.search(f.ts)
	p.found.SetBit(&p.found, i, 1)
}

// warnDeleted lists the imported messages of c that the export lacks. Slack's exports cover only a period.
func (im *Importer) warnDeleted(c *channel) {
	for _, p := range c.parts {
		for i := range p.existing.Len() {
			if p.found.Bit(i) == 1 {
				continue
			}
			f := decodeFingerprint(p.existing.At(i))
			if covered := im.export.Product() != slack.Product || c.First < f.ts && f.ts < c.Last; covered && !f.hidden {
				im.list(warnMessageGone, c.File, c.Line, p.Name+" at "+f.ts.Time().Format(timeLayout))
			}
		}
	}
}
