package ldap

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/go-ldap/ldap/v3"

	"parley/cell/chat/route"
	"parley/cell/feature/provision"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/markup"
)

const (
	maxRequests   = 32 // concurrent sign-ins and tests of one workspace in one process
	maxCandidates = 10 // entries with one login
)

// account is an enabled user's entry. The zero value stands for no user.
type account struct {
	provision.User

	entry *ldap.Entry
}

// Authenticate implements accounts.LDAP.
func (s *Service) Authenticate(ctx context.Context, p topology.Place, login, password string) (topology.UserID, error) {
	if login = strings.TrimPrefix(strings.TrimSpace(login), "@"); login == "" {
		return "", nil
	}
	var withAddress []account
	a, err := s.checkPassword(ctx, p, password, func(c *conn) ([]account, error) {
		found, err := c.findByLogin(login)
		if err == nil && len(found) == 1 && found[0].Email != "" {
			withAddress, err = c.findEnabled(equals(c.config.EmailAttribute, found[0].Email))
		}
		if err == nil && len(found) == 1 {
			err = c.dropSharedAddresses(&found[0].User)
		}
		return found, err
	})
	if a.entry == nil {
		return "", err
	}
	if len(withAddress) > 1 { // the first of them to sign in must not get the account with that address
		if linked, err := s.deps.Provision.FindUsers(ctx, p, provision.ByExternalID, a.ExternalID); len(linked) == 0 {
			return "", cmp.Or[error](err, problem.New(problem.Conflict, "several accounts in your organization's directory have your email address; ask its administrator to give each its own"))
		}
	}
	u, err := s.deps.Provision.PutUser(ctx, p, a.User)
	if problem.Is(err, problem.Conflict) && s.updateEarlierHolder(ctx, p, a.User) {
		u, err = s.deps.Provision.PutUser(ctx, p, a.User)
	}
	if err != nil {
		return "", err
	}
	return u.ID, nil
}

// updateEarlierHolder updates the linked user who has the address of u, whose entry may have lost it since the last
// synchronization. It reports whether it did.
func (s *Service) updateEarlierHolder(ctx context.Context, p topology.Place, u provision.User) bool {
	holders, err := s.deps.Provision.FindUsers(ctx, p, provision.ByEmail, u.Email)
	i := slices.IndexFunc(holders, func(h provision.UserRecord) bool { return h.Linked && h.Active })
	if err != nil || i < 0 {
		return false
	}
	holder, err := s.findByID(ctx, p, holders[i].ExternalID)
	if err == nil && holder.entry != nil {
		_, err = s.deps.Provision.PutUser(ctx, p, holder.User)
	}
	if err != nil { // the sign-in reports its own conflict
		s.deps.Log.Warn("failed to update the earlier holder of an address from an LDAP server", "workspace", p.Workspace, "err", err)
	}
	return err == nil && holder.entry != nil
}

// findByID returns the enabled entry with an external ID, if there is one.
func (s *Service) findByID(ctx context.Context, p topology.Place, id string) (account, error) {
	st, err := s.load(ctx, p)
	if err != nil {
		return account{}, err
	}
	ctx, done, err := s.beginRequest(ctx, p.Workspace)
	if err != nil {
		return account{}, err
	}
	defer done()
	c, _, err := s.connect(ctx, st.config, st.password, maxSignInResponse)
	if err != nil {
		return account{}, err
	}
	defer c.close()
	found, err := c.findEnabled(equals(c.config.IDAttribute, decodeID(id)))
	if err != nil || len(found) != 1 || found[0].ExternalID != id {
		return account{}, err
	}
	return found[0], nil
}

// dropSharedAddresses removes a user's further addresses if another entry has one of them.
func (c *conn) dropSharedAddresses(u *provision.User) error {
	if u.OtherEmails == "" {
		return nil
	}
	var filter strings.Builder
	for address := range strings.FieldsSeq(u.OtherEmails) {
		filter.WriteString(equals(c.config.EmailAttribute, address))
	}
	holders, err := c.findEnabled("(|" + filter.String() + ")")
	if len(holders) > 1 {
		u.OtherEmails = ""
	}
	return err
}

// Verify implements accounts.LDAP.
func (s *Service) Verify(ctx context.Context, p topology.Place, id topology.UserID, password string) (bool, error) {
	u, err := s.deps.Provision.User(ctx, p, id)
	if err != nil || !u.Linked {
		return false, err
	}
	a, err := s.checkPassword(ctx, p, password, func(c *conn) ([]account, error) {
		return c.findEnabled(equals(c.config.IDAttribute, decodeID(u.ExternalID)))
	})
	return a.entry != nil && a.ExternalID == u.ExternalID, err
}

// checkPassword returns the only account that find returns, if the password is correct.
func (s *Service) checkPassword(ctx context.Context, p topology.Place, password string, find func(*conn) ([]account, error)) (account, error) {
	// A bind with an empty password succeeds as an anonymous one, and some servers end a password at a NUL.
	if password == "" || strings.ContainsRune(password, 0) {
		return account{}, nil
	}
	st, err := s.load(ctx, p)
	if err != nil || !st.config.Enabled {
		return account{}, err
	}
	ctx, done, err := s.beginRequest(ctx, p.Workspace)
	if err != nil {
		return account{}, err
	}
	defer done()
	a, err := s.findAndBind(ctx, st, password, find)
	if err != nil { // the details are not for a client that has not signed in
		s.metrics.signInErrors.Inc()
		s.deps.Log.Warn("failed to check a password with an LDAP server", "workspace", p.Workspace, "err", err)
		return account{}, errServer("cannot check the password because your organization's directory is unavailable; try again later, or ask a workspace owner to test the LDAP connection")
	}
	return a, nil
}

func (s *Service) findAndBind(ctx context.Context, st state, password string, find func(*conn) ([]account, error)) (account, error) {
	c, _, err := s.connect(ctx, st.config, st.password, maxSignInResponse)
	if err != nil {
		return account{}, err
	}
	defer c.close()
	found, err := find(c)
	if err != nil {
		return account{}, err
	}
	if len(found) != 1 { // bind anyway, so that an unknown login takes about as long as a known one
		return account{}, c.bind(st.config.BindDN, st.password)
	}
	err = c.bind(found[0].entry.DN, password)
	// Servers use the last three codes for an account that is locked or has no password.
	if ldap.IsErrorAnyOf(err, ldap.LDAPResultInvalidCredentials, ldap.LDAPResultInappropriateAuthentication, ldap.LDAPResultConstraintViolation, ldap.LDAPResultUnwillingToPerform) {
		return account{}, nil
	}
	return found[0], err
}

// beginRequest exchanges a request's admission slot for one of its workspace, so that a slow server delays no other workspace.
func (s *Service) beginRequest(ctx context.Context, ws topology.WorkspaceID) (_ context.Context, done func(), _ error) {
	route.EndAdmission(ctx)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests[ws] >= maxRequests {
		return nil, nil, &problem.Error{Kind: problem.Unavailable, Msg: "too many sign-ins are waiting for your organization's directory; try again", RetryAfter: time.Second}
	}
	s.requests[ws]++
	ctx, cancel := context.WithTimeout(ctx, s.requestTimeout)
	return ctx, func() {
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.requests[ws]--; s.requests[ws] == 0 {
			delete(s.requests, ws)
		}
	}, nil
}

// findByLogin compares the values again, because a server also matches spellings with other spaces or accents, each of
// which would have its own rate limit.
func (c *conn) findByLogin(login string) (found []account, err error) {
	var filter strings.Builder
	for _, attribute := range c.loginAttributes() {
		filter.WriteString(equals(attribute, login))
	}
	candidates, err := c.findEnabled("(|" + filter.String() + ")")
	isLogin := func(v string) bool { return markup.Fold(v) == markup.Fold(login) }
	for _, attribute := range c.loginAttributes() {
		for _, a := range candidates {
			if slices.ContainsFunc(a.entry.GetEqualFoldAttributeValues(attribute), isLogin) {
				found = append(found, a)
			}
		}
		if len(found) > 0 {
			break
		}
	}
	return found, err
}

func (c *conn) findEnabled(filter string) (found []account, err error) {
	flags, err := c.flagsOf(filter)
	if err != nil {
		return nil, err
	}
	entries, err := c.searchFirst(c.userSearch(filter), maxCandidates)
	for _, e := range entries {
		u, err := c.parseUser(e, flags)
		if err != nil {
			return nil, err
		}
		if u.Active && e.DN != "" {
			found = append(found, account{u, e})
		}
	}
	return found, err
}
