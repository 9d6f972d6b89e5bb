package blevedb

import (
	"errors"
	"strconv"
	"strings"
	"time"

	index "github.com/blevesearch/bleve_index_api"

	"parley/cell/search"
	"parley/internal/topology"
)

var (
	errNoScorch = errors.New("scorch.NewScorch returned an unexpected index type")
	errBadMeta  = errors.New("search document metadata is missing or corrupt")
)

// docMeta is the metadata stored with a document's terms. It is encoded as one value, because each
// separate field would cost a lookup per hit.
type docMeta struct {
	ts      int64
	stamp   int64 // indexing time in Unix milliseconds
	version topology.Rev
	private bool
	gone    bool
	seq     topology.Seq
	id      topology.MessageID
	channel topology.ChannelID
	root    topology.MessageID
}

func metaOf(d *search.Doc, now time.Time) docMeta {
	return docMeta{
		ts: d.TS, stamp: now.UnixMilli(), version: d.Version, private: d.Private, gone: d.Gone,
		seq: d.Seq, id: d.ID, channel: d.Channel.Channel, root: d.Root,
	}
}

// separator is a byte that cannot occur in an ID.
const separator = "\x1f"

func (f *docMeta) append(b []byte) []byte {
	for _, n := range []int64{f.ts, f.stamp} {
		b = append(strconv.AppendInt(b, n, 36), separator...)
	}
	for _, n := range []uint64{uint64(f.version), uint64(f.seq)} {
		b = append(strconv.AppendUint(b, n, 36), separator...)
	}
	b = append(b, flag(f.private), flag(f.gone))
	for _, s := range []string{string(f.id), string(f.channel), string(f.root)} {
		b = append(append(b, separator...), s...)
	}
	return b
}

func flag(set bool) byte {
	if set {
		return 'y'
	}
	return 'n'
}

func parseMeta(s string) (f docMeta, ok bool) {
	p := strings.Split(s, separator)
	if len(p) != 8 || len(p[4]) != 2 {
		return f, false
	}
	var errs [4]error
	f.ts, errs[0] = strconv.ParseInt(p[0], 36, 64)
	f.stamp, errs[1] = strconv.ParseInt(p[1], 36, 64)
	version, err := strconv.ParseUint(p[2], 36, 64)
	errs[2] = err
	seq, err := strconv.ParseUint(p[3], 36, 64)
	errs[3] = err
	f.version, f.seq = topology.Rev(version), topology.Seq(seq)
	f.private, f.gone = p[4][0] == 'y', p[4][1] == 'y'
	f.id, f.channel, f.root = topology.MessageID(p[5]), topology.ChannelID(p[6]), topology.MessageID(p[7])
	return f, errors.Join(errs[:]...) == nil
}

func (f *docMeta) point(score float64) search.Point {
	return search.Point{Score: score, TS: f.ts, ID: f.id}
}

// metaReader reads document metadata.
type metaReader struct {
	r      index.IndexReader
	values index.DocValueReader
}

func newMetaReader(r index.IndexReader) (*metaReader, error) {
	v, err := r.DocValueReader([]string{fieldMeta})
	return &metaReader{r, v}, err
}

// byInternalID returns the metadata of the document with the given internal ID.
func (l *metaReader) byInternalID(id index.IndexInternalID) (f docMeta, err error) {
	found := false
	err = l.values.VisitDocValues(id, func(_ string, term []byte) { f, found = parseMeta(string(term)) })
	if err == nil && !found {
		err = errBadMeta
	}
	return f, err
}

// byID returns a document's metadata, or false if the document does not exist.
func (l *metaReader) byID(id string) (docMeta, bool, error) {
	at, err := l.r.InternalID(id)
	if err != nil || at == nil {
		return docMeta{}, false, err
	}
	f, err := l.byInternalID(at)
	return f, err == nil, err
}
