package edge

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"

	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// Resumable uploads follow tus 1.0 (https://tus.io/protocols/resumable-upload). The cell holds their
// state, so a client can resume at any edge.

const (
	tusVersion     = "1.0.0"
	tusContentType = "application/offset+octet-stream"
	// CORS headers that tus and range requests need.
	transferRequestHeaders  = "Tus-Resumable, Upload-Length, Upload-Offset, Upload-Metadata, X-HTTP-Method-Override, X-Request-ID, Range, If-Range, If-None-Match"
	transferResponseHeaders = "Location, Tus-Resumable, Tus-Version, Tus-Extension, Upload-Length, Upload-Offset, Upload-Metadata, Upload-Expires, " +
		"Accept-Ranges, Content-Range, Content-Disposition, ETag"
)

func (e *Edge) serveTus(w http.ResponseWriter, r *http.Request) error {
	h, method := w.Header(), cmp.Or(r.Header.Get("X-HTTP-Method-Override"), r.Method)
	h.Set("Tus-Resumable", tusVersion)
	h.Set("Tus-Version", tusVersion)
	if method == http.MethodOptions {
		h.Set("Tus-Extension", "creation,expiration,termination")
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	handlers, allow := map[string]func(*transfer, http.ResponseWriter, *http.Request) error{http.MethodPost: (*transfer).tusCreate}, "OPTIONS, POST"
	if r.PathValue("id") != "" {
		clear(handlers)
		handlers[http.MethodHead], handlers[http.MethodPatch], handlers[http.MethodDelete] = (*transfer).tusHead, (*transfer).tusPatch, (*transfer).tusDelete
		allow = "OPTIONS, HEAD, PATCH, DELETE"
	}
	if handlers[method] == nil {
		h.Set("Allow", allow)
		return problem.New(problem.Method, "%s supports %s, not %.20s", r.URL.Path, allow, method)
	}
	t, err := e.newTransfer(w, r)
	if err != nil {
		return err
	}
	if r.Header.Get("Tus-Resumable") != tusVersion {
		return problem.New(problem.Precond, "send the header Tus-Resumable: %s, or upload with POST %sfiles", tusVersion, apiPrefix)
	}
	return handlers[method](t, w, r)
}

func (t *transfer) tusCreate(w http.ResponseWriter, r *http.Request) error {
	size, err := byteCount(r, "Upload-Length")
	if err != nil {
		return err
	}
	name, err := tusFileName(r.Header.Get("Upload-Metadata"))
	if err != nil {
		return err
	}
	state, err := t.create(r.Context(), name, size)
	if err != nil {
		return err
	}
	w.Header().Set("Location", apiPrefix+"uploads/"+string(t.id))
	t.tusRespond(w, http.StatusCreated, state)
	return nil
}

func (t *transfer) tusHead(w http.ResponseWriter, r *http.Request) error {
	state, err := t.status(r.Context())
	if err != nil {
		return err
	}
	if state.Name != "" {
		w.Header().Set("Upload-Metadata", "filename "+base64.StdEncoding.EncodeToString([]byte(state.Name)))
	}
	t.tusRespond(w, http.StatusOK, state)
	return nil
}

func (t *transfer) tusPatch(w http.ResponseWriter, r *http.Request) error {
	if r.Header.Get("Content-Type") != tusContentType {
		return problem.New(problem.MediaType, "send the header Content-Type: %s", tusContentType)
	}
	offset, err := byteCount(r, "Upload-Offset")
	if err != nil {
		return err
	}
	release, err := t.edge.transfers.acquire(r.Context(), t.edge.transfers.slots, t.user())
	if err != nil {
		return err
	}
	defer release()
	state, err := t.status(r.Context())
	switch {
	case err != nil:
		return err
	case state.Size < 0:
		return problem.New(problem.Conflict, "this upload is not resumable")
	case state.Offset != offset:
		return problem.New(problem.Conflict, "the upload is at offset %d, not %d; continue from there", state.Offset, offset)
	case r.ContentLength > state.Size-offset:
		return problem.New(problem.TooLarge, "the content is longer than the upload's declared size of %d bytes", state.Size)
	}
	if state, err = t.sendBody(r, state); err == nil {
		t.tusRespond(w, http.StatusNoContent, state)
	}
	return err
}

func (t *transfer) tusDelete(w http.ResponseWriter, r *http.Request) error {
	err := t.delete(r.Context())
	if err == nil {
		t.extendWriteDeadline()
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (t *transfer) tusRespond(w http.ResponseWriter, status int, state cellapi.Upload) {
	h := w.Header()
	h.Set("Upload-Offset", strconv.FormatInt(state.Offset, 10))
	if state.Size >= 0 {
		h.Set("Upload-Length", strconv.FormatInt(state.Size, 10))
	}
	if state.Expires != 0 {
		h.Set("Upload-Expires", state.Expires.Time().UTC().Format(http.TimeFormat))
	}
	t.extendWriteDeadline()
	w.WriteHeader(status)
}

func byteCount(r *http.Request, header string) (int64, error) {
	n, err := strconv.ParseInt(r.Header.Get(header), 10, 64)
	if err != nil || n < 0 {
		return 0, problem.Field(header, "must be a number of bytes")
	}
	return n, nil
}

// tusFileName returns the file name in an Upload-Metadata header. Most clients use the key
// "filename", and Uppy uses "name".
func tusFileName(metadata string) (string, error) {
	values := map[string]string{}
	for pair := range strings.SplitSeq(metadata, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), " ")
		values[key] = value
	}
	name, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(cmp.Or(values["filename"], values["name"]), "="))
	if err != nil || len(name) == 0 {
		return "", problem.Field("Upload-Metadata", "must contain the key filename, a space and the file's name in base64")
	}
	return string(name), nil
}
