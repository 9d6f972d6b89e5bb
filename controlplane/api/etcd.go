package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/regions"
)

// A membership change has two steps, one in etcd and one in the region's endpoint list. The handlers
// derive the remaining steps from the current state of both, so an interrupted request can be
// repeated.

// ListEtcdMembers implements ControlService.
func (a *Server) ListEtcdMembers(ctx context.Context, r *controlv1.ListEtcdMembersRequest) (*controlv1.ListEtcdMembersResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	region, err := a.region(r.GetRegion())
	if err != nil {
		return nil, err
	}
	return &controlv1.ListEtcdMembersResponse{Status: a.etcdStatus(ctx, region)}, nil
}

// etcdStatus queries a region's etcd members. It reports failures in the result.
func (a *Server) etcdStatus(ctx context.Context, r state.Region) *controlv1.EtcdStatus {
	if r.OnMachines {
		return a.machineEtcdStatus(ctx, r)
	}
	admin := a.etcdAdmin(r)
	ms := admin.Membership(ctx)
	out := &controlv1.EtcdStatus{Region: r.ID, EtcdClusterId: etcdID(ms.Cluster), HasQuorum: ms.HasQuorum, Owner: ms.Owner, Problems: ms.Problems()}
	if ms.HasQuorum {
		if err := a.checkEtcdOwner(ctx, r, ms); errors.Is(err, regions.ErrOtherCluster) {
			out.Problems = append(out.Problems, problem.Show(err))
		}
	}
	for _, m := range ms.Members {
		out.Members = append(out.Members, etcdMemberProto(m))
		if m.Voter() && m.Healthy() && !slices.ContainsFunc(r.Etcd, m.Serves) {
			out.Problems = append(out.Problems, fmt.Sprintf("member %s is not among the region's endpoints; run `parley region etcd promote %s %s` to add it", m, r.ID, m))
		}
	}
	return out
}

// machineEtcdStatus presents the separate etcd of each machine in a region as one member.
func (a *Server) machineEtcdStatus(ctx context.Context, r state.Region) *controlv1.EtcdStatus {
	registries, drained := a.lead.RegistriesOf(r), a.inMaintenance()
	all, _ := leader.InParallel(registries, func(r state.Registry) (regions.Membership, error) { return a.etcdAdmin(r.Region).Membership(ctx), nil })
	out := &controlv1.EtcdStatus{Region: r.ID, HasQuorum: len(all) == 0} // such a region uses the etcd of other regions' machines
	for i, ms := range all {
		m := ms.Members[0] // an endpoint that does not respond is listed too
		m.Name = registries[i].Machine
		out.Members, out.HasQuorum = append(out.Members, etcdMemberProto(m)), out.GetHasQuorum() || ms.HasQuorum
		switch {
		case ms.Full:
			out.Problems = append(out.Problems, "the etcd of machine "+m.Name+" is full; free space on its disk")
		case !m.Healthy() && !drained[m.Name]:
			out.Problems = append(out.Problems, "the etcd of machine "+m.Name+" "+m.Fault)
		}
	}
	return out
}

func (a *Server) etcdAdmin(r state.Region) regions.Admin {
	admin := regions.Admin{Region: topology.RegionID(r.ID), Endpoints: r.Etcd, TLS: a.n.Deps.Identity.Client(pki.RoleEtcd), Net: a.n.Deps.Net}
	a.n.FSM.Read(func(s *state.State) { admin.Cluster = s.ClusterID() })
	return admin
}

// checkEtcdOwner returns an error if a region's etcd belongs to another Parley cluster.
func (a *Server) checkEtcdOwner(ctx context.Context, r state.Region, ms regions.Membership) error {
	if ms.Owner == a.etcdAdmin(r).Cluster {
		return nil
	}
	p, err := a.lead.Publisher(state.Registry{Region: r})
	if err != nil {
		return err
	}
	defer func() { _ = p.Close() }() // the request has finished
	return a.lead.CheckOwner(ctx, p)
}

func etcdMemberProto(m regions.Member) *controlv1.EtcdMember {
	return &controlv1.EtcdMember{
		Id: etcdID(m.ID), Name: m.Name, PeerUrls: m.PeerURLs, Endpoint: m.Endpoint, Learner: m.Learner, Leader: m.Leader,
		Healthy: m.Healthy(), Error: m.Fault, EtcdClusterId: etcdID(m.Cluster), Lag: m.Lag, Version: m.Version, DbBytes: m.DBBytes,
	}
}

func etcdID(id uint64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatUint(id, 16)
}

// etcdChange holds what a request to change a region's etcd is based on.
type etcdChange struct {
	regions.Membership

	admin  regions.Admin
	region state.Region
}

// beginEtcdChange checks the preconditions that all membership changes share.
func (a *Server) beginEtcdChange(ctx context.Context, id string, m *controlv1.Mutation) (c etcdChange, err error) {
	if c.region, err = a.regionToChange(id, m); err != nil {
		return c, err
	}
	c.admin = a.etcdAdmin(c.region)
	if c.Membership = c.admin.Membership(ctx); c.HasQuorum {
		err = a.checkEtcdOwner(ctx, c.region, c.Membership)
	}
	return c, err
}

func (a *Server) regionToChange(id string, m *controlv1.Mutation) (state.Region, error) {
	if err := a.n.Linearizable(); err != nil {
		return state.Region{}, err
	}
	r, err := a.region(id)
	if want := m.GetExpectedVersion(); err == nil && want != 0 && want != r.Version {
		err = problem.New(problem.Precond, "version is %d, expected %d: the region was modified; read it again and retry", r.Version, want)
	}
	return r, cmp.Or(err, r.CheckOwnEtcd())
}

// auditEtcd records a change to etcd before it is made, so that none goes unrecorded.
func (a *Server) auditEtcd(ctx context.Context, m *controlv1.Mutation, action, object string) (*controlv1.Done, error) {
	return a.mutate(ctx, m, state.Note, state.NoteBody{Action: action, Object: object})
}

// setEtcdEndpoints replaces a region's endpoints unless the region has changed since it was read.
// The audit record of the membership change covers this step.
func (a *Server) setEtcdEndpoints(r state.Region, endpoints []string) error {
	if slices.Equal(r.Etcd, endpoints) {
		return nil
	}
	_, _, err := a.n.Propose(state.UpdateRegion, node.CallerInfo{}, state.UpdateRegionBody{ID: r.ID, Etcd: endpoints, Expected: r.Version})
	return err
}

// prepareEtcdChange checks that setEtcdEndpoints would succeed, and audits the change.
func (a *Server) prepareEtcdChange(ctx context.Context, m *controlv1.Mutation, r state.Region, endpoints []string, action string, member regions.Member) (*controlv1.Done, error) {
	if _, err := a.mutate(ctx, &controlv1.Mutation{DryRun: true}, state.UpdateRegion, state.UpdateRegionBody{ID: r.ID, Etcd: endpoints, Expected: r.Version}); err != nil {
		return nil, err
	}
	return a.auditEtcd(ctx, m, action, r.ID+" "+member.String())
}

// AddEtcdMember implements ControlService.
func (a *Server) AddEtcdMember(ctx context.Context, r *controlv1.AddEtcdMemberRequest) (*controlv1.AddEtcdMemberResponse, error) {
	mutation := r.GetMutation()
	c, err := a.beginEtcdChange(ctx, r.GetRegion(), mutation)
	if err != nil {
		return nil, err
	}
	m, err := c.PlanAdd(r.GetName(), r.GetPeerUrl())
	if err != nil {
		return nil, err
	}
	out := &controlv1.AddEtcdMemberResponse{Changed: m.ID == 0, InitialCluster: c.InitialCluster(m)}
	if out.Changed {
		if out.Done, err = a.auditEtcd(ctx, mutation, "region.etcd_add_member", c.region.ID+" "+m.Name+" "+m.PeerURLs[0]); err != nil {
			return nil, err
		}
	}
	if out.Changed && !mutation.GetDryRun() {
		if m.ID, err = c.admin.AddLearner(ctx, c.Membership, m); err != nil {
			return nil, err
		}
	}
	out.Member = etcdMemberProto(m)
	return out, nil
}

// PromoteEtcdMember implements ControlService.
func (a *Server) PromoteEtcdMember(
	ctx context.Context, r *controlv1.PromoteEtcdMemberRequest,
) (*controlv1.PromoteEtcdMemberResponse, error) {
	mutation := r.GetMutation()
	c, err := a.beginEtcdChange(ctx, r.GetRegion(), mutation)
	if err != nil {
		return nil, err
	}
	m, waitingFor, err := c.PlanPromote(r.GetMember())
	if err != nil {
		return nil, err
	}
	out := &controlv1.PromoteEtcdMemberResponse{Member: etcdMemberProto(m), WaitingFor: waitingFor, EtcdEndpoints: c.region.Etcd}
	listed := slices.ContainsFunc(c.region.Etcd, m.Serves)
	if waitingFor != "" || listed && !m.Learner {
		return out, nil
	}
	if !listed {
		out.EtcdEndpoints = append(slices.Clone(c.region.Etcd), m.Endpoint)
	}
	if out.Done, err = a.prepareEtcdChange(ctx, mutation, c.region, out.GetEtcdEndpoints(), "region.etcd_promote", m); err != nil {
		return nil, err
	}
	out.Changed, out.Member.Learner = true, false
	if mutation.GetDryRun() {
		return out, nil
	}
	if m.Learner {
		if err := c.admin.Promote(ctx, c.Membership, m); err != nil {
			return nil, err
		}
	}
	if err := a.setEtcdEndpoints(c.region, out.GetEtcdEndpoints()); err != nil {
		return nil, err
	}
	return out, nil
}

// RemoveEtcdMember implements ControlService. It changes the endpoints first, so that cells and
// edges hear of the remaining members while they can still reach the departing one.
func (a *Server) RemoveEtcdMember(ctx context.Context, r *controlv1.RemoveEtcdMemberRequest) (*controlv1.RemoveEtcdMemberResponse, error) {
	mutation := r.GetMutation()
	if r.GetMember() == "" {
		return nil, problem.Field("member", "is empty; specify a name, ID, peer URL or endpoint")
	}
	c, err := a.beginEtcdChange(ctx, r.GetRegion(), mutation)
	if err != nil {
		return nil, err
	}
	m, found := c.Find(r.GetMember())
	if err := c.CheckRemove(m); err != nil {
		return nil, err
	}
	if !found {
		return &controlv1.RemoveEtcdMemberResponse{EtcdEndpoints: c.region.Etcd}, nil
	}
	out := &controlv1.RemoveEtcdMemberResponse{Changed: true, Member: etcdMemberProto(m), EtcdEndpoints: c.endpointsWithout(m)}
	if out.Done, err = a.prepareEtcdChange(ctx, mutation, c.region, out.GetEtcdEndpoints(), "region.etcd_remove_member", m); err != nil {
		return nil, err
	}
	if mutation.GetDryRun() {
		return out, nil
	}
	if err := a.setEtcdEndpoints(c.region, out.GetEtcdEndpoints()); err != nil {
		return nil, err
	}
	if m.Voter() && m.Healthy() {
		if err := c.awaitPublished(ctx, out.GetEtcdEndpoints()); err != nil {
			return nil, err
		}
	}
	if err := c.admin.Remove(ctx, c.Membership, m); err != nil {
		return nil, err
	}
	return out, nil
}

// endpointsWithout returns the region's endpoints without those of m. It adds the healthy voters
// that are missing, so that the list is never empty.
func (c etcdChange) endpointsWithout(m regions.Member) []string {
	out := slices.DeleteFunc(slices.Clone(c.region.Etcd), m.Serves)
	for _, o := range c.Members {
		if o.Voter() && o.Healthy() && o.ID != m.ID && !slices.ContainsFunc(out, o.Serves) {
			out = append(out, o.Endpoint)
		}
	}
	return out
}

// Timing of awaitPublished.
const (
	endpointsPublishTimeout = 10 * time.Second
	endpointsPollInterval   = 100 * time.Millisecond
)

// awaitPublished waits until the publisher has written the endpoints to etcd.
func (c etcdChange) awaitPublished(ctx context.Context, endpoints []string) error {
	ctx, cancel := context.WithTimeout(ctx, endpointsPublishTimeout)
	defer cancel()
	for !slices.Equal(c.admin.PublishedEndpoints(ctx), endpoints) {
		if err := sleep.For(ctx, endpointsPollInterval); err != nil {
			return problem.Wrap(err, problem.Conflict, "the member was not removed, because the new endpoints have not been published to region %s; check `parley status` and repeat the command", c.region.ID)
		}
	}
	return nil
}

// ClaimEtcd implements ControlService.
func (a *Server) ClaimEtcd(ctx context.Context, r *controlv1.ClaimEtcdRequest) (*controlv1.ClaimEtcdResponse, error) {
	mutation := r.GetMutation()
	region, err := a.regionToChange(r.GetRegion(), mutation)
	if err != nil {
		return nil, err
	}
	p, err := a.lead.Publisher(state.Registry{Region: region})
	if err != nil {
		return nil, err
	}
	defer func() { _ = p.Close() }() // all requests have finished
	out := &controlv1.ClaimEtcdResponse{ClusterId: p.Cluster()}
	if out.PreviousOwner, err = p.Owner(ctx); err != nil {
		return nil, err
	}
	switch err := a.lead.CheckOwner(ctx, p); {
	case err == nil:
		return out, nil
	case !errors.Is(err, regions.ErrOtherCluster):
		return nil, err
	}
	err = p.ReadRoutes(ctx, func(route topology.Route) {
		a.n.FSM.Read(func(s *state.State) {
			if _, known := leader.LookupRoute(s, string(route.Workspace)); !known && route.Cell != regions.Nowhere {
				out.UnknownRoutes++
			}
		})
	})
	if err != nil {
		return nil, err
	}
	if out.Done, err = a.auditEtcd(ctx, mutation, "region.etcd_claim", region.ID); err != nil {
		return nil, err
	}
	if !mutation.GetDryRun() {
		if err := p.Claim(ctx); err != nil {
			return nil, err
		}
	}
	out.Changed = true
	return out, nil
}
