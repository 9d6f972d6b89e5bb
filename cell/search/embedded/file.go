package embedded

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"runtime"
	"sort"

	"golang.org/x/sys/unix"
)

// A segment's file, in this order; numbers are little-endian, or uvarints in what is
// read from the front:
//
//	lists    of each term: its documents, and where the term is in them (see postings.go)
//	facts    of each document
//	terms    sorted: key, number of documents, the last one, offset and length of the list
//	offsets  uint32 each: of the terms; of the facts, and their end; documents by their ids
//	footer   see footer
//
// It is written once, and mapped into memory while it is used.
const magic = "parley-search-1\n"

// The first byte of a term's key: what kind it is.
const (
	keyWord    = 'w' // with its places in the text
	keyExtra   = 'x'
	keyAuthor  = 'a'
	keyChannel = 'c'
)

// footer is the end of a file.
type footer struct {
	Docs, Terms    uint32
	Words          uint64 // of all documents
	MinTS, MaxTS   int64
	Facts, TermsAt uint64 // where facts and terms begin
	OffsetsAt      uint64
	Magic          [len(magic)]byte
	Sum            uint32 // of what is before it
}

var errCorrupt = errors.New("a file of the search index is damaged")

// file is an open segment. What is read from it is good while the file is reachable: see
// part.view.
type file struct {
	footer
	number uint64
	path   string
	size   int64
	lists  []byte
	meta   []byte
	terms  []byte

	termAt, metaAt, ids []byte // uint32 each

	minID, maxID string
}

func openFile(dir string, number uint64) (*file, error) {
	path := filepath.Join(dir, segmentName(number))
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }() // the mapping stays
	st, err := in.Stat()
	if err != nil {
		return nil, err
	}
	n := binary.Size(footer{})
	if st.Size() < int64(n) {
		return nil, errCorrupt
	}
	data, err := unix.Mmap(int(in.Fd()), 0, int(st.Size()), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	f := &file{number: number, path: path, size: st.Size()}
	runtime.AddCleanup(f, func(data []byte) { _ = unix.Munmap(data) }, data)
	return f, f.parse(data, len(data)-n)
}

func (f *file) parse(data []byte, end int) error {
	foot := data[end:]
	if _, err := binary.Decode(foot, binary.LittleEndian, &f.footer); err != nil {
		return err
	}
	fixed := 4 * (uint64(f.Terms) + uint64(f.Docs) + 1 + uint64(f.Docs))
	if f.Sum != crc32.ChecksumIEEE(foot[:len(foot)-4]) || string(f.Magic[:]) != magic ||
		f.Facts > f.TermsAt || f.TermsAt > f.OffsetsAt || f.OffsetsAt+fixed != uint64(end) || f.Docs == 0 { //nolint:gosec // a length
		return errCorrupt
	}
	f.lists, f.meta, f.terms = data[:f.Facts], data[f.Facts:f.TermsAt], data[f.TermsAt:f.OffsetsAt]
	rest := data[f.OffsetsAt:end]
	f.termAt, rest = rest[:4*f.Terms], rest[4*f.Terms:]
	f.metaAt, f.ids = rest[:4*(f.Docs+1)], rest[4*(f.Docs+1):]
	f.minID, f.maxID = string(f.id(f.byID(0))), string(f.id(f.byID(f.Docs-1)))
	return nil
}

func uint32At(offsets []byte, i uint32) uint32 { return binary.LittleEndian.Uint32(offsets[4*i:]) }

// rawMeta is a document's facts.
func (f *file) rawMeta(doc uint32) []byte {
	return f.meta[uint32At(f.metaAt, doc):uint32At(f.metaAt, doc+1)]
}

func (f *file) id(doc uint32) []byte { return idOf(f.rawMeta(doc)) }

// byID is the i-th document by their ids.
func (f *file) byID(i uint32) uint32 { return uint32At(f.ids, i) }

// find gives a document by its id.
func (f *file) find(id string) (doc uint32, ok bool) {
	if id < f.minID || id > f.maxID {
		return 0, false
	}
	i := sort.Search(int(f.Docs), func(i int) bool { return string(f.id(f.byID(uint32(i)))) >= id }) //nolint:gosec // below Docs
	doc = f.byID(uint32(i))                                                                          //nolint:gosec // as the greatest id is not below, there is one
	return doc, string(f.id(doc)) == id
}

// term is what a file has of a term.
type term struct {
	docs, last uint32
	list       []byte
}

// termByIndex is the i-th term.
func (f *file) termByIndex(i uint32) (key []byte, t term) {
	b := f.terms[uint32At(f.termAt, i):]
	n, w := binary.Uvarint(b)
	key, b = b[w:w+int(n)], b[w+int(n):] //nolint:gosec // damage would panic, see DB.with
	var v [4]uint64
	for i := range v {
		v[i], w = binary.Uvarint(b)
		b = b[w:]
	}
	return key, term{docs: uint32(v[0]), last: uint32(v[1]), list: f.lists[v[2] : v[2]+v[3]]} //nolint:gosec // as written
}

// lookup finds a term; one that is not there has no documents.
func (f *file) lookup(kind byte, s string) term {
	key := append(append(make([]byte, 0, 64), kind), s...)
	i := sort.Search(int(f.Terms), func(i int) bool {
		k, _ := f.termByIndex(uint32(i)) //nolint:gosec // below Terms
		return bytes.Compare(k, key) >= 0
	})
	if i == int(f.Terms) {
		return term{}
	}
	if k, t := f.termByIndex(uint32(i)); bytes.Equal(k, key) { //nolint:gosec // below Terms
		return t
	}
	return term{}
}
