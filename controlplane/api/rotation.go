package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/problem"
)

// RotateAuthority implements MachineService.
func (m machineAPI) RotateAuthority(
	ctx context.Context, in *machinev1.RotateAuthorityRequest,
) (*machinev1.RotateAuthorityResponse, error) {
	n := m.n
	err := n.Linearizable()
	if err != nil {
		return nil, err
	}
	r, wait := m.lead.RotationStatus()
	_, exposed := n.RemovedKeyHolders()
	out := &machinev1.RotateAuthorityResponse{
		Running: r.Started() || len(exposed) > 0, Step: wait.Reason, Held: wait.Held, SeparateProcesses: m.lead.SeparateProcesses(),
	}
	switch {
	case !in.GetStart():
	case in.GetDryRun():
		err = m.lead.CheckCanRotate(ctx)
	case out.GetHeld():
		r.Released = true
		out.Held, out.Step, err = false, "", m.lead.StoreRotation(r)
	case !out.GetRunning():
		if err = m.lead.CheckCanRotate(ctx); err == nil {
			out.Running, out.Held, out.Step = true, false, ""
			err = m.lead.BeginRotation(r, nil, node.CallerInfo{Actor: "parley node rotate-ca"})
		}
	}
	if wait, ok := errors.AsType[*leader.RotationWait](err); ok {
		err = problem.New(problem.Conflict, "cannot rotate the CA: %s", wait.Reason)
	}
	return out, err
}

// addRotationFindings reports the keys that a removed machine may still use, and a rotation that has not finished.
func (a *Server) addRotationFindings(out *controlv1.GetHealthResponse, survey node.MachineSurvey) {
	erasing, exposed := a.n.RemovedKeyHolders()
	for _, h := range erasing {
		out.Warnings = append(out.Warnings, "removed machine "+h.Machine+" has not confirmed yet that it has deleted the cluster's keys")
	}
	for _, v := range a.n.SharedValues(state.ACMERevokePrefix) {
		host, _, _ := strings.Cut(strings.TrimPrefix(v.GetKey(), state.ACMERevokePrefix), "/")
		out.Warnings = append(out.Warnings, "the certificate for "+host+" that a removed machine has kept is not revoked yet; "+
			"if this lasts, see the logs of the edges that serve this name")
	}
	r, wait := a.lead.RotationStatus()
	for _, h := range exposed {
		r.Removed = append(r.Removed, h.Machine)
	}
	finding := "a rotation of the CA has not finished, so the old CA is still trusted; "
	if len(r.Removed) > 0 {
		finding = "the keys that removed member " + strings.Join(r.Removed, ", ") + " has kept are not replaced yet; "
	}
	switch {
	case !r.Started() && len(exposed) == 0:
		if slices.ContainsFunc(survey, func(m node.MachineStatus) bool { return m.Status.Rotating }) { // an earlier release has begun it
			out.Problems = append(out.Problems, finding+"run on any machine with a control node: parley node rotate-ca")
		}
	case wait.Upgrade: // an upgrade waits for each machine until no problem is left
		out.Warnings = append(out.Warnings, finding+wait.Reason)
	case wait.Reason == "" && len(survey) == 0: // scripts check the status right after remove-peer
		out.Warnings = append(out.Warnings, finding+"the cluster finishes that within seconds")
	default:
		out.Problems = append(out.Problems, finding+cmp.Or(wait.Reason, "the cluster finishes that within seconds"))
	}
}

// ConfirmErasure implements MachineService. It ignores a confirmation that comes too late.
func (m machineAPI) ConfirmErasure(
	ctx context.Context, _ *machinev1.ConfirmErasureRequest,
) (*machinev1.ConfirmErasureResponse, error) {
	if err := m.n.Linearizable(); err != nil {
		return nil, err
	}
	erasing, _ := m.n.RemovedKeyHolders()
	for _, h := range erasing {
		if h.Control != requestHeader(ctx).Get(headerRemoved) {
			continue
		}
		if _, _, err := m.n.Propose(state.PutShared, node.CallerInfo{}, []state.SharedChange{{Key: h.Key(), Delete: true}}); err != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "cannot record the erasure; try again")
		}
		m.n.Log.Info("a removed machine has deleted the cluster's keys", "machine", h.Machine)
	}
	return &machinev1.ConfirmErasureResponse{}, nil
}

// keyWarnings says what a machine's removal does about the credentials that it holds.
func keyWarnings(m node.MachineStatus, separate []string) (out []string) {
	const otherSecrets = "the cluster cannot replace the secrets on its disk that other systems have issued: "
	switch {
	case m.IsAgent() && m.Responds():
		return nil
	case m.IsAgent():
		out = append(out, m.Name+" is not running, so its disk keeps its certificates; the cluster refuses them after the removal")
	case m.Responds() && !m.Joining():
		return []string{m.Name + " deletes the cluster's keys when it stops; " +
			"unless it confirms that within a minute, the cluster replaces them"}
	default:
		out = append(out, m.Name+" cannot delete the cluster's keys, so the cluster refuses its certificates, and replaces the CA and the "+
			"token signing keys while it serves; users stay signed in, but console sessions and tokens that Parley 0.3.0 has issued end")
		if len(separate) > 0 {
			out = append(out, "the old CA stays trusted until you have issued new certificates for "+strings.Join(separate, ", "))
		}
	}
	if !m.IsAgent() || m.Roles.Has(machinerole.Edge) {
		out = append(out, otherSecrets+"those in the shared settings, and the key of a certificate in public_cert_dir")
	} else {
		out = append(out, otherSecrets+"those in the settings of its roles")
	}
	if m.Cell != "" {
		out = append(out, "its disk also keeps the credentials of the engines of cell "+m.Cell)
	}
	return out
}

// SetAuthority implements MachineService.
func (m machineAPI) SetAuthority(
	_ context.Context, r *machinev1.SetAuthorityRequest,
) (*machinev1.SetAuthorityResponse, error) {
	set := m.n.Config.Machine.SetAuthority
	if set == nil {
		return nil, problem.New(problem.Unsupported, "this machine cannot replace its CA")
	}
	m.n.AuthorityFiles.Lock()
	defer m.n.AuthorityFiles.Unlock()
	defer m.n.PeerHTTP.CloseIdleConnections() // as in advanceAuthority
	err := set(pki.AuthorityFiles{Certificates: r.GetAuthorities(), Key: r.GetKey(), Chain: r.GetChain()})
	return &machinev1.SetAuthorityResponse{}, err
}
