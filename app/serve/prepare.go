package serve

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"

	"github.com/caddyserver/certmagic"

	"parley/app/devcluster"
	"parley/app/oneprocess"
	"parley/app/serve/internal/shared"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/network"
)

// prepare joins the cluster if necessary, resolves the settings, assigns the ports and creates the
// credentials.
func (s *server) prepare(ctx context.Context) (err error) {
	if err := s.identify(ctx); err != nil {
		return err
	}
	if err := s.readJSON(stateFile, &s.state); err != nil {
		return err
	}
	if s.id.Member {
		if err := s.adoptSettings(); err != nil {
			return err
		}
	}
	if err := s.checkOwnFiles(); err != nil {
		return err
	}
	if err := s.applyAuthority(); err != nil {
		return err
	}
	if err := s.prepareCertificates(); err != nil {
		return err
	}
	previous := s.state.Addresses
	s.state.Addresses = s.clusterAddresses() // for the check, which explains more than a port that is in use
	if err := s.checkMembership(ctx); err != nil {
		return err
	}
	if s.state.Addresses, err = s.assignAddresses(ctx, previous); err != nil {
		return err
	}
	if err := cmp.Or(s.writeJSON(identityFile, s.id), s.writeJSON(stateFile, s.state)); err != nil {
		return err
	}
	s.setup = newSetup(s)
	if s.isAgent() {
		return s.prepareAgent()
	}
	s.store = shared.Store{Client: machinev1connect.NewMachineServiceClient(s.web, "https://"+s.state.Addresses.Control), Machine: s.id.Name}
	s.trust = s.certs.bundles[firstControlID].Client(pki.RoleControl, pki.RoleEdge) // it follows a rotation of the CA
	s.trust.GetClientCertificate = nil                                              // these clients have tokens
	if err := s.prepareACME(); err != nil {
		return err
	}
	return s.writeOperatorFile()
}

// prepareCertificates issues or, on an agent, loads the certificates, and creates the client for control nodes.
func (s *server) prepareCertificates() (err error) {
	own, onSignal := firstControlID, func() { s.reloaded.Store(true) }
	if s.isAgent() {
		own = agentCertDir
		s.certs, err = s.newAgentIssuer(onSignal)
	} else {
		s.certs, err = newIssuer(s.Config, s.id, s.log, onSignal)
	}
	if err == nil {
		s.loadRevocations()
		s.web = newWebClient(s.certs.bundles[own].Client(pki.RoleControl))
	}
	return err
}

// identify loads the machine's identity, and first joins the cluster if the directory has none.
func (s *server) identify(ctx context.Context) error {
	id, found, err := s.loadIdentity()
	if err == nil && !found && s.Join != "" {
		if err = s.join(ctx, s.log); err == nil {
			id, found, err = s.loadIdentity()
		}
	}
	s.latest.Store(&id)
	if err != nil {
		return err
	}
	if id.Removed {
		return s.errRemoved(id)
	}
	s.detectsAddress = s.Advertise == ""
	if s.own, err = s.withIdentity(ctx, id); err != nil {
		return err
	}
	if s.Config, s.id = s.own, id; found {
		if err := s.checkJoinSetting(ctx, id); err != nil {
			return err
		}
	}
	if err := network.CheckNotLoopbackAlias(ctx, cmp.Or(s.Advertise, loopback)); err != nil {
		s.log.Warn("no other machine can join this one", "reason", problem.Show(err))
	}
	if s.Advertise == "" && s.ClusterPort != defaultClusterPort {
		s.log.Warn("cluster_port has no effect without advertise; a single machine uses free loopback ports", "cluster_port", s.ClusterPort)
	}
	s.id.Member, s.id.Zone = id.Member || s.Advertise != "", s.zoneOr(id.Zone)
	s.latest.Store(new(s.id))
	return nil
}

// adoptSettings combines this machine's settings with the cluster's.
func (s *server) adoptSettings() (err error) {
	if s.settings, err = s.own.resolveSettings(); err != nil {
		return err
	}
	if s.Config = s.settings.config; s.id.Witness {
		return nil
	}
	if err := s.validateResolved(); err != nil {
		return err
	}
	if len(s.id.Peers) > 0 && !s.isAgent() {
		if err := s.confirmClusterURL(); err != nil {
			return err
		}
	}
	s.removeUnusedFiles(s.settings.cluster)
	_, err = s.writeSharedFiles(s.settings.cluster, s.settings.given)
	return err
}

func (s *server) prepareACME() (err error) {
	if !s.runs(machinerole.Edge) || !s.usesACME() {
		return nil
	}
	dir := filepath.Join(s.Data, "acme")
	var storage certmagic.Storage = &certmagic.FileStorage{Path: dir}
	if s.id.Member {
		s.acmeStorage = shared.NewACMEStorage(s.store, dir)
		storage = s.acmeStorage
	}
	if s.acme, err = newACMECert(s.Config, storage, s.log); err == nil {
		s.acme.loadPrevious(dir)
	}
	return err
}

func (s *server) writeOperatorFile() (err error) {
	edge := devcluster.EdgeInfo{Region: topology.RegionID(s.id.Region), URL: s.origin().String()}
	if s.runs(machinerole.Edge) {
		edge.LocalAddr = s.state.Addresses.Operator
	}
	s.operator = devcluster.Info{Control: []string{"https://" + s.state.Addresses.Control}, PlainHTTP: true, Edges: []devcluster.EdgeInfo{edge}}
	if s.operator.CA, err = filepath.Abs(filepath.Join(s.caDir(), "ca.pem")); err != nil {
		return err
	}
	if s.operator.OperatorToken, err = oneprocess.OperatorToken(s.Data); err != nil {
		return err
	}
	s.client = oneprocess.NewControl(s.operator.Control[0], s.operator.OperatorToken, s.trust)
	return s.writeJSON(OperatorFile, s.operator)
}

func (s *server) close() {
	if s.client != nil {
		s.client.Close()
	}
	if s.web != nil {
		s.web.CloseIdleConnections()
	}
	if s.acme != nil {
		s.acme.cache.Stop()
	}
}

// Check verifies the files, directories and buckets that the configuration names, without changing any
// data. For a member of a cluster, these include the cluster's settings as the machine last saw them.
func (c Config) Check(ctx context.Context) error {
	if err := cmp.Or(c.Validate(), checkDataDir(c.Data)); err != nil {
		return err
	}
	id, found, err := c.loadIdentity()
	switch {
	case err != nil:
		return err
	case id.Removed:
		return c.errRemoved(id)
	case !found && c.Join != "":
		_, err := c.joinToken()
		return errors.Join(err, c.checkJoinerAddress(ctx))
	}
	if c, err = c.withIdentity(ctx, id); err != nil {
		return err
	}
	if found {
		err = c.checkJoinSetting(ctx, id)
	}
	if err := cmp.Or(err, c.checkAdvertise(ctx)); err != nil {
		return err
	}
	if c, err = c.withClusterSettings(); err != nil || id.Witness {
		return err
	}
	return c.checkResolved(ctx, id)
}

// withClusterSettings returns c with the cluster's settings, if its directory belongs to a member.
func (c Config) withClusterSettings() (Config, error) {
	if !c.hasFile(settingsFile) {
		return c, nil
	}
	r, err := c.resolveSettings()
	return r.config, err
}

// checkResolved is Check for a configuration that has the cluster's settings.
func (c Config) checkResolved(ctx context.Context, id identity) error {
	if err := c.validateResolved(); err != nil {
		return err
	}
	if !c.runs(machinerole.Cell) {
		return c.checkOwnFiles()
	}
	return errors.Join(c.checkOwnFiles(), c.withShortKeys(c.cell(id, placeholderAddresses()).CheckServices(ctx)))
}

// checkOwnFiles verifies the public certificate's files. Startup checks no more,
// because chat must start while a bucket is unavailable.
func (c Config) checkOwnFiles() error {
	if c.Witness {
		return nil
	}
	_, err := c.acmeRoots()
	errs := []error{err}
	if c.PublicCerts != "" && c.runs(machinerole.Edge) {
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
	for i, host := range c.publicHosts() {
		if err := cert.VerifyHostname(host); err != nil {
			return problem.Field("public_cert_dir", "the certificate in %s does not match %s: %v", c.PublicCerts, hostSetting(i), err)
		}
	}
	return nil
}
