package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"

	"parley/cell/blob"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// Format is the version of the backup format that this release writes. Increment it when an older
// release would drop or misread part of a backup.
const Format = 1

const (
	magic            = "parley-backup"
	manifestBytesMax = 256 << 20 // enough for a base of several terabytes
)

// Workspace is what a cluster needs to create a workspace again.
type Workspace struct {
	ID   topology.WorkspaceID `json:"id"`
	Slug string               `json:"slug"`
	Name string               `json:"name"`
	// Region is the home region, and Residency lists the regions that may store the workspace (empty
	// means any). If the control plane has not told the cell yet, both name the cell's region.
	Region       string            `json:"region"`
	Residency    []string          `json:"residency,omitempty"`
	AntiAffinity string            `json:"anti_affinity,omitempty"`
	Epoch        topology.Epoch    `json:"epoch"`
	Timeline     topology.Timeline `json:"timeline"`
}

// Manifest defines a restore point.
type Manifest struct {
	DataFormat int       `json:"data_format"` // cellapi.CopyFormat of the cell that was read
	Workspace  Workspace `json:"workspace"`
	Chain      string    `json:"chain"`
	Point      string    `json:"point"`
	// Time is in µs. The point has every message and directory change acknowledged before it.
	Time     int64              `json:"time"`
	Parent   Link               `json:"parent,omitzero"` // zero in a base
	Start    directory.Position `json:"start,omitzero"`  // in a base, where its first journal record starts
	Segments []Segment          `json:"segments"`
	Totals   Totals             `json:"totals"` // of this point's own segments
}

// Link identifies a manifest within its chain.
type Link struct {
	Point  string `json:"point"`
	SHA256 string `json:"sha256"`
}

// Segment describes a stored object with records of one section.
type Segment struct {
	Name    string  `json:"name"`
	Section Section `json:"section"`
	Bytes   int64   `json:"bytes"`
	SHA256  string  `json:"sha256"`
}

// Totals counts the contents of restore points.
type Totals struct {
	Bytes      int64 `json:"bytes"` // stored size of the segments
	Segments   int64 `json:"segments"`
	Rows       int64 `json:"rows"`
	Changes    int64 `json:"changes"`
	Chunks     int64 `json:"chunks"`
	FileBytes  int64 `json:"file_bytes"`
	LostChunks int64 `json:"lost_chunks"` // chunks whose content the cell had lost
}

func (t *Totals) add(o Totals) {
	t.Bytes += o.Bytes
	t.Segments += o.Segments
	t.Rows += o.Rows
	t.Changes += o.Changes
	t.Chunks += o.Chunks
	t.FileBytes += o.FileBytes
	t.LostChunks += o.LostChunks
}

// errDamaged is the cause of every error for an object that is missing or not as it was written.
var errDamaged = errors.New("damaged backup")

// IsDamaged reports whether err means that an object of a backup is missing or not as it was written.
func IsDamaged(err error) bool { return errors.Is(err, errDamaged) }

func damaged(key, format string, args ...any) error {
	return problem.Wrap(errDamaged, problem.Internal, "the backup is damaged: %s %s; recover the object or use another restore point", key, fmt.Sprintf(format, args...))
}

func tooNew(what string, have, supported int) error {
	return problem.New(problem.Unsupported, "the backup was written by a newer release (%s %d; this release reads up to %d); upgrade Parley", what, have, supported)
}

// wrap prefixes a manifest or state with a line that has the format version and its checksum. A
// reader can thus tell a newer format, damage and a wrong key apart.
func wrap(body []byte) []byte {
	return append(fmt.Appendf(nil, "%s %d %s\n", magic, Format, checksum(body)), body...)
}

// unwrap is the inverse of wrap.
func unwrap(key string, object []byte) ([]byte, error) {
	const lineBytesMax = 200
	line, body, found := bytes.Cut(object, []byte("\n"))
	fields := strings.Split(string(line[:min(len(line), lineBytesMax)]), " ")
	if !found || len(fields) < 2 || fields[0] != magic {
		return nil, damaged(key, "is truncated or altered")
	}
	version, err := strconv.Atoi(fields[1])
	if err == nil && version > Format {
		return nil, tooNew("backup format", version, Format)
	}
	if fields[1] != strconv.Itoa(Format) || len(fields) != 3 || fields[2] != checksum(body) {
		return nil, damaged(key, "is truncated or altered")
	}
	return body, nil
}

func (m Manifest) seal(to Recipients) ([]byte, error) {
	plain, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	body, err := to.encrypt(plain)
	return wrap(body), err
}

// manifest reads and checks the manifest of a point. It also returns the link by which children
// refer to it.
func (l *Location) manifest(ctx context.Context, keys Keys, p Point) (Manifest, Link, error) {
	key := p.path().point(p.ID)
	object, err := l.get(ctx, key, manifestBytesMax)
	if problem.Is(err, problem.NotFound) {
		return Manifest{}, Link{}, damaged(key, "is missing")
	} else if err != nil {
		return Manifest{}, Link{}, err
	}
	body, err := unwrap(key, object)
	if err != nil {
		return Manifest{}, Link{}, err
	}
	plain, err := keys.decrypt(body)
	if _, wrongKey := errors.AsType[*age.NoIdentityMatchError](err); wrongKey || keys.Empty() {
		return Manifest{}, Link{}, problem.New(problem.Denied, "wrong key: %s was encrypted to another key; give the private key of one of its recipients", key)
	} else if err != nil {
		return Manifest{}, Link{}, damaged(key, "cannot be decrypted")
	}
	m, err := parseManifest(plain, p)
	return m, Link{p.ID, checksum(object)}, err
}

// parseManifest decodes a manifest and checks that it belongs to p.
func parseManifest(plain []byte, p Point) (m Manifest, _ error) {
	key := p.path().point(p.ID)
	if err := json.Unmarshal(plain, &m); err != nil {
		return m, damaged(key, "is not a manifest")
	}
	parentSeq, _, hasParent := parseName(m.Parent.Point)
	switch {
	case m.DataFormat > cellapi.CopyFormat:
		return m, tooNew("data format", m.DataFormat, cellapi.CopyFormat)
	case m.Workspace.ID != p.Workspace || m.Workspace.Epoch != p.Epoch || m.Chain != p.Chain || m.Point != p.ID || m.Time != p.Time.UnixMicro():
		return m, damaged(key, "is the manifest of another restore point")
	case hasParent != (p.Seq > 0), hasParent && parentSeq != p.Seq-1:
		return m, damaged(key, "has an invalid parent")
	case slices.ContainsFunc(m.Segments, Segment.invalid):
		return m, damaged(key, "lists an invalid segment")
	}
	return m, nil
}

func (s Segment) invalid() bool {
	return blob.CheckKey(s.Name) != nil || strings.Contains(s.Name, "/") || !slices.Contains(sections(), s.Section) || s.Bytes <= 0 || s.Bytes > segmentBytesMax
}
