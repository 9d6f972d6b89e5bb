//go:build e2e

package compat_test

import (
	"errors"
	"fmt"
	"go/types"
	"maps"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

const remedy = "Released Go names must keep working: keep the old name as an alias or a wrapper in the package's deprecated.go, " +
	"and declare a new method in a separate interface. If a constant is a version counter, add it to versionCounters in test/compat."

// policy lists the incompatible changes that a module may make.
type policy struct {
	versionCounters []string          // the constants whose value may change, as PATH.Name
	exceptions      map[string]string // the reason for each accepted break, by apidiff's message
}

// check returns an error that names each break, and each entry of the policy that no longer applies.
func (p policy) check(baseline, current *types.Package) error {
	var errs []error
	unused := maps.Clone(p.exceptions)
	for _, message := range p.breaks(baseline, current) {
		delete(unused, message)
		if p.exceptions[message] == "" {
			errs = append(errs, errors.New(message))
		}
	}
	if len(errs) > 0 {
		errs = append(errs, errors.New(remedy))
	}
	for _, message := range slices.Sorted(maps.Keys(unused)) {
		errs = append(errs, fmt.Errorf("the exception %q matches no change: delete it from test/compat", message))
	}
	for _, name := range p.versionCounters {
		if _, ok := current.Scope().Lookup(exportedPrefix + name).(*types.Const); !ok {
			errs = append(errs, fmt.Errorf("the version counter %s is not an exported constant: correct it in test/compat", name))
		}
	}
	return errors.Join(errs...)
}

// breaks returns apidiff's incompatible changes, except for new values of version counters and new RPCs.
func (p policy) breaks(baseline, current *types.Package) []string {
	var messages []string
	for _, change := range apidiff.Changes(baseline, current).Changes {
		message := strings.ReplaceAll(change.Message, exportedPrefix, "")
		name, _, newValue := strings.Cut(message, ": value changed from ")
		// Other modules can implement a generated service only by embedding its interface, because its messages are internal.
		newRPC := strings.HasPrefix(message, "parley/internal/gen/") && strings.HasSuffix(message, ": added")
		if change.Compatible || newRPC || newValue && slices.Contains(p.versionCounters, name) {
			continue
		}
		messages = append(messages, message)
	}
	return messages
}
