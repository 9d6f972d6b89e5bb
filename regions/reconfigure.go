package regions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/problem"
	"parley/internal/sleep"
)

const (
	// reconfigureTimeout limits one membership change. etcd rejects changes until its members have
	// been connected for 5 s, so it must be well above that.
	reconfigureTimeout = 15 * time.Second
	reconfigureRetry   = 250 * time.Millisecond
	// maxPromotionLag is the number of log entries by which a learner may lag when it is promoted.
	maxPromotionLag = 1000
	// memberNamePattern also applies to host names. It excludes the separators of initial-cluster.
	memberNamePattern = `^[A-Za-z0-9][A-Za-z0-9._:-]{0,252}$`
)

// checkChangeable returns an error unless the endpoints reach one etcd cluster that has a quorum.
func (ms Membership) checkChangeable() error {
	switch {
	case ms.split != "":
		return problem.New(problem.Conflict, "cannot change the members of region %s's etcd: %s; %s", ms.region, ms.split, splitRemedy)
	case !ms.HasQuorum:
		return problem.New(problem.Conflict, "cannot change the members of region %s's etcd: %s", ms.region, noQuorum)
	case !slices.ContainsFunc(ms.Members, Member.Voter):
		return problem.New(problem.Unavailable, "region %s's etcd did not return its member list; try again", ms.region)
	default:
		return nil
	}
}

// PlanAdd checks that a member can be added and returns it. Its ID is 0 unless it already exists.
// peerURL may omit the scheme.
func (ms Membership) PlanAdd(name, peerURL string) (Member, error) {
	if !regexp.MustCompile(memberNamePattern).MatchString(name) {
		return Member{}, problem.Field("name", "%.80q must consist of letters, digits, dots, hyphens and underscores", name)
	}
	peerURL, err := ms.parsePeerURL(peerURL)
	if err != nil {
		return Member{}, err
	}
	if err := ms.checkChangeable(); err != nil {
		return Member{}, err
	}
	m, exists := ms.Find(peerURL)
	if !exists {
		m, exists = ms.Find(name)
	}
	remove := fmt.Sprintf("`parley region etcd remove-member %s %s`", ms.region, m)
	switch {
	case !exists:
	case !slices.Contains(m.PeerURLs, peerURL) || m.Name != "" && m.Name != name:
		return m, problem.New(problem.Conflict, "%s (peer URL %s) already uses this name or address; to replace it, first run %s", m, strings.Join(m.PeerURLs, ","), remove)
	case m.Voter() && !m.Healthy():
		return m, problem.New(problem.Conflict, "%s is already a member but %s; start it with its data, or if the data is lost, first run %s", m, m.Fault, remove)
	default:
		m.Name = name
		return m, nil
	}
	for _, m := range ms.Members {
		switch {
		case m.Learner:
			return m, problem.New(problem.Conflict, "members are added one at a time, and %s (peer URL %s) is still a learner; promote or remove it first", m, strings.Join(m.PeerURLs, ","))
		case m.Voter() && !m.Healthy():
			return m, problem.New(problem.Conflict, "cannot add a member while %s %s; start it, or first run `parley region etcd remove-member %s %s`", m, m.Fault, ms.region, m)
		}
	}
	return Member{Name: name, PeerURLs: []string{peerURL}, Learner: true, Fault: "has not started"}, nil
}

// parsePeerURL normalizes a peer URL. The scheme defaults to that of the existing members.
func (ms Membership) parsePeerURL(text string) (string, error) {
	full := text
	if !strings.Contains(text, "://") {
		full = "https://" + text
		if len(ms.Members) > 0 && len(ms.Members[0].PeerURLs) > 0 && strings.HasPrefix(ms.Members[0].PeerURLs[0], "http://") {
			full = "http://" + text
		}
	}
	u, err := url.Parse(strings.TrimSuffix(full, "/"))
	if err == nil {
		port, _ := strconv.ParseUint(u.Port(), 10, 32) // 0 if invalid
		plain := u.String() == u.Scheme+"://"+u.Host && regexp.MustCompile(memberNamePattern).MatchString(strings.TrimLeft(u.Hostname(), ":"))
		if plain && port > 0 && port <= 65535 && (u.Scheme == "https" || u.Scheme == "http") {
			return u.String(), nil
		}
	}
	return "", problem.Field("peer_url", "%.80q must have the form https://host:port", text)
}

// InitialCluster returns the initial-cluster setting that m must start with.
func (ms Membership) InitialCluster(m Member) string {
	var out []string
	others := slices.DeleteFunc(slices.Clone(ms.Members), func(o Member) bool { return o.ID == m.ID })
	for _, o := range append(others, m) {
		for _, url := range o.PeerURLs {
			out = append(out, o.String()+"="+url)
		}
	}
	return strings.Join(out, ",")
}

// etcd derives a member's ID from its URL and the current second, and refuses the ID of a removed member.
var errIDReused = errors.New("a member with this URL was added and removed within the last second")

// AddLearner adds a member returned by PlanAdd and returns its ID.
func (a Admin) AddLearner(ctx context.Context, ms Membership, m Member) (id uint64, err error) {
	err = a.reconfigure(ctx, ms, "add "+m.String(), func(ctx context.Context, leader *clientv3.Client) error {
		resp, err := leader.MemberAddAsLearner(ctx, m.PeerURLs)
		if errors.Is(err, rpctypes.ErrMemberNotFound) {
			return errIDReused
		}
		if err == nil {
			id = resp.Member.GetID()
		}
		return err
	})
	return id, err
}

// PlanPromote finds the member to promote. If it is not ready yet, waitingFor says why.
func (ms Membership) PlanPromote(ref string) (m Member, waitingFor string, err error) {
	if err := ms.checkChangeable(); err != nil {
		return m, "", err
	}
	m, ok := ms.Find(ref)
	if !ok || m.ID == 0 {
		// etcd does not know a member's name or endpoint until the member has started.
		if m, ok = ms.Learner(); !ok || m.Name != "" {
			return m, "", problem.New(problem.NotFound, "%.80q is not a member of region %s's etcd; add it with `parley region etcd add-member`", ref, ms.region)
		}
	}
	switch {
	case !m.Healthy():
		return m, fmt.Sprintf("member %s %s", m, m.Fault), nil
	case m.Learner && m.Lag > maxPromotionLag:
		return m, fmt.Sprintf("member %s is %d log entries behind", m, m.Lag), nil
	default:
		return m, "", nil
	}
}

// Promote makes a learner returned by PlanPromote a voter.
func (a Admin) Promote(ctx context.Context, ms Membership, m Member) error {
	return a.reconfigure(ctx, ms, "promote "+m.String(), func(ctx context.Context, leader *clientv3.Client) error {
		if _, err := leader.MemberPromote(ctx, m.ID); !errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return err
		}
		return nil
	})
}

// CheckRemove returns an error if removing m would leave the cluster without a quorum.
func (ms Membership) CheckRemove(m Member) error {
	if m.ID == 0 && ms.HasQuorum {
		return nil // only an endpoint, which may belong to a second cluster
	}
	if err := ms.checkChangeable(); err != nil || m.Learner {
		return err
	}
	voters, healthy := 0, 0
	var down []string
	for _, o := range ms.Members {
		if !o.Voter() || o.ID == m.ID {
			continue
		}
		voters++
		if o.Healthy() {
			healthy++
		} else {
			down = append(down, o.String()+" "+o.Fault)
		}
	}
	switch quorum := voters/2 + 1; {
	case voters == 0:
		return problem.New(problem.Conflict, "cannot remove %s: it is the only voting member; add another member first", m)
	case healthy < quorum:
		return problem.New(problem.Conflict, "cannot remove %s: etcd would lose its quorum, with %d of %d voting members healthy (%s); start or remove the unhealthy members first",
			m, healthy, voters, strings.Join(down, ", "))
	default:
		return nil
	}
}

// Remove removes a member that has passed CheckRemove. If it is the leader, Remove first transfers
// leadership, so that writes do not pause for an election. It ignores an endpoint that belongs to no
// member.
func (a Admin) Remove(ctx context.Context, ms Membership, m Member) error {
	if m.ID == 0 {
		return nil
	}
	if m.Leader {
		next := slices.DeleteFunc(slices.Clone(ms.Members), func(o Member) bool { return !o.Voter() || !o.Healthy() || o.ID == m.ID })
		if len(next) == 0 {
			return ms.CheckRemove(m)
		}
		to := slices.MinFunc(next, func(x, y Member) int { return cmp.Compare(x.Lag, y.Lag) })
		err := a.reconfigure(ctx, ms, "transfer leadership to "+to.String(), func(ctx context.Context, leader *clientv3.Client) error {
			_, err := leader.MoveLeader(ctx, to.ID)
			return err
		})
		if err != nil {
			return err
		}
	}
	return a.reconfigure(ctx, ms, "remove "+m.String(), func(ctx context.Context, leader *clientv3.Client) error {
		if _, err := leader.MemberRemove(ctx, m.ID); !errors.Is(err, rpctypes.ErrMemberNotFound) {
			return err
		}
		return nil
	})
}

// errNoLeader indicates that no reachable member is the leader.
var errNoLeader = errors.New("no reachable member is the leader")

// reconfigure calls change with a connection to etcd's leader, and retries while etcd is not ready
// for the change. A follower would forward a promotion without the client certificate, which fails
// if access control is enabled.
func (a Admin) reconfigure(ctx context.Context, ms Membership, what string, change func(context.Context, *clientv3.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, reconfigureTimeout)
	defer cancel()
	for {
		err := a.onLeader(ctx, ms, change)
		retry := slices.ContainsFunc([]error{
			errNoLeader, errIDReused, rpctypes.ErrNotLeader, rpctypes.ErrUnhealthy, rpctypes.ErrMemberNotEnoughStarted, rpctypes.ErrMemberLearnerNotReady,
		}, func(transient error) bool { return errors.Is(err, transient) })
		switch {
		case err == nil:
			return nil
		case errors.Is(err, rpctypes.ErrPermissionDenied):
			return problem.Wrap(err, problem.Conflict, "cannot %s: region %s's etcd does not accept this certificate; run `parley region guard-etcd` with all control node certificates", what, a.Region)
		case !retry:
			return problem.Wrap(err, problem.Unknown, "cannot %s in region %s's etcd: %v; it is safe to repeat the command", what, a.Region, err)
		case sleep.For(ctx, reconfigureRetry) != nil:
			return problem.Wrap(err, problem.Conflict, "region %s's etcd is not ready to %s: %v; repeat the command later", a.Region, what, err)
		}
	}
}

func (a Admin) onLeader(ctx context.Context, ms Membership, change func(context.Context, *clientv3.Client) error) error {
	for _, m := range ms.Members {
		if !m.Voter() || !m.Healthy() {
			continue
		}
		if err := a.ifLeader(ctx, ms.Cluster, m.Endpoint, change); !errors.Is(err, errNoLeader) {
			return err
		}
	}
	return errNoLeader
}

// ifLeader calls change if the endpoint is the leader of the cluster, and returns errNoLeader
// otherwise.
func (a Admin) ifLeader(ctx context.Context, cluster uint64, endpoint string, change func(context.Context, *clientv3.Client) error) error {
	c, err := dial([]string{endpoint}, a.TLS, a.Net)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // all requests have finished
	short, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	st, err := c.Status(short, endpoint)
	if err != nil || st.Header.GetClusterId() != cluster || st.Leader != st.Header.GetMemberId() {
		return errNoLeader
	}
	return change(ctx, c)
}
