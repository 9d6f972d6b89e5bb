package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/internal/auth/machinerole"
	"parley/internal/problem"
	"parley/internal/topology"
)

// JoinToken admits machines. Only a hash of its secret is stored.
type JoinToken struct {
	ID      string `json:"id"`
	Hash    string `json:"hash"`
	Created int64  `json:"created"`
	Expires int64  `json:"expires"`
	UsedBy  string `json:"used_by,omitempty"`
	// Addrs and Pin are the control nodes and the CA that the token names. Release 0.3.0 has recorded neither.
	Addrs []string `json:"addrs,omitempty"`
	Pin   string   `json:"pin,omitempty"`
	JoinScope
}

// JoinScope limits what a token admits. The machine chooses what is empty.
type JoinScope struct {
	Region string          `json:"region,omitempty"`
	Zone   string          `json:"zone,omitempty"`
	Roles  machinerole.Set `json:"roles,omitempty"`
	Cell   string          `json:"cell,omitempty"`
	// Machines, if positive, is how many members a scaling group can have at a time. Otherwise the token
	// admits one machine, once.
	Machines int `json:"machines,omitempty"`
}

func (c JoinScope) validate() error {
	stateless := Machine{Roles: c.Roles, Cell: c.Cell}.Stateless()
	switch {
	case c.Machines < 0 || c.Machines > MaxAgents:
		return problem.Field("machines", "must be between 1 and %d, or 0 for a single use", MaxAgents)
	case c.Machines > 0 && !stateless:
		return problem.Field("machines", "a scaling group replaces its machines, so they cannot keep data; set the roles to edge, or name a cell")
	case c.Region != "" && validName("region", c.Region) != nil:
		return validName("region", c.Region)
	case c.Zone != "" && !topology.IsZoneName(c.Zone):
		return problem.Field("zone", "%.80q must consist of %s", c.Zone, topology.ZoneSyntax)
	case c.Cell != "":
		return cmp.Or(validName("cell", c.Cell), checkReplicaRoles(c.Roles))
	default:
		return nil
	}
}

func checkReplicaRoles(roles machinerole.Set) error {
	if roles.Has(machinerole.Control) || !roles.Has(machinerole.Cell) {
		return problem.Field("roles", "a machine that runs a declared cell must have the roles cell, or cell and edge")
	}
	return nil
}

// Resolve returns m with the region, roles and cell that it gets with token t. It returns a Precond error if
// the token's cell has not been created yet.
func (s *State) Resolve(t JoinToken, m Machine) (Machine, error) {
	if err := cmp.Or(checkFixed("region", m.Region, t.Region), checkFixed("roles", string(m.Roles), string(t.Roles))); err != nil {
		return m, err
	}
	switch {
	case m.Witness && (t.Roles != "" || m.Roles != "" || m.Cell != ""):
		return m, problem.Field("witness", "a witness has no roles and no cell, and needs a token that fixes none")
	case t.Roles != "" && m.Cell != "" && m.Cell != t.Cell: // the cell's credentials would go to this machine
		return m, problem.Field("cell", "the token does not admit machines to this cell; create one with: parley node token --cell %.80s", m.Cell)
	}
	m.Region, m.Roles, m.Cell = cmp.Or(m.Region, t.Region), cmp.Or(m.Roles, t.Roles), cmp.Or(m.Cell, t.Cell)
	if m.Cell != "" {
		return s.resolveReplica(t, m)
	}
	if m.Roles == machinerole.All {
		m.Roles = ""
	}
	return m, nil
}

// ResolveZone returns the zone of a machine that asks for one, or for none, when it joins. Unlike Resolve, it is no
// condition of the join, because the machine can change its zone by a restart.
func (c JoinScope) ResolveZone(asked string) (string, error) {
	return cmp.Or(asked, c.Zone), checkFixed("zone", asked, c.Zone)
}

// checkFixed returns an error if a machine asks for another value of a setting than its token fixes.
func checkFixed(field, asked, fixed string) error {
	if asked != "" && fixed != "" && asked != fixed {
		return problem.Field(field, "the token fixes this setting to %s; remove it here, or use another token", fixed)
	}
	return nil
}

func (s *State) resolveReplica(t JoinToken, m Machine) (Machine, error) {
	c, exists := s.Cells[m.Cell]
	m.Region, m.Roles = cmp.Or(m.Region, c.Region), cmp.Or(m.Roles, machinerole.Cell)
	switch {
	case !exists && t.Cell != "":
		return m, problem.New(problem.Precond, "cell %s does not exist yet; create it with: parley cell create %[1]s --stores FILE", m.Cell)
	case !c.Declared():
		return m, problem.Field("cell", "%.80q is not a declared cell; create it with: parley cell create CELL --stores FILE", m.Cell)
	case m.Region != c.Region:
		return m, problem.Field("region", "cell %s is in region %s", c.ID, c.Region)
	default:
		return m, checkReplicaRoles(m.Roles)
	}
}

// checkScope returns an error unless t admits m as it is. vacated names a member whose place m takes.
func (s *State) checkScope(t JoinToken, m Machine, vacated string) error {
	resolved, err := s.Resolve(t, m)
	switch {
	case err != nil:
		return err
	case resolved.Region != m.Region || resolved.Roles != m.Roles || resolved.Cell != m.Cell:
		return problem.Field("join", "the token fixes this machine's region, roles or cell; run the version of Parley that the cluster runs")
	case t.Machines > 0 && vacated == "" && len(s.GroupOf(t.ID)) >= t.Machines:
		return problem.New(problem.Conflict,
			"join: this token admits %d machine(s) at a time, and they are running; stop one, or use another token", t.Machines)
	default:
		return nil
	}
}

// GroupOf returns the members of a token's scaling group, sorted by name.
func (s *State) GroupOf(token string) []Machine {
	return slices.DeleteFunc(s.SortedMachines(), func(m Machine) bool { return m.Group == "" || m.Group != token })
}

// JoinerOf returns the machine that is joining with token t and has the given TokenHash, or the zero value.
func (s *State) JoinerOf(t JoinToken, hash string) Machine {
	for _, m := range append(s.GroupOf(t.ID), s.Machines[t.UsedBy]) {
		if m.Joining() && m.TokenHash == hash {
			return m
		}
	}
	return Machine{}
}

const (
	maxJoinTokens = 1000
	// joinTokenRetention is how long an expired token is kept, so that an error can name the cause.
	joinTokenRetention = 7 * 24 * time.Hour
)

// JoinTokenOf returns the token with the given secret, or the zero value.
func (s *State) JoinTokenOf(secret string) JoinToken {
	hash := HashSecret(secret)
	for _, t := range s.JoinTokens {
		if t.Hash == hash {
			return t
		}
	}
	return JoinToken{}
}

// CheckJoinToken returns an error unless t admits the machine whose operator token has the given hash.
func (s *State) CheckJoinToken(t JoinToken, operatorHash string, at int64) error {
	const remedy = "run `parley node token` on a machine of the cluster to get a new one"
	switch {
	case t.ID == "":
		return problem.Field("join", "the cluster does not know this token, because it was revoked or expired long ago; %s", remedy)
	case s.JoinerOf(t, operatorHash).Name != "":
		return nil
	case t.UsedBy != "":
		return problem.Field("join", "this token was already used by machine %s, and each machine needs its own; %s", t.UsedBy, remedy)
	case at >= t.Expires:
		return problem.Field("join", "this token expired at %s; %s", time.UnixMicro(t.Expires).UTC().Format(time.RFC3339), remedy)
	default:
		return nil
	}
}

// JoinTokenProblem returns why a token that is neither used nor expired no longer leads to the cluster, or "". pins identifies
// the CAs with which a machine can verify the cluster.
func (s *State) JoinTokenProblem(t JoinToken, pins []string, at int64) string {
	switch named := s.countMachines(func(m Machine) bool { return !m.IsAgent() && slices.Contains(t.Addrs, m.ControlAddr) }); {
	case t.Pin == "" || t.UsedBy != "" || at >= t.Expires:
		return ""
	case named == 0:
		return "no control machine is left at its addresses (" + strings.Join(t.Addrs, ", ") + ")"
	case !slices.Contains(pins, t.Pin):
		return "the CA has been rotated too often since it was created"
	default:
		return ""
	}
}

func createJoinToken(s *State, _ uint64, at int64, t JoinToken) (string, error) {
	if _, exists := s.JoinTokens[t.ID]; exists || t.ID == "" || t.Hash == "" {
		return "", problem.Field("token", "must have a new ID and a hash")
	}
	if err := t.validate(); err != nil {
		return "", err
	}
	kept := maps.Clone(s.JoinTokens)
	maps.DeleteFunc(kept, func(_ string, old JoinToken) bool { return at-old.Expires > joinTokenRetention.Microseconds() })
	if len(kept) >= maxJoinTokens {
		return "", problem.New(problem.Conflict, "the cluster has %d join tokens; revoke some with `parley node revoke-token`", maxJoinTokens)
	}
	t.Created = at
	kept[t.ID] = t
	s.JoinTokens = kept
	return t.ID, nil
}

func revokeJoinToken(s *State, _ uint64, _ int64, b RevokeBody) (string, error) {
	if _, ok := s.JoinTokens[b.ID]; !ok {
		return "", problem.New(problem.NotFound, "join token %.80q not found", b.ID)
	}
	delete(s.JoinTokens, b.ID)
	return b.ID, nil
}
