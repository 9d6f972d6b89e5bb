package pki

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"parley/internal/disk"
	"parley/internal/problem"
)

// RevocationList names the holders of revoked certificates. A plain name revokes all of a machine's, because it issues itself new
// ones at each start, and a cluster never gives a name to a second machine. A separate process has an entry from RevokedBefore.
type RevocationList struct {
	// Log is the ID of the Raft log that the list comes from. Within one log, the list only grows.
	Log   string   `json:"log"`
	Names []string `json:"names"`
	// Signature is a control node's signature over Statement. Only a list in etcd has one.
	Signer    []byte `json:"signer,omitempty"`
	Signature []byte `json:"signature,omitempty"`
}

// RevokedBefore returns the entry that revokes the certificates with a name that were issued before a time.
func RevokedBefore(name string, t time.Time) string {
	return name + "/" + strconv.FormatInt(t.UnixMicro(), 10) // no name contains a slash
}

func parseEntry(entry string) (name string, before int64, ok bool) {
	name, text, _ := strings.Cut(entry, "/")
	before, err := strconv.ParseInt(text, 10, 64)
	return name, before, err == nil
}

// Timed returns the entries from RevokedBefore. Unlike the names of machines, they are also valid in another log.
func (l RevocationList) Timed() []string {
	return slices.DeleteFunc(slices.Clone(l.Names), func(entry string) bool {
		_, _, timed := parseEntry(entry)
		return !timed
	})
}

// Statement returns the bytes that Signature covers.
func (l RevocationList) Statement() []byte {
	return fmt.Appendf(nil, "parley revocations %q %q", l.Log, l.Names)
}

// RevocationsFile holds the revoked certificates, in the data directory of a role or of a machine.
const RevocationsFile = "revoked.json"

// Revocations applies revocation lists to the bundles of a process. It keeps them in a file, so that they also apply after
// a restart without the control plane.
type Revocations struct {
	path    string
	bundles []*Bundle

	mu      sync.Mutex
	list    RevocationList
	unsaved bool
}

// NewRevocations returns the revocations that are kept in the file at path. Call Load before the bundles are used.
func NewRevocations(path string, bundles ...*Bundle) *Revocations {
	return &Revocations{path: path, bundles: bundles}
}

// Load applies the stored list, if there is one.
func (r *Revocations) Load() error {
	text, err := os.ReadFile(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var stored RevocationList
	if err == nil {
		err = json.Unmarshal(text, &stored)
	}
	if err != nil {
		return readError(r.path, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apply(stored)
	return nil
}

// Add revokes the names of a list, and closes their connections. An outdated list therefore changes nothing, but one from
// another log replaces the machines' names. If the file cannot be written, the list applies nevertheless, and the next call tries again.
func (r *Revocations) Add(l RevocationList) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := r.list.Names
	if l.Log != r.list.Log {
		kept = r.list.Timed()
	}
	names := slices.Compact(slices.Sorted(slices.Values(slices.Concat(l.Names, kept))))
	if !slices.Equal(names, r.list.Names) || l.Log != r.list.Log && len(names) > 0 {
		r.apply(RevocationList{Log: l.Log, Names: names})
		r.unsaved = true
	}
	if !r.unsaved {
		return nil
	}
	text, _ := json.Marshal(r.list) // strings always encode
	if err := disk.Replace(r.path, text, 0o600); err != nil {
		return problem.Wrap(err, problem.Internal, "cannot store the revoked certificates in %s: %v", r.path, err)
	}
	r.unsaved = false
	return nil
}

// apply replaces the list. The caller must hold r.mu.
func (r *Revocations) apply(l RevocationList) {
	r.list = l
	set := &revokedSet{machines: map[string]bool{}, before: map[string]int64{}}
	for _, entry := range l.Names {
		if name, before, ok := parseEntry(entry); ok {
			set.before[name] = max(set.before[name], before)
		} else {
			set.machines[entry] = true
		}
	}
	for _, b := range r.bundles {
		b.revoked.Store(set)
		b.closeRefused()
	}
}

// revokedSet is a RevocationList, indexed by name.
type revokedSet struct {
	machines map[string]bool
	before   map[string]int64 // certificates that were issued before this time (µs) are revoked
}

// ErrRevoked is the cause of the error for a separate process's revoked certificate.
var ErrRevoked = errors.New("certificate revoked")

// CheckNotRevoked returns an error if a connection's peer has presented a revoked certificate.
func (b *Bundle) CheckNotRevoked(cs tls.ConnectionState) error {
	id, _ := PeerIdentity(cs) // zero without a certificate
	switch set := b.revoked.Load(); {
	case set == nil || id.Name == "":
		return nil
	case set.machines[id.Name]:
		return problem.New(problem.Unauthentic, "the certificate of %s %s was revoked, because its machine was removed from the cluster; "+
			"move its data directory aside, and join with a new token", id.Role, id.Name)
	default:
		return b.checkIssueTime(cs.PeerCertificates[0], id)
	}
}

// checkIssueTime returns an error if an entry from RevokedBefore covers the certificate.
func (b *Bundle) checkIssueTime(c *x509.Certificate, id Identity) error {
	set := b.revoked.Load()
	if set == nil || set.before[id.Name] == 0 || issueTime(c).UnixMicro() >= set.before[id.Name] {
		return nil
	}
	return problem.Wrap(ErrRevoked, problem.Unauthentic, "the certificate of %s %s was revoked; give it a new one", id.Role, id.Name)
}
