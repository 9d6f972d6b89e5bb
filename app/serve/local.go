package serve

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"time"

	"parley/app/serve/internal/shared"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
)

// Local is a client of the machine that runs in a data directory. It authenticates with that machine's
// certificate, so it also works while the cluster has no quorum.
type Local struct {
	dir   string
	addr  string // of the control node
	id    identity
	web   *http.Client
	store shared.Store
}

// OpenLocal returns a client of the machine in a data directory. The caller must close it.
func OpenLocal(dir string) (*Local, error) {
	c := Config{Data: dir}
	id, _, err := c.loadIdentity()
	if err != nil {
		return nil, err
	}
	if !id.Member {
		return nil, problem.New(problem.Conflict, "%s does not belong to a cluster of machines; start `parley serve` with --advertise to create one", dir)
	}
	if !id.Roles.Has(machinerole.Control) {
		return nil, errNoControl(dir)
	}
	var last state
	if err := c.readJSON(stateFile, &last); err != nil {
		return nil, err
	}
	bundle, err := pki.LoadBundle(c.certDir(firstControlID))
	if err != nil {
		return nil, err
	}
	web := newWebClient(bundle.Client(pki.RoleControl))
	return &Local{dir, last.Addresses.Control, id, web, shared.Store{Client: machinev1connect.NewMachineServiceClient(web, "https://"+last.Addresses.Control), Machine: id.Name}}, nil
}

func errNoControl(dir string) error {
	return problem.Field("data", "the machine in %s lacks the control role, so it has no operator token; run the command on a machine with that role", dir)
}

// CheckHasControl returns an error if a data directory belongs to a machine without the control role.
func CheckHasControl(dir string) error {
	if IsAgentDir(dir) {
		return errNoControl(dir)
	}
	return nil
}

// IsAgentDir reports whether a data directory belongs to a machine without the control role.
func IsAgentDir(dir string) bool {
	id, _, err := (Config{Data: dir}).loadIdentity()
	return err == nil && !id.Roles.Has(machinerole.Control)
}

// Close closes the idle connections.
func (l *Local) Close() { l.web.CloseIdleConnections() }

// Name returns the machine's name.
func (l *Local) Name() string { return l.id.Name }

// HasLeader reports whether the machine's control node knows a leader.
func (l *Local) HasLeader(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	r, err := l.store.Client.Describe(ctx, &machinev1.DescribeRequest{})
	if err != nil {
		return false, problem.Wrap(err, problem.Unavailable, "Parley does not respond on this machine (%s); start `parley serve` first", describeFailure(err))
	}
	return r.GetHasLeader(), nil
}

// Recover makes the machine restart as the only voter. It fails if that is unnecessary, or if another
// running machine is the better choice.
func (l *Local) Recover(ctx context.Context, dryRun bool) error {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	_, err := l.store.Client.Recover(ctx, &machinev1.RecoverRequest{DryRun: dryRun})
	return err
}

// Settings removes the keys in unset from the cluster's settings, and returns those that then differ from
// their defaults.
func (l *Local) Settings(ctx context.Context, unset []string, dryRun bool) (map[string]any, error) {
	current, err := l.store.Settings(ctx)
	if err != nil {
		return nil, err
	}
	kept := shared.Settings{Values: maps.Clone(current.Values), Files: current.Files}
	for _, key := range unset {
		if current.Values[key] == nil {
			return nil, problem.New(problem.NotFound, "the cluster does not set %.80q; it sets %v", key, slices.Sorted(maps.Keys(current.Values)))
		}
		delete(kept.Values, key)
	}
	next := current.Merge(current, kept)
	if len(unset) > 0 {
		trial := Default()
		trial.Data, trial.Listen = "data", loopback+":1" // each machine has its own
		if trial, err = trial.withSettings(next, shared.Settings{}); err == nil {
			err = trial.validateResolved()
		}
		if err == nil && !dryRun {
			_, err = l.store.PutSettings(ctx, next)
		}
	}
	return displayValues(next), err
}

func displayValues(s shared.Settings) map[string]any {
	out, fields := map[string]any{}, shared.Fields(&Config{})
	for key, text := range s.Values {
		var value any
		_ = json.Unmarshal(text, &value) // a machine has encoded it
		if ns, ok := value.(float64); ok && fields[key].IsValid() && fields[key].Type() == reflect.TypeFor[time.Duration]() {
			value = time.Duration(ns).String()
		}
		if u, err := url.Parse(fmt.Sprint(value)); err == nil && key == "alert_webhook" { // the rest is a secret
			value = u.Scheme + "://" + u.Host + "/..."
		}
		out[key] = value
	}
	return out
}
