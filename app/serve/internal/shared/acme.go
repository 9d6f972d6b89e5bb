package shared

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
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
)

// ACMEStorage implements certmagic.Storage on the cluster's store, so that the machines share one
// certificate and answer each other's challenges. It keeps a copy on disk for a start without a leader.
type ACMEStorage struct {
	store Store
	disk  *certmagic.FileStorage

	mu      sync.Mutex
	unlocks map[string]func()
}

// NewACMEStorage returns a storage that keeps its copy in dir.
func NewACMEStorage(store Store, dir string) *ACMEStorage {
	return &ACMEStorage{store: store, disk: &certmagic.FileStorage{Path: dir}, unlocks: map[string]func(){}}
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

// Store implements certmagic.Storage.
func (a *ACMEStorage) Store(ctx context.Context, key string, value []byte) error {
	if err := a.store.Put(ctx, acmePrefix+key, value); err != nil || !isDurable(key) {
		return err
	}
	return a.disk.Store(ctx, key, value)
}

// Load implements certmagic.Storage.
func (a *ACMEStorage) Load(ctx context.Context, key string) ([]byte, error) {
	v, err := a.store.Get(ctx, acmePrefix+key)
	copied, diskErr := a.disk.Load(ctx, key)
	switch {
	case err != nil && diskErr == nil:
		return copied, nil
	case err != nil:
		return nil, err
	case v == nil:
		return nil, fs.ErrNotExist
	case isDurable(key) && !bytes.Equal(copied, v.GetValue()):
		_ = a.disk.Store(ctx, key, v.GetValue()) // the next load tries again
	}
	return v.GetValue(), nil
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

// Delete implements certmagic.Storage.
func (a *ACMEStorage) Delete(ctx context.Context, key string) error {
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
func (a *ACMEStorage) List(ctx context.Context, path string, recursive bool) (keys []string, _ error) {
	all, err := a.under(ctx, path)
	if err != nil {
		return nil, err
	}
	dir := strings.TrimPrefix(strings.TrimSuffix(path, "/")+"/", "/")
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
	ctx, cancel := context.WithTimeout(ctx, acmeLockTimeout)
	defer cancel()
	unlock, err := a.store.Lock(ctx, acmePrefix+name)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unlocks[name] = unlock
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
