// Package s3 implements blob.Store on S3-compatible object storage. A blob is one object, written
// with one request, so a failed upload leaves no parts to clean up.
package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"parley/cell/blob"
	"parley/internal/credential"
	"parley/internal/detour"
	"parley/internal/problem"
)

const (
	// attemptsMax bounds the tries of one request. The client waits up to 200, 400 and 800 ms after
	// the failures, so a server that refuses connections causes an error within 1.4 s.
	attemptsMax     = 3
	dialTimeout     = 3 * time.Second
	idleConnsMax    = 32
	idleConnTimeout = 15 * time.Second // AWS closes idle connections after about 20 s
	bufferBytes     = 64 << 10
	objectBytesMax  = 5 << 30 // S3's limit for one request
)

// Store is a blob.Store in a bucket.
type Store struct {
	client    minio.Core
	transport *http.Transport
	bucket    string
	folder    string
	timeout   time.Duration
}

// New validates c and reads the files that it names. It sends no request; see Check.
func New(c Config) (*Store, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	key, keyErr := credential.AccessKey(c.AccessKeyFile, c.SecretKeyFile, c.Log)
	tlsConfig, tlsErr := credential.Files{CA: c.CAFile}.TLS(c.Log)
	endpoint, urlErr := url.Parse(c.Endpoint)
	if err := errors.Join(keyErr, tlsErr, urlErr); err != nil {
		return nil, err
	}
	secure := &detour.Dialer{Net: net.Dialer{Timeout: 2 * dialTimeout}, TLS: tlsConfig} // includes the handshake
	transport := &http.Transport{
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext, DialTLSContext: secure.DialContext,
		MaxIdleConnsPerHost: idleConnsMax, IdleConnTimeout: idleConnTimeout,
		DisableCompression: true, ReadBufferSize: bufferBytes, WriteBufferSize: bufferBytes,
	}
	options := &minio.Options{
		Creds:  credentials.New(keyProvider{credential.Key{ID: c.AccessKey, Secret: c.SecretKey}, key, c.SessionToken}),
		Secure: endpoint.Scheme == "https", Transport: transport, MaxRetries: attemptsMax,
		// Without a region the client would ask the server for it, which needs another permission.
		Region: cmp.Or(c.Region, s3utils.GetRegionFromURL(*endpoint), defaultRegion),
	}
	if c.PathStyle {
		options.BucketLookup = minio.BucketLookupPath
	}
	client, err := minio.NewCore(endpoint.Host, options)
	if err != nil {
		return nil, problem.Field("endpoint", "%v", err)
	}
	client.SetS3EnableDualstack(false) // use the host that the operator configured
	return &Store{client: *client, transport: transport, bucket: c.Bucket, folder: c.folder(), timeout: cmp.Or(c.Timeout, defaultTimeout)}, nil
}

// keyProvider implements credentials.Provider with the current contents of the key files.
type keyProvider struct {
	fixed credential.Key // the parts that have no file
	files *credential.Source[credential.Key]
	token string
}

// Retrieve returns the current key.
func (p keyProvider) Retrieve() (credentials.Value, error) {
	key := p.files.Get()
	return credentials.Value{
		AccessKeyID: cmp.Or(p.fixed.ID, key.ID), SecretAccessKey: cmp.Or(p.fixed.Secret, key.Secret),
		SessionToken: p.token, SignerType: credentials.SignatureV4,
	}, nil
}

// RetrieveWithCredContext returns the current key.
func (p keyProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return p.Retrieve()
}

// IsExpired returns true, so that the client retrieves the key for each request.
func (keyProvider) IsExpired() bool { return true }

// Close closes the idle connections.
func (s *Store) Close() { s.transport.CloseIdleConnections() }

// Check verifies the endpoint, the bucket and the key's permissions by writing, reading, listing
// and deleting an empty blob.
func (s *Store) Check(ctx context.Context) error {
	key := "check-" + rand.Text()
	if err := s.Put(ctx, key, strings.NewReader(""), 0); err != nil {
		return err
	}
	r, err := s.Get(ctx, key, 0, blob.ToEnd)
	if err == nil {
		err = r.Close()
	}
	for _, listErr := range s.List(ctx, key) {
		err = cmp.Or(err, listErr)
	}
	return cmp.Or(err, s.Delete(ctx, key))
}

// Put implements blob.Store.
func (s *Store) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	if err := blob.CheckKey(key); err != nil {
		return err
	}
	if size < 0 || size > objectBytesMax {
		return problem.New(problem.Invalid, "blob size must be 0 to %d bytes", int64(objectBytesMax))
	}
	ctx, watch := newWatchdog(ctx, s.timeout)
	defer watch.end()
	// The client could rewind a seeker itself, but it seeks to zero, and does so while the failed
	// request may still be reading.
	for attempt := 1; ; attempt++ {
		body := &requestBody{r: r, left: size, watch: watch}
		// Signing each chunk would cost a second pass over the data, and TLS already protects it.
		_, err := s.client.PutObject(ctx, s.bucket, s.folder+key, body, size, "", "", minio.PutObjectOptions{DisableContentSha256: true})
		left, readErr := body.detach()
		switch {
		case readErr != nil:
			return fmt.Errorf("read the blob's content: %w", readErr)
		case err == nil:
			return nil
		case attempt == attemptsMax || ctx.Err() != nil || !transient(err) || !rewind(r, size-left):
			return s.explain(ctx, "write", err)
		}
	}
}

// rewind moves r back by n bytes and reports whether it could.
func rewind(r io.Reader, n int64) bool {
	seeker, ok := r.(io.Seeker)
	if !ok {
		return n == 0
	}
	_, err := seeker.Seek(-n, io.SeekCurrent)
	return err == nil
}

// Get implements blob.Store.
func (s *Store) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if err := blob.CheckKey(key); err != nil {
		return nil, err
	}
	if offset < 0 {
		return nil, problem.New(problem.Invalid, "blob offset must not be negative")
	}
	var options minio.GetObjectOptions
	if length >= 0 && length < math.MaxInt64-offset {
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+max(length, 1)-1)) // a range cannot be empty
	} else {
		length = math.MaxInt64
		if offset > 0 {
			options.Set("Range", fmt.Sprintf("bytes=%d-", offset))
		}
	}
	ctx, watch := newWatchdog(ctx, s.timeout)
	body, info, header, err := s.client.GetObject(ctx, s.bucket, s.folder+key, options)
	if err == nil && offset > 0 && info.Size > 0 && header.Get("Content-Range") == "" {
		err = errors.Join(errors.New("the server ignored the Range header"), body.Close())
	}
	if err != nil {
		defer watch.end()
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return http.NoBody, nil
		}
		return nil, s.explain(ctx, "read", err)
	}
	watch.pause()
	explain := func(err error) error { return s.explain(ctx, "read", err) }
	return &responseBody{r: io.LimitReader(body, length), closer: body, watch: watch, explain: explain}, nil
}

// Delete implements blob.Store.
func (s *Store) Delete(ctx context.Context, key string) error {
	if err := blob.CheckKey(key); err != nil {
		return err
	}
	ctx, watch := newWatchdog(ctx, s.timeout)
	defer watch.end()
	err := s.client.RemoveObject(ctx, s.bucket, s.folder+key, minio.RemoveObjectOptions{})
	if err == nil || minio.ToErrorResponse(err).Code == minio.NoSuchKey { // Google's response to a repeat
		return nil
	}
	return s.explain(ctx, "delete", err)
}

// List implements blob.Store. It skips objects that Put cannot have written, such as folder markers.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[blob.Info, error] {
	return func(yield func(blob.Info, error) bool) {
		if err := blob.CheckPrefix(prefix); err != nil {
			yield(blob.Info{}, err)
			return
		}
		ctx, watch := newWatchdog(ctx, s.timeout)
		defer watch.end()
		options := minio.ListObjectsOptions{Prefix: s.folder + prefix, Recursive: true, FetchOwner: new(false)}
		for object := range s.client.ListObjectsIter(ctx, s.bucket, options) {
			watch.pause()
			if object.Err != nil {
				yield(blob.Info{}, s.explain(ctx, "list", object.Err))
				return
			}
			key := strings.TrimPrefix(object.Key, s.folder)
			if blob.CheckKey(key) == nil && !yield(blob.Info{Key: key, Size: object.Size, Modified: object.LastModified}, nil) {
				return
			}
			watch.resume()
		}
		if err := ctx.Err(); err != nil { // the client ends a canceled listing as if it were complete
			yield(blob.Info{}, s.explain(ctx, "list", err))
		}
	}
}
