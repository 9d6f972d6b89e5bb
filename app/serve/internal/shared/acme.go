package shared

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"

	machinev1 "parley/internal/gen/parley/machine/v1"
)

const (
	acmePrefix = "acme/"
	// acmeLockTimeout limits the wait for another machine's order.
	acmeLockTimeout = 10 * time.Minute
	// acmeLockHoldMax limits how long a machine keeps a lock. certmagic holds one while it retries an order
	// for weeks, so a machine that cannot reach the CA would keep the others from renewing.
	acmeLockHoldMax = acmeLockTimeout / 2
)

// ACMEStorage implements certmagic.Storage on the cluster's store, so that the machines share one
// certificate and answer each other's challenges. It keeps a copy on disk for a start without a leader.
type ACMEStorage struct {
	store Store
	disk  *certmagic.FileStorage

	mu      sync.Mutex
	unlocks map[string]func()
	staged  map[string][]byte // a new private key and certificate, until their metadata follows
	chains  map[string][]byte // the certificate that matches the private key that was loaded last
}

// NewACMEStorage returns a storage that keeps its copy in dir.
func NewACMEStorage(store Store, dir string) *ACMEStorage {
	return &ACMEStorage{
		store: store, disk: &certmagic.FileStorage{Path: dir}, unlocks: map[string]func(){}, staged: map[string][]byte{}, chains: map[string][]byte{},
	}
}

// Seed gives the cluster the account and certificate on disk, unless it has some. They are there if this
// machine ran alone before.
func (a *ACMEStorage) Seed(ctx context.Context) error {
	if existing, err := a.store.List(ctx, acmePrefix); err != nil || len(existing) > 0 {
		return err
	}
	keys, _ := a.disk.List(ctx, "", true) // the directory may not exist
	var changes []*machinev1.SharedChange
	for _, key := range keys {
		if value, err := a.disk.Load(ctx, key); err == nil && isDurable(key) { // loading a directory fails
			changes = append(changes, &machinev1.SharedChange{Key: acmePrefix + key, Value: value, ExpectedVersion: new(uint64)})
		}
	}
	if len(changes) == 0 {
		return nil
	}
	_, err := a.store.Change(ctx, changes...)
	return err
}

// isDurable reports whether a key outlasts one order.
func isDurable(key string) bool {
	return !strings.Contains(key, "challenge_tokens/") && !strings.HasPrefix(key, "locks/") && !strings.HasPrefix(key, "rw_test_")
}

// certmagic stores and loads a certificate as three files, in this order.
const (
	keyExt   = ".key"
	chainExt = ".crt"
	metaExt  = ".json"
)

// splitCertKey returns the name and extension of one of a certificate's files. ext is empty for other keys.
func splitCertKey(key string) (name, ext string) {
	if !strings.HasPrefix(key, "certificates/") {
		return key, ""
	}
	ext = path.Ext(key)
	return strings.TrimSuffix(key, ext), ext
}

// Store implements certmagic.Storage. It commits a certificate's files together, so that a crash or an
// election cannot leave the cluster with a private key that does not match the certificate.
func (a *ACMEStorage) Store(ctx context.Context, key string, value []byte) error {
	changes := a.stage(key, value)
	if len(changes) == 0 {
		return nil
	}
	if _, err := a.store.Change(ctx, changes...); err != nil {
		return err
	}
	for _, c := range changes {
		a.copyToDisk(ctx, strings.TrimPrefix(c.GetKey(), acmePrefix), c.GetValue())
	}
	return nil
}

// stage returns the changes to commit for a new value, or none if more files of its certificate follow.
func (a *ACMEStorage) stage(key string, value []byte) (changes []*machinev1.SharedChange) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch name, ext := splitCertKey(key); ext {
	case keyExt, chainExt:
		a.staged[key] = value
		return nil
	case metaExt:
		if private, chain := a.staged[name+keyExt], a.staged[name+chainExt]; private != nil && chain != nil {
			changes = []*machinev1.SharedChange{{Key: acmePrefix + name + keyExt, Value: private}, {Key: acmePrefix + name + chainExt, Value: chain}}
			delete(a.staged, name+keyExt)
			delete(a.staged, name+chainExt)
		}
	}
	return append(changes, &machinev1.SharedChange{Key: acmePrefix + key, Value: value})
}

func (a *ACMEStorage) copyToDisk(ctx context.Context, key string, value []byte) {
	if copied, _ := a.disk.Load(ctx, key); isDurable(key) && !bytes.Equal(copied, value) {
		_ = a.disk.Store(ctx, key, value) // the next load tries again
	}
}

// Load implements certmagic.Storage. It reads a private key and its certificate in one request, because
// another machine may replace both at any time.
func (a *ACMEStorage) Load(ctx context.Context, key string) ([]byte, error) {
	name, ext := splitCertKey(key)
	a.mu.Lock()
	chain := a.chains[key]
	a.mu.Unlock()
	if chain != nil {
		return chain, nil
	}
	keys := []string{key}
	if ext == keyExt {
		keys = append(keys, name+chainExt)
	}
	values, err := a.loadAll(ctx, name, keys)
	if err != nil {
		return nil, err
	}
	if ext == keyExt {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.chains[name+chainExt] = values[1]
	}
	return values[0], nil
}

// loadAll returns the values of keys that start with prefix. Without a leader it returns the copies on disk.
func (a *ACMEStorage) loadAll(ctx context.Context, prefix string, keys []string) (values [][]byte, _ error) {
	all, unavailable := a.store.List(ctx, acmePrefix+prefix)
	for _, key := range keys {
		if unavailable != nil {
			copied, err := a.disk.Load(ctx, key)
			if err != nil {
				return nil, unavailable
			}
			values = append(values, copied)
			continue
		}
		i := slices.IndexFunc(all, func(v *machinev1.SharedValue) bool { return v.GetKey() == acmePrefix+key })
		if i < 0 {
			return nil, fs.ErrNotExist
		}
		a.copyToDisk(ctx, key, all[i].GetValue())
		values = append(values, all[i].GetValue())
	}
	return values, nil
}

// under returns the value of a key and the values below it.
func (a *ACMEStorage) under(ctx context.Context, key string) ([]*machinev1.SharedValue, error) {
	key = strings.TrimSuffix(acmePrefix+key, "/")
	all, err := a.store.List(ctx, key)
	all = slices.DeleteFunc(all, func(v *machinev1.SharedValue) bool {
		return v.GetKey() != key && !strings.HasPrefix(v.GetKey(), key+"/")
	})
	if err == nil && len(all) == 0 {
		err = fs.ErrNotExist
	}
	return all, err
}

// Delete implements certmagic.Storage. It never deletes a private key or a certificate by itself: certmagic
// does that to undo a failed Store, after which the cluster still has a matching pair.
func (a *ACMEStorage) Delete(ctx context.Context, key string) error {
	if _, ext := splitCertKey(key); ext == keyExt || ext == chainExt {
		return nil
	}
	all, err := a.under(ctx, key)
	if err != nil {
		return err
	}
	changes := make([]*machinev1.SharedChange, len(all))
	for i, v := range all {
		changes[i] = &machinev1.SharedChange{Key: v.GetKey(), Delete: true}
	}
	if _, err := a.store.Change(ctx, changes...); err != nil {
		return err
	}
	return a.disk.Delete(ctx, key)
}

// Exists implements certmagic.Storage.
func (a *ACMEStorage) Exists(ctx context.Context, key string) bool {
	_, err := a.Stat(ctx, key)
	return err == nil
}

// List implements certmagic.Storage.
func (a *ACMEStorage) List(ctx context.Context, prefix string, recursive bool) (keys []string, _ error) {
	all, err := a.under(ctx, prefix)
	if err != nil {
		return nil, err
	}
	dir := strings.TrimPrefix(strings.TrimSuffix(prefix, "/")+"/", "/")
	for _, v := range all {
		rest, ok := strings.CutPrefix(v.GetKey(), acmePrefix+dir)
		if !recursive {
			rest, _, _ = strings.Cut(rest, "/")
		}
		if ok && !slices.Contains(keys, dir+rest) {
			keys = append(keys, dir+rest)
		}
	}
	return keys, nil
}

// Stat implements certmagic.Storage.
func (a *ACMEStorage) Stat(ctx context.Context, key string) (certmagic.KeyInfo, error) {
	switch all, err := a.under(ctx, key); {
	case errors.Is(err, fs.ErrNotExist):
		return certmagic.KeyInfo{}, err
	case err != nil:
		return a.disk.Stat(ctx, key)
	default:
		v := all[0]
		return certmagic.KeyInfo{Key: key, Modified: time.UnixMicro(v.GetModifiedUs()), Size: int64(len(v.GetValue())), IsTerminal: v.GetKey() == acmePrefix+key}, nil
	}
}

// Lock implements certmagic.Storage.
func (a *ACMEStorage) Lock(ctx context.Context, name string) error {
	return a.lock(ctx, name, acmeLockTimeout)
}

// TryLock implements certmagic.TryLocker. Without it, certmagic's periodic check would wait for a leader,
// and so delay a shutdown.
func (a *ACMEStorage) TryLock(ctx context.Context, name string) (bool, error) {
	return a.lock(ctx, name, requestTimeout) == nil, nil
}

func (a *ACMEStorage) lock(ctx context.Context, name string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unlock, err := a.store.Lock(ctx, acmePrefix+name)
	if err != nil {
		return err
	}
	unlock = sync.OnceFunc(unlock)
	expiry := time.AfterFunc(acmeLockHoldMax, unlock)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unlocks[name] = func() { expiry.Stop(); unlock() }
	return nil
}

// Unlock implements certmagic.Storage.
func (a *ACMEStorage) Unlock(_ context.Context, name string) error {
	a.mu.Lock()
	unlock := a.unlocks[name]
	delete(a.unlocks, name)
	a.mu.Unlock()
	if unlock != nil {
		unlock()
	}
	return nil
}

// String names the storage in certmagic's errors.
func (*ACMEStorage) String() string { return "the cluster's store" }
