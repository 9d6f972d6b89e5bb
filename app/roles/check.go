package roles

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"parley/cell/directory"
	"parley/cell/driver/cassandra"
	"parley/cell/driver/elastic"
	"parley/cell/driver/kafka"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/datadir"
	"parley/internal/server/settings"
	"parley/internal/server/storesfile"
	"parley/internal/textfile"
	"parley/regions"
)

// Check verifies the files needed at startup without modifying anything.
func (c Control) Check(context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	_, identity := c.identity(pki.RoleControl)
	_, token := c.bootstrapToken()
	err := errors.Join(identity, token, checkDataDir(c.Dir, c.dirOwner()))
	if c.Snapshots.Dir != "" && !c.Snapshots.Disabled {
		err = errors.Join(err, checkDir("snapshots.dir", c.Snapshots.Dir, c.dirOwner()))
	}
	return err
}

// Check verifies the files needed at startup and the region's etcd without modifying anything.
func (c Edge) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	identity, err := c.identity(pki.RoleEdge)
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	if !c.PlainHTTP && c.PublicCerts != "" {
		_, public := pki.LoadPublicCert(c.PublicCerts)
		err = errors.Join(err, withSection("public_cert_dir", public))
	}
	_, proxy := c.Outbound.Load(nil)
	return errors.Join(err, proxy, checkDataDir(c.Dir, c.dirOwner()))
}

// Check is like Inspect, but discards the warnings.
func (c Cell) Check(ctx context.Context) error {
	_, err := c.Inspect(ctx)
	return err
}

// Inspect verifies all configured files and servers. It reports every error, including unavailable
// nodes that would not prevent startup. It creates nothing, and writes only test records that a running
// cell ignores.
func (c Cell) Inspect(ctx context.Context) (warnings []string, err error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c, err = c.withOutboundProxy(nil); err != nil {
		return nil, err
	}
	identity, err := c.loadIdentity()
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	warnings, engines := c.inspectStores(ctx)
	return warnings, errors.Join(err, checkDataDir(c.Dir, c.dirOwner()), c.CheckServices(ctx), engines)
}

// CheckChange verifies that a process with the configuration c can replace one that runs with the configuration running.
// It checks the services and the databases, but not etcd, the certificates or the data directory. Like a starting process,
// it tolerates an unavailable Kafka, Redis or Elasticsearch with a warning, unless c changes the settings of that database.
// It refuses a configuration that would open other data. If running has no ID, this is a first start, and every database
// must pass. If only outages fail the check, the error is marked for storesfile.IsOutage.
func (c Cell) CheckChange(ctx context.Context, running Cell) (warnings []string, err error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if c, err = c.withOutboundProxy(nil); err != nil {
		return nil, err
	}
	if running.ID == "" {
		warnings, err = c.inspectStores(ctx)
	} else {
		warnings, err = c.inspectChange(ctx, running)
	}
	return warnings, storesfile.MarkOutage(errors.Join(err, c.CheckServices(ctx)))
}

// inspectChange compares the stores of c with those of running, and checks them.
func (c Cell) inspectChange(ctx context.Context, running Cell) (warnings []string, err error) {
	if err := c.checkSameSettings(running); err != nil {
		return nil, err
	}
	c.Dir = cmp.Or(running.Dir, c.Dir) // the location of an embedded directory
	c = c.withCluster(ctx)
	id, err := c.readIdentity(ctx)
	if err != nil {
		return nil, err
	}
	running.cluster, running.Stores.TakeOverFrom = c.cluster, c.Stores.TakeOverFrom // the owner is not a setting of an engine
	c, running = c.withIdentity(id), running.withIdentity(id)
	if err := c.checkSameData(ctx, running, id); err != nil {
		return nil, err
	}
	if err := c.checkSameSettings(running); err != nil { // now with the default names
		return nil, err
	}
	return c.inspectEngines(ctx, func(g engine) bool { return g.ready == nil && c.Stores.sameSettings(running.Stores, g.name) })
}

// inspectStores checks the databases under the names that the cell's directory selects.
func (c Cell) inspectStores(ctx context.Context) (warnings []string, err error) {
	never := func(engine) bool { return false }
	c = c.withCluster(ctx)
	id, err := c.readIdentity(ctx)
	if err == nil {
		return c.withIdentity(id).inspectEngines(ctx, never)
	}
	if id.Owner != "" || id.Used { // the directory may have another owner, and the checks write test records
		return nil, err
	}
	c.Stores = c.Stores.WithDefaultNames(c.ID)
	warnings, engines := c.inspectEngines(ctx, never)
	if engines != nil && c.Stores.postgres() { // the check of Postgres names the cause more precisely
		return warnings, engines
	}
	return warnings, errors.Join(err, engines)
}

// inspectEngines runs each database's health check and, if that passes, checkAccess. It reports the outage of a database
// as a warning if mayBeDown returns true for it.
func (c Cell) inspectEngines(ctx context.Context, mayBeDown func(engine) bool) (warnings []string, err error) {
	var mu sync.Mutex
	err = c.probeEngines(ctx, slog.New(slog.DiscardHandler), func(g engine) func(context.Context) error {
		return func(checkCtx context.Context) error {
			var found, outages []string
			err := g.check(checkCtx)
			if err == nil {
				found, err = c.checkAccess(ctx, g.name)
			}
			if mayBeDown(g) {
				outages, err = tolerateOutage(err)
			}
			mu.Lock()
			defer mu.Unlock()
			for _, warning := range slices.Concat(found, outages) {
				warnings = append(warnings, "stores."+g.name+": "+warning)
			}
			return err
		}
	})
	slices.Sort(warnings)
	return warnings, errors.Join(err, ctx.Err())
}

// checkAccess runs the checks of a database that are too expensive for startup and for the periodic
// health check.
func (c Cell) checkAccess(ctx context.Context, name string) (warnings []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, engineCheckTimeout)
	defer cancel()
	switch e := c.Stores.withVia(); name {
	case "cassandra":
		return cassandra.CheckAccess(ctx, e.Cassandra)
	case "kafka":
		return kafka.CheckAccess(ctx, e.Kafka, c.Workers) // each worker's group has its name
	case "postgres":
		return directory.Warnings(ctx, e.Postgres)
	case "elasticsearch":
		return nil, elastic.CheckAccess(ctx, e.Elasticsearch)
	default: // the health check covers the permissions
		return nil, nil
	}
}

// CheckServices verifies the file store, the backup destination, the secret key and the files that notifications need.
// The configuration must be valid.
func (c Cell) CheckServices(ctx context.Context) error {
	c, err := c.withOutboundProxy(nil)
	if err != nil {
		return err
	}
	_, err = c.Secrets.load()
	return errors.Join(err, c.checkFiles(ctx), c.CheckBackup(ctx), c.checkNotifications())
}

// checkNotifications reads and parses the credentials. It contacts no provider.
func (c Cell) checkNotifications() error {
	if !c.notifies() {
		return nil
	}
	n := c.Notifications.withDefaults()
	err := settings.CheckFiles("notifications", &n)
	if err == nil {
		var closeClients func()
		_, closeClients, err = n.providers()
		closeClients()
	}
	if n.Email.Folder != "" {
		err = errors.Join(err, checkDir("notifications.email.folder", n.Email.Folder, c.dirOwner()))
	}
	return err
}

func checkEtcd(ctx context.Context, etcd []string, identity *pki.Bundle) error {
	unavailable, errs := regions.Check(ctx, etcd, identity.Client(pki.RoleEtcd))
	return withSection("etcd", errors.Join(append(unavailable, errs...)...))
}

// identity loads the process's certificate and verifies its role.
func (p Process) identity(want pki.Role) (*pki.Bundle, error) {
	b, err := p.loadBundle()
	if err != nil {
		return nil, err
	}
	if got := b.Identity().Role; got != want {
		return nil, problem.Field("cert_dir", "certificate has role %s; this process requires one issued with --role %s", got, want)
	}
	return b, nil
}

// bootstrapToken reads the initial operator token. Only the cluster's first start needs it, so the
// file may be missing once a Raft log exists.
func (c Control) bootstrapToken() (string, error) {
	if c.BootstrapTokenFile == "" {
		return "", nil
	}
	b, err := textfile.ReadCredential(c.BootstrapTokenFile)
	if errors.Is(err, fs.ErrNotExist) && c.initialized() {
		return "", nil
	}
	if err != nil {
		return "", problem.Wrap(err, problem.Invalid, "bootstrap_token_file: cannot read %s: %v", c.BootstrapTokenFile, unwrapPathError(err))
	}
	token := strings.TrimSpace(string(b))
	if token == "" {
		return "", problem.Field("bootstrap_token_file", "%s is empty; write a secret to it, using the same value on all nodes", c.BootstrapTokenFile)
	}
	return token, nil
}

// initialized reports whether the data directory contains a Raft log.
func (c Control) initialized() bool {
	_, err := os.Stat(filepath.Join(c.Dir, raftLog))
	return err == nil
}

// raftLog is the name of the Raft log, which a control node creates in its data directory on first
// start.
const raftLog = "log"

// unwrapPathError strips the path from err, for messages that already include it.
func unwrapPathError(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// checkDataDir returns an error if node cannot use dir as its data directory. Unlike a start, it accepts root, because a
// deployment script may run the check on behalf of the service's user.
func checkDataDir(dir, node string) error {
	if err := datadir.Check("dir", dir); err != nil {
		return err
	}
	return checkDir("dir", dir, node)
}

// checkDir returns an error if node cannot write to dir, whose config key is key.
func checkDir(key, dir, node string) error {
	at := filepath.Clean(dir)
	for {
		info, err := os.Stat(at)
		if errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at) { // created at startup; check the parent
			at = filepath.Dir(at)
			continue
		}
		if err != nil {
			return problem.Wrap(err, problem.Invalid, "%s: cannot read %s: %v", key, at, unwrapPathError(err))
		}
		if !info.IsDir() {
			return problem.Field(key, "%s is not a directory", at)
		}
		break
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		return problem.Wrap(err, problem.Invalid, "%s: %s is not writable by the current user: %v", key, at, err)
	}
	was, err := os.ReadFile(filepath.Join(dir, ownerFile))
	if owner := ownerName(was); err == nil && owner != "" && owner != node {
		return wrongOwnerError(dir, owner, node)
	}
	return nil
}
