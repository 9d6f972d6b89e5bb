package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"parley/internal/problem"
)

// Ports of the pods, as the chart and the modules set them.
const (
	raftPort       = "8402"
	apiPort        = "8403"
	etcdClientPort = "2379"
	etcdPeerPort   = "2380"
)

// ownerLabel is the cell label that names the deployment that registered the cell.
const ownerLabel = "helm-release"

// Deployment describes what a Helm release or a Terraform module runs.
type Deployment struct {
	Owner   string  `json:"owner"` // identifies the deployment's cells; if empty, it manages none
	Control Members `json:"control"`
	Region  string  `json:"region"`
	Etcd    Members `json:"etcd"`
	Cells   []Cell  `json:"cells"`
}

// Members lists the pods that must be members of a quorum, and those that must not. Other members are
// left alone, since they may belong to another deployment.
type Members struct {
	Keep   []Member `json:"keep"`
	Remove []Member `json:"remove"`
}

// Member is a control node or an etcd member.
type Member struct {
	Name string `json:"name"`
	Host string `json:"host"`
}

// Cell is a cell to register.
type Cell struct {
	ID       string `json:"id"`
	Capacity struct {
		Workspaces  int64   `json:"workspaces"`
		Connections int64   `json:"connections"`
		PostsPerS   float64 `json:"postsPerSecond"`
	} `json:"capacity"`
	Labels map[string]string `json:"labels"`
}

// Syncer changes a cluster with the same commands that an operator would run. All of them are
// idempotent, so an interrupted run can be repeated.
type Syncer struct {
	// Parley runs a parley command and returns its JSON output. Its error has a problem kind.
	Parley func(ctx context.Context, args ...string) ([]byte, error)
	// Exists reports whether the pod with the DNS name exists.
	Exists func(ctx context.Context, host string) bool
	Log    *slog.Logger
}

// Prepare runs before a deployment's pods change. It refuses to drop a registered cell, and removes
// the members whose pods are about to be deleted while they can still vote.
func (s Syncer) Prepare(ctx context.Context, d Deployment) error {
	if err := s.checkDroppedCells(ctx, d); err != nil {
		return err
	}
	d.Control.Remove, d.Etcd.Remove = s.leaving(ctx, d.Control.Remove), s.leaving(ctx, d.Etcd.Remove)
	return s.runAll(ctx, d.removals())
}

// leaving returns nil if none of the pods exists, so that an upgrade that removes no pod works without
// a control plane. Otherwise it puts the absent pods first, because their removal frees no vote.
func (s Syncer) leaving(ctx context.Context, all []Member) []Member {
	var absent, present []Member
	for _, m := range all {
		if s.Exists(ctx, m.Host) {
			present = append(present, m)
		} else {
			absent = append(absent, m)
		}
	}
	if len(present) == 0 {
		return nil
	}
	return append(absent, present...)
}

func (s Syncer) checkDroppedCells(ctx context.Context, d Deployment) error {
	if d.Owner == "" {
		return nil
	}
	out, err := s.Parley(ctx, "cell", "list")
	if problem.Is(err, problem.Unavailable) || problem.Is(err, problem.Invalid) { // an outage, or the first installation
		s.Log.Warn("cannot check whether the upgrade drops a registered cell", "err", err)
		return nil
	}
	if err != nil {
		return err
	}
	var list struct{ Cells []registeredCell }
	if err := json.Unmarshal(out, &list); err != nil {
		return err
	}
	for _, c := range list.Cells {
		if c.Labels[ownerLabel] == d.Owner && (c.Region != d.Region || !slices.ContainsFunc(d.Cells, func(kept Cell) bool { return kept.ID == c.ID })) {
			return problem.New(problem.Conflict, "this change would stop cell %[1]s, which is still registered; first run `parley cell drain %[1]s` and `parley cell delete %[1]s`", c.ID)
		}
	}
	return nil
}

type registeredCell struct {
	ID, Region string
	Labels     map[string]string
}

// Sync runs once a deployment's pods are starting. It adds and removes members, and registers the
// region and the cells.
func (s Syncer) Sync(ctx context.Context, d Deployment) error {
	var commands [][]string
	for _, m := range d.Control.Keep { // an empty node joins by itself, but one that was removed does not
		commands = append(commands, []string{
			"raft", "add-peer", m.Name, "--raft-addr", net.JoinHostPort(m.Host, raftPort), "--api-url", "https://" + net.JoinHostPort(m.Host, apiPort),
		})
	}
	if len(d.Etcd.Keep) > 0 {
		if err := s.registerRegion(ctx, d); err != nil {
			return err
		}
	}
	for _, c := range d.Cells {
		if err := s.registerCell(ctx, d, c); err != nil {
			return err
		}
	}
	for _, m := range d.Etcd.Keep {
		commands = append(commands, []string{"region", "etcd", "add-member", d.Region, m.Name, "--peer-url", "https://" + net.JoinHostPort(m.Host, etcdPeerPort)})
	}
	return s.runAll(ctx, append(commands, d.removals()...))
}

func (d Deployment) removals() (commands [][]string) {
	for _, m := range d.Control.Remove {
		commands = append(commands, []string{"raft", "remove-peer", m.Name, "--if-exists"})
	}
	for _, m := range d.Etcd.Remove { // by URL, because a member has no name until it has started
		commands = append(commands, []string{"region", "etcd", "remove-member", d.Region, "https://" + net.JoinHostPort(m.Host, etcdPeerPort)})
	}
	return commands
}

func (s Syncer) registerRegion(ctx context.Context, d Deployment) error {
	var endpoints []string
	for _, m := range d.Etcd.Keep {
		endpoints = append(endpoints, net.JoinHostPort(m.Host, etcdClientPort))
	}
	out, err := s.run(ctx, "region", "show", d.Region)
	if problem.Is(err, problem.NotFound) {
		_, err = s.Parley(ctx, "region", "create", d.Region, "--etcd", strings.Join(endpoints, ","))
		return err
	}
	if err != nil {
		return err
	}
	var region struct {
		Endpoints []string `json:"etcd_endpoints"`
	}
	if err := json.Unmarshal(out, &region); err != nil {
		return err
	}
	if !slices.ContainsFunc(region.Endpoints, func(e string) bool { return slices.Contains(endpoints, e) }) {
		return problem.New(problem.Conflict, "region %s already exists with another etcd (%s); choose another region name", d.Region, strings.Join(region.Endpoints, ", "))
	}
	return nil
}

func (s Syncer) registerCell(ctx context.Context, d Deployment, c Cell) error {
	settings := []string{
		"--max-workspaces", strconv.FormatInt(c.Capacity.Workspaces, 10), "--max-connections", strconv.FormatInt(c.Capacity.Connections, 10),
		"--max-posts-per-s", strconv.FormatFloat(c.Capacity.PostsPerS, 'f', -1, 64), "--label", ownerLabel + "=" + d.Owner,
	}
	for _, key := range slices.Sorted(maps.Keys(c.Labels)) {
		settings = append(settings, "--label", key+"="+c.Labels[key])
	}
	out, err := s.run(ctx, "cell", "show", c.ID)
	if problem.Is(err, problem.NotFound) {
		_, err = s.Parley(ctx, append([]string{"cell", "create", c.ID, "--region", d.Region}, settings...)...)
		return err
	}
	if err != nil {
		return err
	}
	var current registeredCell
	if err := json.Unmarshal(out, &current); err != nil {
		return err
	}
	if owner := current.Labels[ownerLabel]; current.Region != d.Region || owner != "" && owner != d.Owner {
		return problem.New(problem.Conflict, "cell %s already exists in region %s and belongs to another deployment; choose another cell name", c.ID, current.Region)
	}
	_, err = s.run(ctx, append([]string{"cell", "update", c.ID}, settings...)...)
	return err
}

func (s Syncer) runAll(ctx context.Context, commands [][]string) error {
	for _, args := range commands {
		if _, err := s.run(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// run retries a command while the cluster is unavailable or not yet in a state that allows it.
func (s Syncer) run(ctx context.Context, args ...string) ([]byte, error) {
	command := "parley " + strings.Join(args, " ")
	s.Log.Info("running", "command", command)
	for last := ""; ; {
		out, err := s.Parley(ctx, args...)
		switch {
		case err == nil:
			return out, nil
		case ctx.Err() != nil:
		case !problem.Is(err, problem.Unavailable) && !problem.Is(err, problem.Conflict):
			return nil, fmt.Errorf("%s: %w", command, err)
		case err.Error() != last:
			last = err.Error()
			s.Log.Info("retrying", "command", command, "err", err)
		}
		if !pause(ctx) {
			return nil, problem.New(problem.Unavailable, "%s did not succeed in time: %s", command, last)
		}
	}
}
