// Package accounts implements sign-in with a password and a second factor, password resets,
// invitations and a workspace's sign-in policy. All state is in the workspace's directory. A
// successful sign-in ends with a single-use link, which the client redeems for a session.
//
// Invariants:
//
//	A1 The result of a password or code check is disclosed only after a transaction has
//	   checked the rate limits and counted a failure. Concurrent guesses through any
//	   edges and gateways therefore cannot exceed the limits.
//	A2 A wrong password and an unknown account cause the same work and the same response.
//	A3 A request consumes its secret and stores its result in one transaction, so the edge
//	   can retry it after a Moved error.
//	A4 Only an owner can give access to the account of another admin or of an owner. This
//	   is checked when a link is created, and again when it is used.
//	A5 Only a confirmed address resets a password or links an identity to an account that
//	   is in use. An admin cannot confirm it for the user (docs/adr/0038-email-addresses.md).
//	A6 Every change of a user's credentials or address is reported to the user's addresses.
//	A7 While LDAP is enabled, a linked user has no local password, unless the user is an owner.
package accounts

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/cell/job/pace"
	"parley/cell/store/readstate"
	"parley/internal/collect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// Mailer sends email. It classifies its errors with push.Error.
type Mailer interface {
	Send(ctx context.Context, m mail.Message) error
}

// Roster appends the membership changes in the directory's outbox to the channels' logs.
type Roster interface {
	LogDefaultJoins(ctx context.Context, p topology.Place)
	ApplyOutboxes(ctx context.Context, p topology.Place, chs []topology.ChannelID) error
}

// Config configures a Service.
type Config struct {
	PublicURL string   // base of invitation and reset URLs; required with Deps.Mail
	HashCost  HashCost // the zero value selects the default; only tests should lower it
	// HashCommand starts a process that runs ServeHashes. If it is empty, the service hashes in this process.
	HashCommand []string
	// FirstChannel, if set, names the default channel that a workspace gets when a user joins it before it has any channel.
	FirstChannel string
}

// Deps holds a Service's dependencies. Only Directory is required.
type Deps struct {
	Directory *directory.Cache
	Roster    Roster                // if nil, joins wait for the outbox sweep
	Mail      Mailer                // if nil, admins pass links on themselves
	Pacer     *pace.Pacer           // not used
	ReadState readstate.RecordStore // has the users' languages; if nil, email is in English
	Metrics   prometheus.Registerer
	Now       func() time.Time
	Log       *slog.Logger
}

// Service manages the accounts of a cell's workspaces. It is safe for concurrent use.
type Service struct {
	publicURL string
	dir       *directory.Cache
	roster    Roster
	mailer    Mailer
	readState readstate.RecordStore
	ldap      LDAP
	hasher    *hasher
	metrics   *metrics
	now       func() time.Time
	log       *slog.Logger

	firstChannel string
	mail         mailState
}

// New returns a Service. Email is sent only while Run is running.
func New(cfg Config, deps Deps) *Service {
	s := &Service{
		publicURL: strings.TrimSuffix(cfg.PublicURL, "/"), dir: deps.Directory, roster: deps.Roster, mailer: deps.Mail,
		readState: deps.ReadState, metrics: newMetrics(deps.Metrics), now: deps.Now, log: deps.Log,
		firstChannel: cfg.FirstChannel, mail: newMailState(),
	}
	if s.now == nil {
		s.now = time.Now
	}
	s.log = cmp.Or(s.log, slog.New(slog.DiscardHandler))
	s.hasher = newHasher(cfg, s.metrics, s.log)
	return s
}

// Caller is the origin of a request. Only Place and Address are set before sign-in.
type Caller struct {
	Place   topology.Place
	Address string          // the client's IP address
	User    topology.UserID // empty for a service token
	Session string
	Owner   bool // the caller has an owner's rights
	Member  bool // the caller manages invitations without being an admin
}

// Info returns the sign-in methods of a workspace.
func (s *Service) Info(ctx context.Context, p topology.Place) (info chat.AuthInfo, err error) {
	if info.Workspace, err = s.workspace(ctx, p); err != nil {
		return info, err
	}
	err = s.dir.ReadAccounts(ctx, p, func(ctx context.Context, r *directory.Reader) (err error) {
		if info.Policy, err = r.Policy(ctx); err == nil {
			info.LDAP, err = r.LDAPEnabled(ctx)
		}
		return err
	})
	if err != nil {
		return info, err
	}
	provider, found, err := s.dir.SSOProvider(ctx, p)
	info.SSO, info.SSOLabel, info.Mail = found, provider.Label, s.mailer != nil
	return info, err
}

// FindWorkspaces returns the cell's workspaces with a slug, or any if slug is empty. It returns at
// most cellapi.FoundWorkspacesMax.
func (s *Service) FindWorkspaces(ctx context.Context, slug string) ([]topology.WorkspaceID, error) {
	rows, err := s.dir.WorkspacesBySlug(ctx, slug, cellapi.FoundWorkspacesMax)
	return collect.Map(rows, func(w directory.Workspace) topology.WorkspaceID { return w.ID }), err
}

func (s *Service) workspace(ctx context.Context, p topology.Place) (chat.SessionWorkspace, error) {
	w, err := s.dir.Workspace(ctx, p.Workspace)
	return s.dir.DescribeWorkspace(ctx, w), err
}

// url returns the URL for a token, or "" if the public URL is not configured.
func (s *Service) url(fragment, token string) string {
	if s.publicURL == "" {
		return ""
	}
	return s.publicURL + fragment + token
}

// secretOf returns the secret in a token or in a URL that contains one.
func secretOf(token string) string {
	token = strings.Trim(token, " \t\r\n<>\"'.,;)") // what a selection in a message may include
	return token[strings.LastIndexByte(token, '.')+1:]
}

func (s *Service) issuer(c Caller) directory.Issuer {
	return directory.Issuer{User: c.User, Owner: c.Owner, Created: s.now().UnixMicro()}
}

// checkManages returns an error unless the admin c may reset the credentials of a user (A4).
func checkManages(c Caller, u directory.User) error {
	switch {
	case u.Bot:
		return errBot()
	case u.Admin && !c.Owner:
		return problem.New(problem.Denied, "only an owner can reset the credentials of an admin or an owner")
	}
	return nil
}

func errBot() error {
	return problem.New(problem.Denied, "a bot has no password or second factor; it uses its bot token")
}

// issuerMayGrant reports whether the issuer of a link can still give access to a role (A4). A link
// stops working when its issuer is deactivated or revoked, or loses the rights that it needs.
func issuerMayGrant(ctx context.Context, r *directory.Reader, by directory.Issuer, role chat.Role) (bool, error) {
	if isAdminRole(role) && !by.Owner {
		return false, nil
	}
	if by.User == "" {
		revokedAt, err := r.ServiceTokensRevokedAt(ctx)
		return err == nil && revokedAt < by.Created, err
	}
	a, err := r.Account(ctx, by.User)
	demoted := a.RoleChanged >= by.Created && (!a.Admin || isAdminRole(role) && !a.Owner)
	return err == nil && !a.Inactive && !demoted, err
}

func isAdminRole(r chat.Role) bool { return r == chat.RoleOwner || r == chat.RoleAdmin }

// audit adds an entry about a user's account. The context supplies the client's address.
func audit(ctx context.Context, t *directory.AccountTx, actor topology.UserID, action string, target topology.UserID, detail string) error {
	return t.Audit(ctx, directory.AuditEntry{Actor: actor, Action: action, Target: string(target), Detail: detail})
}
