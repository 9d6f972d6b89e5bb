// Package s3test provides mocks of an S3 bucket and of the servers that issue the credentials of an IAM role.
package s3test

import (
	"bytes"
	"crypto/md5" //nolint:gosec // S3's Content-MD5 header
	"encoding/base64"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Bucket serves path-style requests like an Amazon S3 bucket with a default Object Lock retention
// period: a PUT needs a correct checksum, and a DELETE hides the object. It checks no signatures.
type Bucket struct {
	mu      sync.Mutex
	objects map[string]object
}

type object struct {
	Key          string
	Size         int
	LastModified time.Time
	data         []byte
}

// NewBucket returns an empty bucket.
func NewBucket() *Bucket { return &Bucket{objects: map[string]object{}} }

// Fail writes an error response of S3.
func Fail(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	writeXML(w, struct {
		XMLName       xml.Name `xml:"Error"`
		Code, Message string
	}{Code: code, Message: message})
}

func writeXML(w io.Writer, v any) { _ = xml.NewEncoder(w).Encode(v) } // the client reports a broken response

// ServeHTTP implements http.Handler.
func (b *Bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, key, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	if r.Method == http.MethodPut {
		b.put(w, r, key)
		return
	}
	b.mu.Lock()
	objects := maps.Clone(b.objects)
	if r.Method == http.MethodDelete {
		delete(b.objects, key)
	}
	b.mu.Unlock()
	switch o, found := objects[key]; {
	case r.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
	case key == "":
		list(w, objects, r.URL.Query().Get("prefix"))
	case found:
		http.ServeContent(w, r, "", o.LastModified, bytes.NewReader(o.data))
	default:
		Fail(w, http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	}
}

func (b *Bucket) put(w http.ResponseWriter, r *http.Request, key string) {
	data, err := io.ReadAll(r.Body)
	sum := md5.Sum(data) //nolint:gosec // see the import
	switch checksum := r.Header.Get("Content-MD5"); {
	case err != nil:
		Fail(w, http.StatusBadRequest, "IncompleteBody", "You did not provide the number of bytes specified by the Content-Length HTTP header.")
	case checksum == "":
		Fail(w, http.StatusBadRequest, "InvalidRequest", "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters")
	case checksum != base64.StdEncoding.EncodeToString(sum[:]):
		Fail(w, http.StatusBadRequest, "BadDigest", "The Content-MD5 you specified did not match what we received.")
	default:
		b.mu.Lock()
		defer b.mu.Unlock()
		b.objects[key] = object{Key: key, Size: len(data), LastModified: time.Now().UTC(), data: data}
	}
}

func list(w io.Writer, objects map[string]object, prefix string) {
	var result struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []object
	}
	for _, key := range slices.Sorted(maps.Keys(objects)) {
		if strings.HasPrefix(key, prefix) {
			result.Contents = append(result.Contents, objects[key])
		}
	}
	writeXML(w, result)
}
