// Package serve runs a production installation in one process per machine: a control node, an
// embedded etcd, one cell on embedded stores and an edge. These are the ordinary roles, which
// communicate over mutual TLS. Further machines join with a token, and can have fewer roles.
package serve

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"parley/app/devcluster"
	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/app/serve/internal/program"
	"parley/app/serve/internal/shared"
	"parley/cell/copies/standby"
	"parley/controlplane/node"
	"parley/edge"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/admin"
	"parley/internal/server/diagnostics"
	"parley/internal/server/faults"
	"parley/internal/server/lifecycle"
	"parley/internal/transport/network"
	"parley/internal/wire/cellapi"
)

// startTimeout limits each wait for the roles of this process.
const startTimeout = 2 * time.Minute

// errRecover makes Run recover the control plane from lost quorum and start again.
var errRecover = errors.New("an operator has requested a recovery")

// Started describes a running installation.
type Started struct {
	URL       string
	SetupLink string // empty once the workspace has an owner
	Mail      bool   // email is configured
	BackupTo  string // empty without continuous backup
	Machine   string // this machine's name; empty if it runs alone
	Witness   bool
	Roles     string // separated by commas; empty if it has all
	Cell      string // of which it is a replica
}

// server holds what the roles of a machine share during one run.
type server struct {
	Config        // with the cluster's settings
	own    Config // as the operator gave it

	id       identity // at the start
	latest   atomic.Pointer[identity]
	state    state
	settings resolvedSettings // zero unless the machine is a member

	program      program.Program
	log          *slog.Logger
	recent       *diagnostics.Log // outlives the run
	certs        *issuer
	key          pki.Key // of an agent
	revocations  *pki.Revocations
	operator     devcluster.Info
	trust        *tls.Config         // for clients of the control plane and of the edge's operator listener
	web          *http.Client        // has the control node's or the agent's certificate
	client       *oneprocess.Control // nil on an agent
	controlNodes *controlNodes       // nil unless the machine is an agent
	replica      *replica            // nil unless the machine runs a declared cell
	store        shared.Store
	setup        *setup
	faults       *processFaults
	acme         *acmeCert           // nil unless the public certificate comes from ACME
	acmeStorage  *shared.ACMEStorage // nil unless a member uses ACME
	monitor      roles.Monitor
	inProcess    network.InProcess // lets the edge reach the cell through memory
	revoked      bool              // the control plane refuses the operator token

	detectsAddress bool // the operator has not set advertise

	stop               context.CancelCauseFunc
	started, stopping  atomic.Bool
	startedAt          atomic.Pointer[time.Time]
	verified           atomic.Pointer[time.Time] // when the latest check began that found no other process in the machine's place
	addressLost        atomic.Pointer[error]     // nil while the machine has its advertised address
	runningEdge        atomic.Pointer[edge.Edge]
	runningCell        atomic.Pointer[standby.Manager]
	recorded           atomic.Pointer[cellapi.Checkpoint] // from the first announcement
	peerSeen           atomic.Pointer[time.Time]          // when another machine last responded
	writerSeen         atomic.Pointer[time.Time]          // when one last responded whose cell can write
	revocationsVersion atomic.Pointer[string]             // of the list that was last applied
	expected           atomic.Pointer[expectation]
	unfit              atomic.Pointer[error] // the result of whyUnfit
	cellEvacuated      atomic.Bool
	cutOff             atomic.Bool // the leader finds that no other machine reaches this one over UDP
	reloaded           atomic.Bool // a reload signal has arrived since the last check of the settings
}

// Run runs the installation until ctx is done. It calls ready once users can connect. For an upgrade, it replaces
// the process with the installed binary.
func Run(ctx context.Context, c Config, log *slog.Logger, ready func(Started)) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if err := checkDataDir(c.Data); err != nil {
		return err
	}
	unlock, err := oneprocess.Lock(c.Data, "parley serve")
	if err != nil {
		return err
	}
	defer unlock()
	self := program.Locate(os.Args)
	log, recent := withRecentLog(ctx, log)
	injector := c.startFaults(ctx, faults.NewInjector(log, self.Exec))
	var once sync.Once
	for {
		s := &server{Config: c, own: c, log: log, program: self, recent: recent, faults: injector}
		err := s.run(ctx, func(started Started) { once.Do(func() { ready(started) }) })
		if ctx.Err() == nil && errors.Is(err, errUpgrade) {
			execInstalled(&self, log) // that closes the lock's file
			continue
		}
		if ctx.Err() == nil {
			if err = s.prepareRestart(ctx, err); err == nil {
				continue
			}
		}
		if p, ok := errors.AsType[*problem.Error](err); ok && (p.Field != "" || errors.Is(err, errRemoved) || errors.Is(err, errDuplicate)) {
			return s.withShortKeys(p) // it names the cause, which says more than the name of the part
		}
		return err
	}
}

// prepareRestart handles the reason why a run has ended. It returns nil if the machine must start again.
func (s *server) prepareRestart(ctx context.Context, cause error) error {
	switch {
	case errors.Is(cause, errNewSettings), errors.Is(cause, errNewAddress), errors.Is(cause, errDisplaced):
		return nil
	case errors.Is(cause, errFault):
		return s.faults.Restart()
	case errors.Is(cause, node.ErrDamaged) && s.started.Load(): // the start repairs it
		return nil
	case errors.Is(cause, errRecover):
		if _, err := roles.RecoverControl(ctx, s.control(), func(node.Recovery) (bool, error) { return true, nil }); err != nil {
			s.log.Error("failed to recover from lost quorum", "err", problem.Show(err))
			return nil
		}
		return s.updateIdentity(func(id *identity) { id.LogID = "" })
	case errors.Is(cause, errMayRejoin) && s.Join != "":
		return s.prepareRejoin()
	case errors.Is(cause, errRemoved) && s.current().Joining: // the directory has no data yet, so a new token can use it
		if token, err := s.joinToken(); err != nil || hashOf(token) == s.id.TokenHash {
			return cause
		}
		return errors.Join(os.RemoveAll(filepath.Join(s.Data, firstControlID)), os.RemoveAll(filepath.Join(s.Data, stateFile)), os.Remove(filepath.Join(s.Data, identityFile)))
	case errors.Is(cause, errRemoved):
		if s.eraseKeys() {
			s.confirmErasure(ctx)
		}
		return cause
	case errors.Is(cause, errObsolete), errors.Is(cause, node.ErrObsolete) && s.id.Member:
		return s.discardControlData()
	default:
		return cause
	}
}

// run starts the roles, and stops them when ctx is done or s.stop is called. In the second case it returns
// the cause.
func (s *server) run(ctx context.Context, ready func(Started)) error {
	log := s.log
	requested, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	running, halt := context.WithCancelCause(context.WithoutCancel(ctx))
	defer halt(nil)
	group := oneprocess.NewGroup(running, log)
	s.stop, s.log = stop, group.Log
	defer func() { s.log = log }()
	defer s.close()
	s.checkSpareCopies()
	if err := s.prepare(ctx); err != nil {
		return err
	}
	health := &admin.Server{Addr: s.Admin, MetricsAddr: s.MetricsListen, Metrics: &s.monitor, Check: s.checkReady}
	var stopper sync.WaitGroup
	stopper.Go(func() {
		select {
		case <-requested.Done():
			health.MarkDraining()
			if why := context.Cause(requested); !errors.Is(why, errRecover) && !errors.Is(why, errDuplicate) && !errors.Is(why, errNewAddress) {
				s.handOver(running)
			}
			halt(context.Cause(requested))
		case <-running.Done():
		}
	})
	err := lifecycle.Run(running, func() {
		health.MarkReady()
		s.started.Store(true)
		s.startedAt.Store(new(time.Now()))
		ready(s.describeStart())
	}, drainTimeout, log, s.parts(group, health)...)
	halt(nil)
	stopper.Wait()
	if ctx.Err() == nil && requested.Err() != nil {
		return context.Cause(requested)
	}
	return err
}

func (s *server) describeStart() Started {
	out := Started{URL: s.origin().String(), SetupLink: s.setup.link(), Mail: s.mailConfigured(), BackupTo: s.backup().To, Witness: s.id.Witness}
	out.Roles, out.Cell = string(s.id.Roles), s.id.Cell
	if len(s.id.Peers) > 0 {
		out.Machine = s.id.Name
	}
	return out
}

// parts returns the machine's roles and tasks in the order in which they start.
func (s *server) parts(group *oneprocess.Group, health *admin.Server) (parts []lifecycle.Part) {
	add := func(name string, run oneprocess.Runner) {
		parts = append(parts, lifecycle.Part{Name: name, Run: group.Parallel(run)})
	}
	add("admin", health.Run)
	add("spare copies", s.runSpareCopies)
	add("internal certificates", s.certs.run)
	if s.runs(machinerole.Control) {
		add("etcd", s.runEtcd)
	}
	if s.isAgent() {
		add("agent", s.runAgent)
	} else {
		add("control plane", s.certs.reloading(s.runControl))
	}
	if s.id.Member {
		add("address", s.runAddressCheck)
		add("membership", s.runMember)
	} else {
		add("registration", step(s.register))
	}
	switch {
	case s.replica != nil:
		add("cell", s.certs.reloading(s.replica.run))
	case s.runs(machinerole.Cell):
		add("cell", s.certs.reloading(func(ctx context.Context, ready func()) error {
			return s.runCell(ctx, ready, s.cell(s.current(), s.state.Addresses))
		}))
	}
	if s.runs(machinerole.Edge) {
		add("edge", s.certs.reloading(s.runEdge))
		add("redirect", s.runRedirect)
		add("public certificate", s.runACME)
	}
	if s.runs(machinerole.Edge) || s.runs(machinerole.Cell) {
		add("setup", step(s.finishStartup))
		add("readiness", s.runReadiness)
	}
	if !s.isAgent() {
		add("alerts", s.runAlerts)
	}
	return parts
}

// step returns a runner that is ready once do has succeeded.
func step(do func(context.Context) error) oneprocess.Runner {
	return func(ctx context.Context, ready func()) error {
		limited, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := do(limited); err != nil {
			return errors.Join(err, ctx.Err())
		}
		ready()
		<-ctx.Done()
		return nil
	}
}

func (s *server) runEtcd(ctx context.Context, ready func()) error {
	c := s.etcd(s.id, s.state.Addresses)
	host, port, _ := net.SplitHostPort(c.ClientAddr) // assignAddresses has joined them
	ip, err := network.Resolve(ctx, host)            // etcd listens only on an IP address
	if err != nil {
		return err
	}
	c.Identity = s.certs.bundles[s.id.etcdName()]
	c.Log, c.ClientAddr = s.log, net.JoinHostPort(ip.String(), port)
	return oneprocess.RunEtcd(ctx, ready, c)
}

func (s *server) runControl(ctx context.Context, ready func()) error {
	c := s.control()
	c.Monitor, c.Identity = &s.monitor, s.certs.bundles[firstControlID]
	c.Net.Listen = listenDelayable
	if len(s.id.Peers) > 0 { // chat must start without a quorum
		ready()
	}
	return roles.RunControl(ctx, ready, c, s.log)
}

func (s *server) runCell(ctx context.Context, ready func(), c roles.Cell) error {
	c.Monitor, c.Net.Offer, c.OnStart = &s.monitor, &s.inProcess, s.runningCell.Store
	c.Identity, c.OnEvacuation = s.certs.bundles[s.id.Name], s.cellEvacuated.Store
	if c.MoreEtcd = s.moreEtcd(); s.id.Member && s.replica == nil {
		c.MayDeclareRollback, c.Sole = s.mayDeclareRollback, s.isSole
	}
	c.Recorded = func() cellapi.Checkpoint { return *cmp.Or(s.recorded.Load(), &cellapi.Checkpoint{}) }
	return roles.RunCell(ctx, ready, c, s.log)
}

// moreEtcd returns the function with which an agent's roles follow the etcds of the control machines, or nil.
func (s *server) moreEtcd() func() []string {
	if !s.isAgent() {
		return nil
	}
	return func() []string { return s.current().Etcd }
}

func (s *server) runEdge(ctx context.Context, ready func()) error {
	c := s.edge(s.current(), s.state.Addresses)
	c.Monitor, c.Net.Local, c.Identity = &s.monitor, &s.inProcess, s.certs.bundles[s.id.EdgeID]
	c.OnStart, c.CheckHost, c.MoreEtcd = s.runningEdge.Store, s.checkFit, s.moreEtcd()
	if s.acme != nil {
		c.PublicCert = s.acme
	}
	if s.isAgent() {
		return roles.RunEdge(ctx, ready, c, s.log)
	}
	c.Handlers = s.setup.handlers()
	// Operator commands use this listener, so that they need neither DNS, nor the proxy, nor the
	// public certificate.
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.state.Addresses.Operator)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // the edge has closed it, unless it failed to start
	if s.origin().secure {
		l = tls.NewListener(l, s.certs.bundles[s.id.EdgeID].Public())
	}
	c.Listeners = []net.Listener{l}
	return roles.RunEdge(ctx, ready, c, s.log)
}
