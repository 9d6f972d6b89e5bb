package serve

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"connectrpc.com/connect"

	"parley/app/serve/internal/shared"
	"parley/controlplane/node"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
	"parley/internal/redact"
	"parley/internal/server/panics"
)

// An agent is a machine without a control node. It has one private key of its own, for which the cluster issues
// the certificates of its roles.

const (
	agentKeyFile = "agent-key.pem"
	agentCertDir = "agent"
)

func (c Config) agentKey() (pki.Key, error) { return pki.OpenKey(filepath.Join(c.Data, agentKeyFile)) }

func (c Config) certificateRequest(key pki.Key) *machinev1.CertificateRequest {
	return &machinev1.CertificateRequest{PublicKey: key.Public, LifetimeUs: c.CertLifetime.Microseconds()}
}

// agentCertDirs returns the directory of each of an agent's certificates.
func (id identity) agentCertDirs() map[pki.Role]string {
	dirs := map[pki.Role]string{pki.RoleAgent: agentCertDir}
	if id.Roles.Has(machinerole.Cell) {
		dirs[pki.RoleGateway] = id.Name
	}
	if id.Roles.Has(machinerole.Edge) {
		dirs[pki.RoleEdge] = id.EdgeID
	}
	return dirs
}

func (c Config) storeCertificates(id identity, issued *machinev1.Certificates) error {
	key, err := c.agentKey()
	if err != nil {
		return err
	}
	for role, dir := range id.agentCertDirs() {
		b, err := key.Bundle(issued.GetAuthorities(), issued.GetByRole()[string(role)])
		if err != nil {
			return err
		}
		if err := b.Write(c.certDir(dir)); err != nil {
			return err
		}
	}
	return nil
}

// newAgentIssuer loads the certificates of the previous run, so that an agent starts without the control plane. They may have expired.
func (s *server) newAgentIssuer(onSignal func()) (_ *issuer, err error) {
	if s.key, err = s.agentKey(); err != nil {
		return nil, err
	}
	i := &issuer{Config: s.Config, log: s.log, bundles: map[string]*pki.Bundle{}, onSignal: onSignal}
	for _, dir := range s.id.agentCertDirs() {
		if i.bundles[dir], err = pki.LoadBundle(s.certDir(dir)); err != nil {
			return nil, err
		}
	}
	return i, nil
}

func (s *server) prepareAgent() (err error) {
	s.controlNodes = newControlNodes(s)
	s.store = shared.Store{Client: machinev1connect.NewMachineServiceClient(s.controlNodes, "https://control"), Machine: s.id.Name}
	if s.id.Cell != "" {
		if s.replica, err = openReplica(s); err != nil {
			return err
		}
	}
	return s.prepareACME()
}

// runAgent serves AgentService until ctx is done.
func (s *server) runAgent(ctx context.Context, ready func()) error {
	const maxRequest = 1 << 20
	addr := s.state.Addresses.controlAPI()
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot listen on %s: %v", addr, err)
	}
	mux := http.NewServeMux()
	mux.Handle(machinev1connect.NewAgentServiceHandler(agentAPI{s}, connect.WithReadMaxBytes(maxRequest)))
	mux.Handle(node.PathLocal+"/", http.StripPrefix(node.PathLocal, s.localServices()))
	web := &http.Server{
		Handler: mux, TLSConfig: s.certs.bundles[agentCertDir].Server(pki.RoleControl), ReadHeaderTimeout: discoveryTimeout,
		IdleTimeout: time.Minute, ErrorLog: panics.ServerLog(s.log), ConnState: s.certs.bundles[agentCertDir].WatchHTTP(),
	}
	defer context.AfterFunc(ctx, func() { _ = web.Close() })() // the callers retry
	ready()
	if err := web.ServeTLS(l, "", ""); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// agentAPI implements AgentService.
type agentAPI struct{ *server }

// GetAgentStatus implements AgentService.
func (a agentAPI) GetAgentStatus(
	_ context.Context, r *machinev1.GetAgentStatusRequest,
) (*machinev1.GetAgentStatusResponse, error) {
	a.controlNodes.calledBy(r.GetControlAddr())
	out := &machinev1.GetAgentStatusResponse{
		Name: a.id.Name, Authorities: a.certs.bundles[agentCertDir].CAPEM(), Starting: !a.started.Load(), NoContact: a.controlNodes.noContact(),
		ControlAddr: a.state.Addresses.controlAPI(), Zone: a.id.Zone,
	}
	if err := a.checkServing(); err != nil {
		out.NotReady = a.summarize(err)
	}
	return out, nil
}

// checkServing returns an error unless all roles have started and are ready.
func (s *server) checkServing() error {
	switch {
	case s.stopping.Load():
		return errors.New("it is stopping")
	case !s.started.Load():
		return errors.New("it is starting")
	default:
		return s.checkReady()
	}
}

// CheckStores implements AgentService.
func (a agentAPI) CheckStores(
	ctx context.Context, r *machinev1.CheckStoresRequest,
) (*machinev1.CheckStoresResponse, error) {
	if a.replica == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("this machine is not a replica"))
	}
	_, warnings, err := a.replica.check(ctx, r.GetStores())
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, errors.New(a.summarize(err)))
	}
	return &machinev1.CheckStoresResponse{Warnings: warnings}, nil
}

// summarize omits the credentials of a replica's stores, which an engine can repeat in an error.
func (s *server) summarize(err error) string { return summarize(err, s.replicaCredentials()...) }

// summarize returns the causes of an error as one line that is short enough for the cluster's records.
func summarize(err error, secrets ...string) string {
	const maxBytes = 1000
	text := problem.Show(err)
	if many, ok := err.(interface{ Unwrap() []error }); ok {
		var causes []string
		for _, cause := range many.Unwrap() {
			causes = append(causes, summarize(cause, secrets...))
		}
		text = strings.Join(causes, "; ")
	} else if _, known := errors.AsType[*problem.Error](err); !known {
		text = err.Error()
	}
	text = strings.ReplaceAll(redact.Secrets(secrets...).Replace(text), "\n", "; ")
	return strings.ToValidUTF8(text[:min(len(text), maxBytes)], "")
}
