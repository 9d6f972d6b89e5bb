package reviewapi

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"parley/cell/directory"
	"parley/cell/internal/ldapapi"
	"parley/cell/internal/provision"
	"parley/cell/internal/scimapi"
	"parley/internal/collect"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// dismissedPrefix and an item's ID form the name of a setting.
const dismissedPrefix = "review_dismissed/"

const maxTokens = 500

type sources struct {
	dir        *directory.Cache
	scim, ldap *provision.Service
}

func newSources(d provision.Deps) sources {
	return sources{d.Cache, provision.New(provision.SCIM, d), provision.New(provision.LDAP, d)}
}

func (s sources) of(source provision.Source) *provision.Service {
	if source == provision.LDAP {
		return s.ldap
	}
	return s.scim
}

// finding is a reason why a leaver may keep access. Its summary names no user.
type finding struct{ summary, detail string }

// state is a workspace's review, including the dismissed items.
type state struct {
	managed  bool
	findings []finding
	ldapRun  chat.LDAPRun // the newest, which may be a dry run
	doubts   map[provision.Source][]chat.DirectoryDoubt
	tokens   []chat.OrphanedToken
}

func (st *state) has(id string) bool {
	return slices.ContainsFunc(slices.Concat(st.doubts[provision.SCIM], st.doubts[provision.LDAP]), func(d chat.DirectoryDoubt) bool { return d.ID == id }) ||
		slices.ContainsFunc(st.tokens, func(t chat.OrphanedToken) bool { return t.ID == id })
}

// Findings returns the first finding of each workspace of a cell whose offboarding has stopped, without any user's name.
func Findings(ctx context.Context, dir *directory.Cache) (map[topology.WorkspaceID]string, error) {
	const maxWorkspaces = 100
	places, err := directory.PlacesWithOffboardingProblems(ctx, dir.Directory, maxWorkspaces)
	s, out := newSources(provision.Deps{Cache: dir}), map[topology.WorkspaceID]string{}
	for i := 0; i < len(places) && err == nil; i++ {
		var st state
		if err = cmp.Or(s.loadLDAP(ctx, places[i], &st), s.loadSCIM(ctx, places[i], &st)); len(st.findings) > 0 {
			out[places[i].Workspace] = st.findings[0].summary
		}
	}
	return out, err
}

func (s sources) load(ctx context.Context, p topology.Place) (st state, err error) {
	st.doubts = map[provision.Source][]chat.DirectoryDoubt{}
	if err := cmp.Or(s.loadLDAP(ctx, p, &st), s.loadSCIM(ctx, p, &st), s.loadTokens(ctx, p, &st)); err != nil {
		return st, err
	}
	if st.doubts[provision.SCIM], err = s.scim.Doubts(ctx, p, nil); err == nil {
		st.doubts[provision.LDAP], err = s.ldap.Doubts(ctx, p, st.ldapRun.Doubts)
	}
	return st, err
}

func (s sources) loadLDAP(ctx context.Context, p topology.Place, st *state) error {
	status, configured, enabled, err := ldapapi.LastRuns(ctx, s.dir, p)
	st.managed = st.managed || configured
	for _, run := range []*chat.LDAPRun{status.LastRun, status.LastDryRun} {
		if run != nil && run.FinishedTS > st.ldapRun.FinishedTS {
			st.ldapRun = *run
		}
	}
	switch run := status.LastRun; {
	case !enabled || run == nil:
	case run.Outcome == chat.LDAPFailed:
		st.findings = append(st.findings, finding{"the last LDAP synchronization failed", run.Error})
	case run.Outcome == chat.LDAPNeedsConfirmation:
		st.findings = append(st.findings, finding{"the LDAP synchronization needs confirmation", strconv.Itoa(run.UsersDeactivated) + " users are missing from the directory"})
	}
	return err
}

func (s sources) loadSCIM(ctx context.Context, p topology.Place, st *state) error {
	inUse, err := s.dir.Setting(ctx, p, directory.SettingKey{Name: directory.SettingSCIMInUse})
	if err != nil {
		return err
	}
	creator, created, valid, err := scimapi.TokenCreator(ctx, s.dir, p)
	if st.managed = st.managed || valid || inUse != ""; err != nil {
		return err
	}
	if inUse != "" && !valid {
		st.findings = append(st.findings, finding{"the SCIM token no longer works", "create a new one and make the provider resend all users, or revoke it if you no longer use SCIM"})
	}
	if creator != "" {
		u, err := s.dir.User(ctx, p, creator)
		if err != nil {
			return err
		}
		if u.Inactive || !u.Owner {
			st.tokens = append(st.tokens, chat.OrphanedToken{ID: provision.ItemID("scim", created.String()), Kind: "scim", CreatedBy: u.ID, CreatorName: u.Name})
		}
	}
	refused, err := s.scim.Refused(ctx, p)
	if len(refused) > 0 {
		st.findings = append(st.findings, finding{"SCIM could not deactivate the last owner", "make another user an owner, and then deactivate " + strings.Join(refused, ", ")})
	}
	return err
}

// loadTokens adds the bots and webhooks that deactivated users have created.
func (s sources) loadTokens(ctx context.Context, p topology.Place, st *state) error {
	scan := func(row directory.Scanner) (t chat.OrphanedToken, err error) {
		err = row.Scan(&t.Kind, &t.ID, &t.Name, &t.CreatedBy, &t.CreatorName)
		t.ID = provision.ItemID(t.Kind, t.ID)
		return t, err
	}
	const inWorkspace = ` WHERE workspace = $1 AND generation = $2`
	tokens, err := directory.Query(ctx, s.dir, p, scan, `SELECT t.kind, t.id, b.name, c.id, c.name FROM (
			SELECT 'bot' AS kind, id, id AS bot, created_by FROM bots`+inWorkspace+` AND revoked = 0 AND token_hash <> ''
			UNION ALL SELECT 'webhook', id, bot, created_by FROM webhooks`+inWorkspace+`) t
		JOIN users c ON c.workspace = $1 AND c.generation = $2 AND c.id = t.created_by AND c.inactive = 1
		JOIN users b ON b.workspace = $1 AND b.generation = $2 AND b.id = t.bot ORDER BY c.name, b.name, t.id LIMIT $3`, maxTokens)
	st.tokens = append(st.tokens, tokens...)
	return err
}

func (s sources) review(ctx context.Context, p topology.Place) (chat.DirectoryReview, error) {
	st, err := s.load(ctx, p)
	if err != nil {
		return chat.DirectoryReview{}, err
	}
	scan := func(row directory.Scanner) (name string, err error) { err = row.Scan(&name); return name, err }
	names, err := directory.Query(ctx, s.dir, p, scan, `SELECT name FROM settings WHERE workspace = $1 AND generation = $2 AND name > $3 AND name < $4`,
		dismissedPrefix, dismissedPrefix+"\x7f")
	dismissed := collect.Set(names)
	out := chat.DirectoryReview{Managed: st.managed, Findings: []string{}, Doubts: []chat.DirectoryDoubt{}, Tokens: []chat.OrphanedToken{}}
	for _, f := range st.findings {
		out.Findings = append(out.Findings, f.summary+": "+f.detail)
	}
	out.Doubts = slices.DeleteFunc(append(append(out.Doubts, st.doubts[provision.SCIM]...), st.doubts[provision.LDAP]...), func(d chat.DirectoryDoubt) bool { return dismissed[dismissedPrefix+d.ID] })
	out.Tokens = slices.DeleteFunc(append(out.Tokens, st.tokens...), func(t chat.OrphanedToken) bool { return dismissed[dismissedPrefix+t.ID] })
	return out, err
}
