package ldapapi

import (
	"context"

	"github.com/go-ldap/ldap/v3"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const sampleSize = 5

// testConnection tries settings without saving them, up to the first step that fails.
func (s *Service) testConnection(ctx context.Context, p topology.Place, in chat.LDAPSettingsRequest) (out chat.LDAPTest, err error) {
	if err := normalize(&in.LDAPConfig); err != nil {
		return out, err
	}
	st, err := s.load(ctx, p)
	if err != nil {
		return out, err
	}
	password, err := bindPassword(st, in)
	if err != nil {
		return out, err
	}
	ctx, done, err := s.beginRequest(ctx, p.Workspace)
	if err != nil {
		return out, err
	}
	defer done()
	out.Steps = s.runSteps(ctx, in.LDAPConfig, password)
	out.OK = out.Steps[len(out.Steps)-1].Error == ""
	return out, nil
}

func (s *Service) runSteps(ctx context.Context, config chat.LDAPConfig, password string) (steps []chat.LDAPStep) {
	c, failed, err := s.connect(ctx, config, password, maxSignInResponse)
	for _, name := range []string{chat.LDAPStepConnect, chat.LDAPStepTLS, chat.LDAPStepBind} {
		if name == failed {
			return append(steps, chat.LDAPStep{Name: name, Error: problem.Show(err)})
		}
		steps = append(steps, chat.LDAPStep{Name: name})
	}
	defer c.close()
	users := c.sample(chat.LDAPStepUsers, c.userSearch(""), func(e *ldap.Entry) (string, error) {
		u, err := c.parseUser(e, nil)
		return u.UserName, err
	})
	if steps = append(steps, users); users.Error != "" || config.GroupBaseDN == "" {
		return steps
	}
	return append(steps, c.sample(chat.LDAPStepGroups, c.groupSearch(), func(e *ldap.Entry) (string, error) {
		g, err := c.parseGroup(e)
		return g.Name, err
	}))
}

// sample checks that a search finds entries, and that the first ones have the required attributes.
func (c *conn) sample(name string, r *ldap.SearchRequest, nameOf func(*ldap.Entry) (string, error)) chat.LDAPStep {
	step := chat.LDAPStep{Name: name}
	entries, err := c.searchFirst(r, sampleSize)
	if err == nil && len(entries) == 0 {
		err = errEmpty(name, r.BaseDN)
	}
	for _, e := range entries {
		var found string
		if found, err = nameOf(e); err != nil {
			break
		}
		step.Sample = append(step.Sample, found)
	}
	if err != nil {
		step.Error = problem.Show(err)
	}
	return step
}

func errEmpty(what, base string) error {
	return errServer("found no %s in %s; check the kind of server, the base DN, the filter and the bind account's rights", what, quote(base))
}
