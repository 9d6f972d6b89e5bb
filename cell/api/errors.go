package api

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"parley/internal/problem"
)

// configureHuma makes huma's own errors (a body that is no JSON, a number that
// is none) problem documents of ours. huma offers a package variable for this;
// every cell of a process sets it to the same function.
var configureHuma = sync.OnceFunc(func() { //nolint:gochecknoglobals // once per process, see above
	huma.DefaultArrayNullable = false // no answer has null for a list, and none is taken but where the type says it
	huma.NewError = func(status int, msg string, errs ...error) huma.StatusError {
		return documentOf(status, msg, errs)
	}
})

func documentOf(status int, msg string, errs []error) *problem.Document {
	kind := problem.KindForStatus(status)
	if status == http.StatusUnprocessableEntity || status == http.StatusUnsupportedMediaType {
		kind = problem.Invalid
	}
	d := problem.DocumentOf(problem.New(kind, "%s", rewordRequestError(msg)))
	for _, err := range errs {
		var detail *huma.ErrorDetail
		if !errors.As(err, &detail) {
			continue
		}
		d.Field = fieldOf(detail.Location)
		reason := detail.Message
		if name, ok := missingField(reason); ok {
			if d.Field != "" {
				name = d.Field + "." + name
			}
			d.Field, reason = name, "is missing"
		}
		d.Detail = cmp.Or(d.Field, "the body") + ": " + rewordFieldError(reason)
		break
	}
	return &d
}

// fieldOf turns huma's "body.text" or "query.limit" into the field's own name.
func fieldOf(location string) string {
	_, field, ok := strings.Cut(location, ".")
	if !ok {
		return ""
	}
	return field
}

// missingField is the name of the field that huma says is not there.
func missingField(message string) (string, bool) {
	name, ok := strings.CutPrefix(message, "expected required property ")
	if !ok {
		return "", false
	}
	return strings.CutSuffix(name, " to be present")
}

// rewordRequestError is huma's word about a whole request, as ours read.
func rewordRequestError(msg string) string {
	if msg == "request body is required" {
		return "the body is missing: send a JSON object"
	}
	return msg
}

// rewordFieldError turns what huma found into what is to be done. What it does not know stays.
func rewordFieldError(msg string) string {
	for _, r := range [][2]string{ // the first that fits
		{"unexpected property", "is not known here; leave it out"},
		{"required query parameter is missing", "is missing"},
		{"invalid integer", "must be a whole number"},
		{"expected integer", "must be a whole number"},
		{"expected string to be RFC 3339 date-time", "must be a time as in RFC 3339, such as 2026-03-01T12:00:00Z"},
		{"expected value to be one of ", "must be one of "},
		{"expected number ", "must be "},
		{"expected length >= 1", "must not be empty"},
		{"expected array length >= 1", "must not be empty"},
		{"expected length <= ", "is too long: the most characters are "},
		{"expected array length <= ", "has too many: the most are "},
		{"expected array", "must be a list"},
		{"expected object", "must be a JSON object"},
		{"expected ", "must be a "},
	} {
		if rest, ok := strings.CutPrefix(msg, r[0]); ok {
			return r[1] + rest
		}
	}
	return msg
}

// humaError is err as huma writes it.
func humaError(err error) error {
	d := problem.DocumentOf(err)
	if h := problem.Headers(err); len(h) > 0 {
		return huma.ErrorWithHeaders(&d, h)
	}
	return &d
}
