package storesfile

import (
	"errors"
	"slices"
	"strings"

	"parley/internal/problem"
)

// outageText must not change: a replica reports its error as text, which the cluster stores and clients of other releases read.
const outageText = "an engine or service is temporarily unavailable"

// MarkOutage marks the error of a check for IsOutage if all of its causes are temporary.
func MarkOutage(err error) error {
	if err == nil || !isTemporary(err) {
		return err
	}
	return errors.Join(problem.New(problem.Unavailable, outageText), err)
}

// IsOutage reports whether the text of a replica's error means that the same stores may work later.
func IsOutage(text string) bool { return strings.Contains(text, outageText) }

func isTemporary(err error) bool {
	if several, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(several.Unwrap(), func(cause error) bool { return !isTemporary(cause) })
	}
	return slices.Contains([]problem.Kind{problem.Unavailable, problem.Unknown, problem.Exhausted}, problem.KindOf(err))
}
