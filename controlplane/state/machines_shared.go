package state

import (
	"bytes"
	"maps"
	"strings"

	"parley/internal/problem"
)

// SharedValue is a value that the machines share, such as a setting, the public certificate or a
// lock. Exported snapshots omit these values, because some are secrets.
type SharedValue struct {
	Key      string `json:"key"`
	Value    []byte `json:"value"`
	Version  uint64 `json:"version"`
	Modified int64  `json:"modified"`
	Expires  int64  `json:"expires,omitempty"` // of a lock
}

// SharedChange is one element of the body of PutShared.
type SharedChange struct {
	Key      string  `json:"key"`
	Value    []byte  `json:"value,omitempty"`
	Delete   bool    `json:"delete,omitempty"`
	Expected *uint64 `json:"expected,omitempty"` // version; 0 = the key must not exist
	Lease    int64   `json:"lease,omitempty"`    // µs for which only the same value can change the key
}

const (
	// ACMEPrefix begins the keys of the ACME account and the public certificates.
	ACMEPrefix = "acme/"
	// ACMEExposedKey is stored at the removal of a machine that has kept those. The edges replace the ones with an older version.
	ACMEExposedKey = ACMEPrefix + "exposed"
	// ACMERevokePrefix holds the exposed certificates with their keys, by host, from before their replacement until their revocation.
	ACMERevokePrefix = ACMEPrefix + "revoke/"
)

// DuplicatePrefix begins the keys that record a second process with a machine's identity. The rest is the machine's name, and the
// value is the address of the process that has stopped.
const DuplicatePrefix = "duplicates/"

// maxSharedBytes lets one response carry all shared values.
const maxSharedBytes = 2 << 20

// putShared applies all changes or none.
func putShared(s *State, index uint64, at int64, changes []SharedChange) (string, error) {
	next := maps.Clone(s.Shared)
	maps.DeleteFunc(next, func(_ string, v SharedValue) bool { return v.Expires != 0 && v.Expires <= at })
	keys := make([]string, len(changes))
	for i, c := range changes {
		switch old := next[c.Key]; {
		case c.Expected != nil && *c.Expected != old.Version:
			return "", problem.New(problem.Precond, "the shared value %.80q was modified", c.Key)
		case old.Expires != 0 && !bytes.Equal(old.Value, c.Value):
			return "", problem.New(problem.Precond, "the lock %.80q is held by %.80s", c.Key, old.Value)
		case c.Delete:
			delete(next, c.Key)
		case c.Lease > 0:
			next[c.Key] = SharedValue{Key: c.Key, Value: c.Value, Version: index, Modified: at, Expires: at + c.Lease}
		default:
			next[c.Key] = SharedValue{Key: c.Key, Value: c.Value, Version: index, Modified: at}
		}
		keys[i] = c.Key
	}
	size := 0
	for key, v := range next {
		size += len(key) + len(v.Value)
	}
	if size > maxSharedBytes {
		return "", problem.New(problem.TooLarge, "the cluster's settings and certificates would exceed %d bytes", maxSharedBytes)
	}
	s.Shared = next
	return strings.Join(keys, " "), nil
}
