package serve

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	"parley/app/serve/internal/shared"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/machinerole"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// A rotation of the CA has three stages, and each restarts the machines in turn, because etcd reads its CAs only at its
// start. The machines first trust the new CA too, then get certificates from it, and then stop trusting the others. A rotation
// starts from whatever CAs have issued the machines' certificates, so a new one replaces one that was interrupted.

const (
	// nextAuthorityFile holds the CA files that the next run installs, so that a crash cannot separate the two.
	nextAuthorityFile = "ca-next.json"
	// rotationDir holds the new CA on the machine that runs a rotation, until that has finished.
	rotationDir          = "ca-rotation"
	rotationStepTimeout  = 5 * time.Minute
	rotationPollInterval = 250 * time.Millisecond
	// rotationLease is how long an interrupted rotation blocks the next one. It outlasts the restart of a machine.
	rotationLease = time.Minute
)

type authorityFiles struct {
	Certificates []byte `json:"certificates"`
	Key          []byte `json:"key"`
}

// setAuthority implements controlplane.MachineConfig.SetAuthority.
func (s *server) setAuthority(certificates, key []byte) (err error) {
	if !s.started.Load() || s.stopping.Load() {
		return problem.New(problem.Unavailable, "the machine is starting or stopping; try again")
	}
	if len(key) == 0 {
		ca, err := pki.OpenAuthority(s.caDir())
		if err != nil {
			return err
		}
		if key, err = ca.ExportKey(); err != nil {
			return err
		}
	}
	if err := pki.CheckAuthority(certificates, key); err != nil {
		return err
	}
	if err := s.writeJSON(nextAuthorityFile, authorityFiles{certificates, key}); err != nil {
		return err
	}
	s.log.Warn("restarting to rotate the internal CA")
	s.stop(errNewSettings)
	return nil
}

// applyAuthority installs the files that setAuthority has stored, if any.
func (c Config) applyAuthority() error {
	var next authorityFiles
	if err := c.readJSON(nextAuthorityFile, &next); err != nil || len(next.Key) == 0 {
		return err
	}
	if err := pki.ReplaceAuthority(c.caDir(), next.Certificates, next.Key); err != nil {
		return err
	}
	return os.Remove(filepath.Join(c.Data, nextAuthorityFile))
}

// rotation replaces the CA of all machines.
type rotation struct {
	dir      string
	machines []*machinev1.Machine
	renew    func(context.Context) error // the lock that excludes other rotations
}

// RotateCA gives all machines a new internal CA while the cluster serves. It calls
// progress before each restart, and with dryRun only lists them.
func (l *Local) RotateCA(ctx context.Context, dryRun bool, progress func(step string)) error {
	r, newDir := rotation{dir: l.dir}, filepath.Join(l.dir, rotationDir)
	view, err := l.store.Client.Describe(ctx, connect.NewRequest(&machinev1.DescribeRequest{}))
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "Parley does not respond on this machine (%s); start `parley serve` first", describeFailure(err))
	}
	// In each stage the agents come last, because they get the CAs that the leader has.
	all := view.Msg.GetMachines()
	r.machines = slices.DeleteFunc(slices.Clone(all), isAgent)
	restarts := len(r.machines)
	r.machines = append(r.machines, slices.DeleteFunc(all, func(m *machinev1.Machine) bool { return !isAgent(m) })...)
	if dryRun {
		if _, err = r.issuers(ctx); err == nil {
			progress(fmt.Sprintf("each of the %d machines would restart three times, one at a time", restarts))
		}
		return err
	}
	holder := rand.Text()
	if err := awaitRotationLock(ctx, l.store, holder, progress); err != nil {
		return err
	}
	defer func() {
		_ = l.withCurrentStore(func(s shared.Store) error { // otherwise the lock expires
			s.Unlock(context.WithoutCancel(ctx), machinerole.RotationLock, holder)
			return nil
		})
	}()
	r.renew = func(ctx context.Context) error {
		return l.withCurrentStore(func(s shared.Store) error { return lockRotation(ctx, s, holder) })
	}
	stages, err := r.stages(ctx, newDir)
	if err != nil {
		return err
	}
	for i := range stages {
		for _, m := range r.machines {
			if err := r.advance(ctx, m, stages, i, progress); err != nil {
				return problem.Wrap(err, problem.Unavailable, "the rotation stopped at machine %s: %s; once all machines run, repeat this command on any of them", m.GetName(), problem.Show(err))
			}
		}
	}
	return os.RemoveAll(newDir)
}

// withCurrentStore connects to this machine with the certificates that it has now. A rotation replaces those of l.
func (l *Local) withCurrentStore(do func(shared.Store) error) error {
	current, err := OpenLocal(l.dir)
	if err != nil {
		return err
	}
	defer current.Close()
	return do(current.store)
}

func isAgent(m *machinev1.Machine) bool { return m.GetControlId() == "" }

var errRotating = errors.New("another rotation is running, or was interrupted less than a minute ago")

func lockRotation(ctx context.Context, store shared.Store, holder string) error {
	locked, err := store.TryLock(ctx, machinerole.RotationLock, holder, rotationLease)
	if err == nil && !locked {
		return problem.Wrap(errRotating, problem.Conflict, "%v", errRotating)
	}
	return err
}

// awaitRotationLock waits until the lock of an interrupted rotation has expired.
func awaitRotationLock(ctx context.Context, store shared.Store, holder string, progress func(string)) error {
	err := lockRotation(ctx, store, holder)
	if errors.Is(err, errRotating) {
		progress("waiting, because " + errRotating.Error())
	}
	for end := time.Now().Add(rotationLease + time.Second); errors.Is(err, errRotating) && time.Now().Before(end) && sleep.For(ctx, time.Second) == nil; {
		err = lockRotation(ctx, store, holder)
	}
	return err
}

// issuers returns the CAs that have issued the machines' certificates, or an error unless all machines can take part.
func (r rotation) issuers(ctx context.Context) (all [][]byte, _ error) {
	for _, m := range r.machines {
		view, err := r.describe(ctx, m)
		if err != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "machine %s does not respond (%s); start or remove it first", m.GetName(), describeFailure(err))
		}
		trusted := pki.SplitCertificates(view.GetAuthorities())
		if len(trusted) == 0 {
			return nil, problem.New(problem.Unsupported, "machine %s runs a version that cannot rotate the CA; upgrade it first", m.GetName())
		}
		if !slices.ContainsFunc(all, func(ca []byte) bool { return bytes.Equal(ca, trusted[0]) }) {
			all = append(all, trusted[0])
		}
	}
	return all, nil
}

// stages creates a CA in newDir, and returns the files of each stage. In the first, a machine keeps its own CA in front.
func (r rotation) stages(ctx context.Context, newDir string) ([]authorityFiles, error) {
	issuers, err := r.issuers(ctx)
	if err = cmp.Or(err, os.RemoveAll(newDir)); err != nil {
		return nil, err
	}
	next, err := pki.OpenAuthority(newDir)
	if err != nil {
		return nil, err
	}
	key, err := next.ExportKey()
	old := slices.Concat(issuers...)
	return []authorityFiles{{Certificates: slices.Concat(old, next.PEM())}, {slices.Concat(next.PEM(), old), key}, {next.PEM(), key}}, err
}

// stageOf returns how many stages a machine with the given CAs has completed.
func stageOf(trusted, next []byte) int {
	switch {
	case bytes.Equal(trusted, next):
		return 3
	case bytes.HasPrefix(trusted, next):
		return 2
	case bytes.Contains(trusted, next):
		return 1
	default:
		return 0
	}
}

// advance brings a machine to a stage, unless it has reached it, and waits until the cluster has settled.
func (r rotation) advance(ctx context.Context, m *machinev1.Machine, stages []authorityFiles, stage int, progress func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, rotationStepTimeout)
	defer cancel()
	var renewed time.Time
	for requested := false; ; {
		view, err := r.describe(ctx, m)
		if time.Since(renewed) > rotationLease/4 {
			if lockErr := r.renew(ctx); lockErr == nil {
				renewed = time.Now()
			} else { // no machine changes without the lock
				err = lockErr
			}
		}
		switch {
		case errors.Is(err, errRotating):
			return err
		case err != nil:
		case !view.GetHasLeader() || !view.GetSettled():
			err = errors.New("the cluster has no leader, or a standby is not ready")
		case stageOf(view.GetAuthorities(), stages[len(stages)-1].Certificates) > stage:
			return nil
		case isAgent(m):
			err = r.call(m, func(web *http.Client, url string) error {
				request := connect.NewRequest(&machinev1.RefreshCertificatesRequest{})
				_, err := machinev1connect.NewAgentServiceClient(web, url).RefreshCertificates(ctx, request)
				return err
			})
		default:
			if !requested {
				requested = true
				progress(fmt.Sprintf("stage %d of %d: restarting %s", stage+1, len(stages), m.GetName()))
			}
			files := stages[stage]
			if own := pki.SplitCertificates(view.GetAuthorities()); stage == 0 && len(own) > 0 {
				files.Certificates = slices.Concat(own[0], bytes.Replace(files.Certificates, own[0], nil, 1))
			}
			err = r.call(m, func(web *http.Client, url string) error {
				request := connect.NewRequest(&machinev1.SetAuthorityRequest{Authorities: files.Certificates, Key: files.Key})
				_, err := machinev1connect.NewMachineServiceClient(web, url).SetAuthority(ctx, request)
				return err
			})
		}
		if sleep.For(ctx, rotationPollInterval) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

func (r rotation) describe(ctx context.Context, m *machinev1.Machine) (view *machinev1.DescribeResponse, _ error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	err := r.call(m, func(web *http.Client, url string) error {
		if isAgent(m) { // it does not restart, so it need not wait for the cluster
			res, err := machinev1connect.NewAgentServiceClient(web, url).GetAgentStatus(ctx, connect.NewRequest(&machinev1.GetAgentStatusRequest{}))
			if err == nil {
				view = &machinev1.DescribeResponse{Authorities: res.Msg.GetAuthorities(), HasLeader: true, Settled: true}
			}
			return err
		}
		res, err := machinev1connect.NewMachineServiceClient(web, url).Describe(ctx, connect.NewRequest(&machinev1.DescribeRequest{}))
		if err == nil {
			view = res.Msg
		}
		return err
	})
	return view, err
}

// call connects to a machine with this one's current certificate.
func (r rotation) call(m *machinev1.Machine, do func(web *http.Client, url string) error) error {
	bundle, err := pki.LoadBundle(Config{Data: r.dir}.certDir(firstControlID))
	if err != nil {
		return err
	}
	web := newWebClient(bundle.Client(pki.RoleControl, pki.RoleAgent))
	defer web.CloseIdleConnections()
	return do(web, "https://"+m.GetControlAddr())
}
