// Package serve runs a production installation in one process: a one-node control plane, an
// embedded etcd, one cell on embedded stores and an edge. These are the ordinary roles, which
// communicate over mutual TLS, so cells on other machines can join them.
package serve

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"time"

	"parley/app/devcluster"
	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/internal/admin"
	"parley/internal/lifecycle"
	"parley/internal/network"
	"parley/internal/pki"
	"parley/internal/problem"
)

// startTimeout limits each wait for the roles of this process.
const startTimeout = 2 * time.Minute

// Started describes a running installation.
type Started struct {
	URL       string
	SetupLink string // empty once the workspace has an owner
	Mail      bool   // email is configured
	BackupTo  string // empty without continuous backup
}

// server holds what the roles of an installation share.
type server struct {
	Config
	state     state
	log       *slog.Logger
	certs     *issuer
	operator  devcluster.Info
	trust     *tls.Config // for clients of the control plane and of the edge's operator listener
	client    *oneprocess.Control
	setup     *setup
	acme      *acmeCert // nil unless the public certificate comes from ACME
	monitor   roles.Monitor
	inProcess network.InProcess // lets the edge reach the cell through memory
	revoked   bool              // the control plane refuses the operator token
}

// Run runs the installation until ctx is done. It calls ready once users can connect.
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
	if err := c.checkOwnFiles(); err != nil {
		return err
	}
	group := oneprocess.NewGroup(ctx, log)
	s := &server{Config: c, log: group.Log}
	if err := s.prepare(ctx); err != nil {
		return err
	}
	defer s.close()
	health := &admin.Server{Addr: c.Admin, MetricsAddr: c.MetricsListen, Metrics: &s.monitor, Check: s.monitor.Ready}
	defer context.AfterFunc(ctx, health.MarkDraining)()
	part := func(name string, run oneprocess.Runner) lifecycle.Part {
		return lifecycle.Part{Name: name, Run: group.Parallel(run)}
	}
	err = lifecycle.Run(ctx, func() {
		health.MarkReady()
		ready(Started{URL: c.origin().String(), SetupLink: s.setup.link(), Mail: c.mailConfigured(), BackupTo: c.backup().To})
	}, drainTimeout, log,
		part("admin", health.Run),
		part("internal certificates", s.certs.run),
		part("etcd", s.runEtcd),
		part("control plane", s.certs.reloading(s.runControl)),
		part("registration", step(s.register)),
		part("cell", s.certs.reloading(s.runCell)),
		part("edge", s.certs.reloading(s.runEdge)),
		part("redirect", s.runRedirect),
		part("public certificate", s.runACME),
		part("setup", step(s.finishStartup)),
	)
	if p, ok := errors.AsType[*problem.Error](err); ok && p.Field != "" {
		return c.withShortKeys(p) // it names the setting, which says more than the name of the part
	}
	return err
}

// Check verifies the files, directories and buckets that the configuration names, without changing any data.
func (c Config) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	return errors.Join(c.checkOwnFiles(), c.withShortKeys(c.cell(placeholderAddresses()).CheckServices(ctx)))
}

// checkOwnFiles verifies the data directory and the public certificate's files. Startup checks no more,
// because chat must start while a bucket is unavailable.
func (c Config) checkOwnFiles() error {
	_, err := c.acmeRoots()
	errs := []error{checkDataDir(c.Data), err}
	if c.PublicCerts != "" {
		errs = append(errs, c.checkPublicCert())
	}
	if _, err := c.Outbound.Load(nil); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c Config) checkPublicCert() error {
	cert, err := pki.LoadPublicCert(c.PublicCerts)
	if err != nil {
		return problem.Field("public_cert_dir", "%s", problem.Show(err))
	}
	if err := cert.VerifyHostname(c.origin().host); err != nil {
		return problem.Field("public_cert_dir", "the certificate in %s does not match url: %v", c.PublicCerts, err)
	}
	return nil
}

func (c Config) mailConfigured() bool {
	email := c.notifications().Email
	return email.SMTP.Address+email.Folder != ""
}

// prepare assigns the ports and creates the credentials.
func (s *server) prepare(ctx context.Context) (err error) {
	if err := s.readJSON(stateFile, &s.state); err != nil {
		return err
	}
	if s.state.Addresses, err = s.assignAddresses(ctx, s.state.Addresses); err != nil {
		return err
	}
	if err := s.writeJSON(stateFile, s.state); err != nil {
		return err
	}
	if s.certs, err = newIssuer(s.Config, s.log); err != nil {
		return err
	}
	s.operator = devcluster.Info{
		Control: []string{"https://" + s.state.Addresses.Control}, PlainHTTP: true,
		Edges: []devcluster.EdgeInfo{{Region: region, URL: s.origin().String(), LocalAddr: s.state.Addresses.Operator}},
	}
	if s.operator.CA, err = filepath.Abs(filepath.Join(s.caDir(), "ca.pem")); err != nil {
		return err
	}
	if s.operator.OperatorToken, err = oneprocess.OperatorToken(s.Data); err != nil {
		return err
	}
	if s.usesACME() {
		if s.acme, err = newACMECert(s.Config, s.log); err != nil {
			return err
		}
	}
	s.trust = &tls.Config{RootCAs: s.certs.bundles[controlID].CAPool(), MinVersion: tls.VersionTLS12}
	s.client = oneprocess.NewControl(s.operator.Control[0], s.operator.OperatorToken, s.trust)
	s.setup = newSetup(s)
	return s.writeJSON(OperatorFile, s.operator)
}

func (s *server) close() {
	s.client.Close()
	if s.acme != nil {
		s.acme.cache.Stop()
	}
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
	c := s.etcd(s.state.Addresses)
	c.Log = s.log
	return oneprocess.RunEtcd(ctx, ready, c)
}

func (s *server) runControl(ctx context.Context, ready func()) error {
	c := s.control(s.state.Addresses)
	c.Monitor = &s.monitor
	return roles.RunControl(ctx, ready, c, s.log)
}

func (s *server) runCell(ctx context.Context, ready func()) error {
	c := s.cell(s.state.Addresses)
	c.Monitor, c.Net.Offer = &s.monitor, &s.inProcess
	return roles.RunCell(ctx, ready, c, s.log)
}

func (s *server) runEdge(ctx context.Context, ready func()) error {
	c := s.edge(s.state.Addresses)
	c.Monitor, c.Handlers, c.Net.Local = &s.monitor, s.setup.handlers(), &s.inProcess
	if s.acme != nil {
		c.PublicCert = s.acme
	}
	// Operator commands use this listener, so that they need neither DNS, nor the proxy, nor the
	// public certificate.
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", s.state.Addresses.Operator)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }() // the edge has closed it, unless it failed to start
	if s.origin().secure {
		l = tls.NewListener(l, s.certs.bundles[string(edgeID)].Public())
	}
	c.Listeners = []net.Listener{l}
	return roles.RunEdge(ctx, ready, c, s.log)
}
