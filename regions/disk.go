package regions

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/cespare/xxhash/v2"

	"parley/internal/disk"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// The disk cache consists of a magic line, a length-prefixed JSON header with all entries except
// routes, one record per route, an end tag and a checksum. It is replaced atomically by a rename,
// so the last good version always exists.
const (
	cacheName  = "registry.copy"
	cacheMagic = "parley registry copy 1\n"
	// Size limits enforced when reading the cache.
	maxCacheSize = 1 << 30
	maxHeader    = 256 << 20 // enough for limits on a million workspaces
	// saveDelayFactor keeps the time spent saving below 1%.
	saveDelayFactor = 100

	tagPacked = 0x00 // followed by a 16-byte ID
	tagText   = 0x01 // followed by a length-prefixed ID
	tagEnd    = 0xff
)

// header is the on-disk form of all entries except routes. It holds only the public part of keys.
type header struct {
	Region   topology.RegionID `json:"region"`
	SavedAt  time.Time         `json:"saved_at"`
	Index    uint64            `json:"index"`
	Gateways []Gateway         `json:"gateways"`
	Servers  []Server          `json:"servers"`
	Live     []Edge            `json:"live_edges"`
	Edges    []Edge            `json:"edges"`
	Keys     []publicKey       `json:"keys"`
	Cells    []Cell            `json:"cells"`
	Loads    []Load            `json:"loads"`
	Newest   watermark         `json:"watermark,omitzero"` // not written by earlier releases

	Limits map[topology.WorkspaceID]Limits `json:"limits,omitempty"`
}

func headerOf(region topology.RegionID, c Contents) header {
	h := header{
		Region: region, SavedAt: time.Now().UTC(), Index: c.Index, Gateways: c.Gateways, Servers: c.Servers,
		Live: c.Live, Edges: c.Edges, Cells: c.Cells, Loads: c.Loads,
	}
	for _, k := range c.Keys {
		h.Keys = append(h.Keys, publicOf(k))
	}
	return h
}

func (h header) contents() (Contents, error) {
	c := Contents{
		Index: h.Index, Gateways: h.Gateways, Servers: h.Servers, Live: h.Live, Edges: h.Edges, Cells: h.Cells, Loads: h.Loads,
	}
	for _, k := range h.Keys {
		key, err := k.key()
		if err != nil {
			return Contents{}, err
		}
		c.Keys = append(c.Keys, key)
	}
	return c, nil
}

func (r *Registry) cachePath() string { return filepath.Join(r.cfg.Dir, cacheName) }

// loadDisk fills the table from the disk cache. A missing cache is normal; a corrupt one is logged
// and ignored.
func (r *Registry) loadDisk() {
	if r.cfg.Dir == "" {
		return
	}
	began := time.Now()
	saved, err := readCache(r.cachePath(), r.Table)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		r.log.Error("failed to load registry disk cache; starting without it", "path", r.cachePath(), "err", err)
	default:
		r.complete.Store(true)
		r.log.Info("loaded registry from disk cache", "routes", r.Len(), "saved_at", saved, "dur", time.Since(began))
	}
}

// saveLoop writes the disk cache after changes, with a delay, and at shutdown. saved is the value
// of durableChanges that the file reflects.
func (r *Registry) saveLoop(ctx context.Context, saved uint64) {
	interval := r.cfg.SaveEvery
	for {
		changed := r.Changed()
		if ctx.Err() == nil && r.durableChanges() == saved {
			select {
			case <-changed:
				continue
			case <-ctx.Done():
			}
		}
		_ = sleep.For(ctx, interval)
		version := r.durableChanges()
		if version != saved && r.complete.Load() {
			began := time.Now()
			h := headerOf(r.cfg.Region, r.Contents())
			h.Newest, h.Limits = r.watermark(), r.limits.all()
			if err := writeCache(r.cachePath(), h, r.routes); err != nil {
				r.log.Error("failed to write registry disk cache; keeping the previous one", "path", r.cachePath(), "err", err)
			} else {
				saved = version
			}
			interval = max(r.cfg.SaveEvery, saveDelayFactor*time.Since(began))
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// writeCache atomically replaces the cache at path.
func writeCache(path string, h header, rs *routes) error {
	return replaceFile(path, func(w io.Writer) error { return encodeCache(w, h, rs) })
}

// replaceFile replaces the file at path with the output of write, and creates its directory if necessary.
func replaceFile(path string, write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return disk.ReplaceWith(path, 0o600, write)
}

func encodeCache(f io.Writer, h header, rs *routes) error {
	hash := xxhash.New()
	w := bufio.NewWriterSize(io.MultiWriter(f, hash), 1<<18)
	head, err := json.Marshal(h)
	if err != nil {
		return err
	}
	_, _ = w.WriteString(cacheMagic) // bufio keeps the first error for Flush
	b := binary.AppendUvarint(nil, uint64(len(head)))
	_, _ = w.Write(append(b, head...))
	cells := map[topology.CellID]uint64{}
	for rt := range rs.all() {
		b = appendRoute(b[:0], rs.digits, cells, rt)
		_, _ = w.Write(b)
	}
	_ = w.WriteByte(tagEnd)
	if err := w.Flush(); err != nil {
		return err
	}
	_, err = f.Write(binary.BigEndian.AppendUint64(nil, hash.Sum64()))
	return err
}

// appendRoute appends one record: workspace ID, epoch and cell index. The cell's name follows the
// first use of its index.
func appendRoute(b []byte, d *digits, cells map[topology.CellID]uint64, rt topology.Route) []byte {
	if p, ok := d.pack(rt.Workspace); ok {
		b = p.append(append(b, tagPacked))
	} else {
		b = appendText(append(b, tagText), string(rt.Workspace))
	}
	b = binary.AppendUvarint(b, uint64(rt.Epoch))
	n, known := cells[rt.Cell]
	if known {
		return binary.AppendUvarint(b, n)
	}
	n = uint64(len(cells))
	cells[rt.Cell] = n
	return appendText(binary.AppendUvarint(b, n), string(rt.Cell))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// readCache fills t from the cache at path. It verifies the checksum first, so a corrupt file
// leaves t unchanged.
func readCache(path string, t *Table) (saved time.Time, err error) {
	f, err := os.Open(path)
	if err != nil {
		return saved, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := checkCache(f)
	if err != nil {
		return saved, err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return saved, err
	}
	in := bufio.NewReaderSize(io.LimitReader(f, size), 1<<18)
	return decodeCache(in, t)
}

// checkCache verifies the magic line, size and checksum, and returns the size without the checksum.
func checkCache(f *os.File) (int64, error) {
	st, err := f.Stat()
	if err != nil {
		return 0, err
	}
	size := st.Size() - 8
	if size < int64(len(cacheMagic)) || size > maxCacheSize {
		return 0, fmt.Errorf("invalid cache file size of %d bytes", st.Size())
	}
	magic := make([]byte, len(cacheMagic))
	if _, err := io.ReadFull(f, magic); err != nil {
		return 0, err
	}
	if !bytes.Equal(magic, []byte(cacheMagic)) {
		return 0, errors.New("not a registry cache file, or an unsupported version")
	}
	hash := xxhash.New()
	_, _ = hash.Write(magic)
	if _, err := io.CopyN(hash, f, size-int64(len(cacheMagic))); err != nil {
		return 0, err
	}
	var sum [8]byte
	if _, err := io.ReadFull(f, sum[:]); err != nil {
		return 0, err
	}
	if binary.BigEndian.Uint64(sum[:]) != hash.Sum64() {
		return 0, errors.New("cache file checksum mismatch")
	}
	return size, nil
}

func decodeCache(in *bufio.Reader, t *Table) (time.Time, error) {
	var h header
	if _, err := in.Discard(len(cacheMagic)); err != nil {
		return h.SavedAt, err
	}
	n, err := binary.ReadUvarint(in)
	if err != nil || n > maxHeader {
		return h.SavedAt, fmt.Errorf("invalid cache header length %d: %w", n, err)
	}
	head := make([]byte, n)
	if _, err := io.ReadFull(in, head); err != nil {
		return h.SavedAt, err
	}
	if err := json.Unmarshal(head, &h); err != nil {
		return h.SavedAt, err
	}
	if h.Region != t.region {
		return h.SavedAt, fmt.Errorf("cache file belongs to region %q, expected %q", h.Region, t.region)
	}
	c, err := h.contents()
	if err != nil {
		return h.SavedAt, err
	}
	d := cacheDecoder{in: in}
	for {
		rt, more, err := d.route()
		if err != nil {
			return h.SavedAt, fmt.Errorf("cannot decode cache file after %d routes: %w", t.Len(), err)
		}
		if !more {
			break
		}
		t.routes.putPublished(rt, 0, false)
	}
	for ws, l := range h.Limits {
		t.limits.put(ws, l, 0)
	}
	t.Fill(c)
	t.setWatermark(cmp.Or(h.Newest, watermark{Index: h.Index, Generation: h.SavedAt.UnixMicro()}))
	return h.SavedAt, nil
}

// cacheDecoder decodes route records.
type cacheDecoder struct {
	in    *bufio.Reader
	cells []topology.CellID
}

func (d *cacheDecoder) route() (rt topology.Route, more bool, err error) {
	tag, err := d.in.ReadByte()
	if err != nil || tag == tagEnd {
		return rt, false, err
	}
	switch tag {
	case tagPacked:
		var b [packedBytes]byte
		if _, err := io.ReadFull(d.in, b[:]); err != nil {
			return rt, false, err
		}
		rt.Workspace = decodePackedID(b).id()
	case tagText:
		s, err := d.text()
		if err != nil {
			return rt, false, err
		}
		rt.Workspace = topology.WorkspaceID(s)
	default:
		return rt, false, fmt.Errorf("unknown tag %#x", tag)
	}
	epoch, err := binary.ReadUvarint(d.in)
	if err != nil {
		return rt, false, err
	}
	rt.Epoch = topology.Epoch(epoch)
	rt.Cell, err = d.cell()
	return rt, err == nil, err
}

func (d *cacheDecoder) cell() (topology.CellID, error) {
	n, err := binary.ReadUvarint(d.in)
	if err != nil {
		return "", err
	}
	if n < uint64(len(d.cells)) {
		return d.cells[n], nil
	}
	if n > uint64(len(d.cells)) {
		return "", fmt.Errorf("cell index %d is out of range (%d cells)", n, len(d.cells))
	}
	s, err := d.text()
	d.cells = append(d.cells, topology.CellID(s))
	return topology.CellID(s), err
}

// maxText limits the length of an ID in the cache.
const maxText = 1 << 12

func (d *cacheDecoder) text() (string, error) {
	n, err := binary.ReadUvarint(d.in)
	if err != nil {
		return "", err
	}
	if n > maxText {
		return "", fmt.Errorf("ID length %d exceeds the limit", n)
	}
	b := make([]byte, n)
	_, err = io.ReadFull(d.in, b)
	return string(b), err
}
