// Package bundle writes the archive of `parley debug bundle`.
package bundle

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"path"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/redact"
)

// Manifest describes a bundle, and is its last file.
type Manifest struct {
	Created time.Time `json:"created"`
	Version string    `json:"version"`  // of the command
	AuditID string    `json:"audit_id"` // empty if there was no leader
	// Cluster holds the files with the control plane's data.
	Cluster  []string  `json:"cluster"`
	Machines []Machine `json:"machines"`
	Missing  []Missing `json:"missing"`
}

// Machine is a machine of the cluster, and the files that it has sent.
type Machine struct {
	Name    string   `json:"name"`
	Version string   `json:"version"` // as the control plane knows it
	Files   []string `json:"files"`
}

// Missing is a machine, a process or a file that the bundle lacks.
type Missing struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Writer writes a bundle as a compressed tar archive. It is safe for concurrent use. Close reports any failure to write.
type Writer struct {
	root     string
	redactor *redact.Redactor

	mu       sync.Mutex
	gzip     *gzip.Writer
	tar      *tar.Writer
	manifest Manifest
	err      error
}

// Name returns the name of the directory in a bundle that was created at the given time.
func Name(created time.Time) string { return "parley-debug-" + created.UTC().Format("20060102-150405") }

// NewWriter starts a bundle.
func NewWriter(w io.Writer, created time.Time, version string) *Writer {
	compressed := gzip.NewWriter(w)
	return &Writer{
		root: Name(created), redactor: redact.New(), gzip: compressed, tar: tar.NewWriter(compressed),
		manifest: Manifest{Created: created, Version: version, Cluster: []string{}, Machines: []Machine{}, Missing: []Missing{}},
	}
}

// AddCluster adds a redacted copy of a JSON response of the control plane, or lists the file as missing if failure is not nil.
func (w *Writer) AddCluster(file string, content []byte, failure error) {
	if failure == nil {
		content, failure = w.redactor.JSON(content, jsontext.WithIndent("  "))
	}
	if failure != nil {
		w.AddMissing(path.Join("cluster", file), Reason(failure))
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.manifest.Cluster = append(w.manifest.Cluster, file)
	w.write(path.Join("cluster", file), content)
}

// AddMissing lists something that the bundle lacks.
func (w *Writer) AddMissing(name, reason string) {
	reason = w.redactor.Text(reason)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.manifest.Missing = append(w.manifest.Missing, Missing{name, reason})
}

// write adds a file. The caller holds mu.
func (w *Writer) write(name string, content []byte) {
	if w.err == nil {
		w.err = w.tar.WriteHeader(&tar.Header{Name: path.Join(w.root, name), Mode: 0o600, Size: int64(len(content)), ModTime: w.manifest.Created})
	}
	if w.err == nil {
		_, w.err = w.tar.Write(content)
	}
}

// Close adds the manifest, and ends the archive.
func (w *Writer) Close(auditID string) (Manifest, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m := &w.manifest
	m.AuditID = auditID
	slices.Sort(m.Cluster)
	slices.SortFunc(m.Machines, func(a, b Machine) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(m.Missing, func(a, b Missing) int { return cmp.Compare(a.Name, b.Name) })
	content, err := json.MarshalIndent(m, "", "  ")
	w.write("manifest.json", append(content, '\n'))
	return *m, cmp.Or(err, w.err, w.tar.Close(), w.gzip.Close())
}

// IsEmpty reports whether neither the control plane nor a machine has contributed a file.
func (m Manifest) IsEmpty() bool {
	return len(m.Cluster) == 0 && !slices.ContainsFunc(m.Machines, func(one Machine) bool { return len(one.Files) > 0 })
}

// Reason explains a failed call.
func Reason(err error) string {
	call, isCall := errors.AsType[*connect.Error](err)
	known, isKnown := errors.AsType[*problem.Error](err)
	switch {
	case isKnown:
		return known.Msg
	case !isCall:
		return err.Error()
	case operator.LacksService(err):
		return "its version of Parley cannot provide this; upgrade it"
	case call.Code() == connect.CodeDeadlineExceeded, call.Code() == connect.CodeCanceled:
		return "no response in time"
	default:
		return call.Message()
	}
}
