package s3

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/minio/minio-go/v7"

	"parley/internal/problem"
)

// transient reports whether a retry of a failed request may succeed.
func transient(err error) bool {
	response := minio.ToErrorResponse(err)
	if response.StatusCode == 0 {
		return !untrusted(err)
	}
	return !full(response) && (response.StatusCode >= http.StatusInternalServerError ||
		response.StatusCode == http.StatusTooManyRequests || response.Code == "RequestTimeout")
}

func untrusted(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok
}

func full(response minio.ErrorResponse) bool {
	return response.StatusCode == http.StatusInsufficientStorage || response.Code == "QuotaExceeded" || response.Code == "XMinioAdminBucketQuotaExceeded"
}

// explain gives a failed request its kind and a message that names the cause. Only the log gets the
// endpoint and the bucket. A rejected key is Unavailable, because the user is not at fault.
func (s *Store) explain(ctx context.Context, operation string, err error) error {
	stalled := errors.Is(context.Cause(ctx), errStalled)
	if ctx.Err() != nil && !stalled {
		return ctx.Err()
	}
	response := minio.ToErrorResponse(err)
	cause := fmt.Errorf("%s in bucket %s at %s: %w", operation, s.bucket, s.client.EndpointURL(), err)
	unavailable := func(reason string) error {
		return problem.Wrap(cause, problem.Unavailable, "file storage is unavailable: %s", reason)
	}
	switch {
	case stalled:
		return unavailable(fmt.Sprintf("the S3 server did not respond within %s; try again later", s.timeout))
	case untrusted(err):
		return unavailable("the S3 server's certificate is not trusted; the operator must check endpoint and ca_file")
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return unavailable("the S3 server does not use TLS; the operator must check endpoint")
	case response.StatusCode == 0:
		return unavailable("the connection to the S3 server failed; try again later")
	case full(response):
		return problem.Wrap(cause, problem.Full, "file storage is full; ask the operator to add space")
	}
	switch response.Code {
	case minio.NoSuchKey:
		if operation == "read" {
			return problem.Wrap(cause, problem.NotFound, "the file's content is not in storage")
		}
		return unavailable("the server responded with 404; the operator must check endpoint and bucket")
	case minio.NoSuchBucket:
		return unavailable("the S3 bucket does not exist; the operator must create it")
	case "InvalidAccessKeyId":
		return unavailable("the S3 server does not know the access key; the operator must check access_key")
	case "SignatureDoesNotMatch":
		return unavailable("the S3 server rejected the secret key; the operator must check secret_key_file")
	case minio.AccessDenied:
		return unavailable(fmt.Sprintf("the S3 server denied permission to %s; the operator must check that the bucket exists and the key may use it", operation))
	case minio.AuthorizationHeaderMalformed, minio.InvalidRegion, "PermanentRedirect":
		return unavailable("the S3 bucket is in another region; the operator must check region and endpoint")
	case "RequestTimeTooSkewed":
		return unavailable("the clocks of the cell and the S3 server differ; the operator must synchronize them")
	}
	return unavailable(fmt.Sprintf("the S3 server responded with status %d; try again later", response.StatusCode))
}
