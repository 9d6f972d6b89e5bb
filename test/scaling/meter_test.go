package scaling_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"modernc.org/libc"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"parley/cell/store/blob"
)

// unit is a measure of a store's work.
type unit int

const (
	sqliteSteps unit = iota // instructions of SQLite's virtual machine, about ten per row
	pebbleKeys
	pebbleBytes
	indexPostings
	blobObjects
	blobBytes
	units
)

func (u unit) String() string {
	return [units]string{"SQLite steps", "Pebble keys", "Pebble bytes", "index postings", "blobs", "blob bytes"}[u]
}

// work is an amount in each unit.
type work [units]int

// source is the code that has read a store.
type source struct {
	stack [48]uintptr
	sql   string
}

// reads is the work of each source.
type reads map[source]work

// meter records the reads of one cell's stores.
type meter struct {
	recording atomic.Bool
	// onStatement is a field because SQLite holds its address, which does not keep it alive.
	onStatement func(tls *libc.TLS, event uint32, arg, statement, duration uintptr) int32

	mu    sync.Mutex
	reads reads
}

// newMeter returns a meter that traces the SQLite databases under dir. No database may be opened concurrently.
func newMeter(dir string) *meter {
	m := &meter{}
	m.onStatement = func(tls *libc.TLS, _ uint32, _, statement, _ uintptr) int32 {
		steps := sqlite3.Xsqlite3_stmt_status(tls, statement, sqlite3.SQLITE_STMTSTATUS_VM_STEP, 1)
		m.add(libc.GoString(sqlite3.Xsqlite3_sql(tls, statement)), work{sqliteSteps: int(steps)})
		return 0
	}
	sqlite.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, dsn string) error {
		if !strings.Contains(dsn, dir+"/") {
			return nil
		}
		// The driver has no API for tracing. Its translated C code takes a function value as a function pointer.
		db := uintptr(reflect.ValueOf(conn).Elem().FieldByName("db").Uint())
		tls := libc.NewTLS()
		defer tls.Close()
		callback := *(*uintptr)(unsafe.Pointer(&m.onStatement))
		if code := sqlite3.Xsqlite3_trace_v2(tls, db, sqlite3.SQLITE_TRACE_PROFILE, callback, 0); code != 0 {
			return fmt.Errorf("cannot trace %s: SQLite error %d", dsn, code)
		}
		return nil
	})
	return m
}

func (m *meter) onPebbleRead(keys, bytes int) { m.add("", work{pebbleKeys: keys, pebbleBytes: bytes}) }

func (m *meter) onIndexRead(postings int) { m.add("", work{indexPostings: postings}) }

func (m *meter) add(sql string, w work) {
	if !m.recording.Load() {
		return
	}
	from := source{sql: sql}
	runtime.Callers(3, from.stack[:])
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads[from] = m.reads[from].plus(w)
}

// record returns the reads of all goroutines while do runs.
func (m *meter) record(do func()) reads {
	m.mu.Lock()
	m.reads = reads{}
	m.mu.Unlock()
	m.recording.Store(true)
	do()
	m.recording.Store(false)
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.reads)
}

func (w work) plus(other work) work {
	for u := range w {
		w[u] += other[u]
	}
	return w
}

func (w work) times(factor float64) work {
	for u := range w {
		w[u] = int(float64(w[u]) * factor)
	}
	return w
}

func (r reads) total() (sum work) {
	for _, w := range r {
		sum = sum.plus(w)
	}
	return sum
}

// omit deletes the reads whose stack has a function with one of the prefixes.
func (r reads) omit(prefixes []string) {
	maps.DeleteFunc(r, func(from source, _ work) bool {
		return slices.ContainsFunc(from.functions(), func(name string) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		})
	})
}

// describe names the source with the most work in a unit.
func (r reads) describe(u unit) string {
	top := slices.MaxFunc(slices.Collect(maps.Keys(r)), func(a, b source) int { return cmp.Compare(r[a][u], r[b][u]) })
	sql := strings.Join(strings.Fields(top.sql), " ")
	return fmt.Sprintf("%d of them in %s %s", r[top][u], strings.Join(top.functions(), " < "), sql)
}

// functions returns Parley's functions in the stack, innermost first, with names such as inbox.Threads.
func (s source) functions() (names []string) {
	for frames, more := runtime.CallersFrames(s.stack[:]), true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); strings.HasPrefix(frame.Function, "parley/") {
			name, _, _ := strings.Cut(frame.Function, "[")
			name = name[strings.LastIndex(name, "/")+1:]
			if pkg, rest, isMethod := strings.Cut(name, ".(*"); isMethod {
				_, method, _ := strings.Cut(rest, ")")
				name = pkg + method
			}
			names = append(names, name)
		}
	}
	return slices.Compact(names)
}

// meteredBlobs records the reads of a blob store.
type meteredBlobs struct {
	blob.Store

	meter *meter
}

func (b meteredBlobs) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	r, err := b.Store.Get(ctx, key, offset, length)
	if err != nil {
		return nil, err
	}
	b.meter.add("", work{blobObjects: 1})
	return meteredBlob{r, b.meter}, nil
}

func (b meteredBlobs) List(ctx context.Context, prefix string) iter.Seq2[blob.Info, error] {
	return func(yield func(blob.Info, error) bool) {
		for info, err := range b.Store.List(ctx, prefix) {
			b.meter.add("", work{blobObjects: 1})
			if !yield(info, err) {
				return
			}
		}
	}
}

type meteredBlob struct {
	io.ReadCloser

	meter *meter
}

func (b meteredBlob) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.meter.add("", work{blobBytes: n})
	return n, err
}
