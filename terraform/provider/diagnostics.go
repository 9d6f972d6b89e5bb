package provider

import (
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"

	"parley/internal/operator"
	"parley/internal/problem"
)

// addError tells what is wrong, at the attribute that is at fault if the control plane names one.
func addError(d *diag.Diagnostics, summary string, err error) {
	if at := errorAttribute(err); at != "" {
		d.AddAttributeError(path.Root(at), summary, errorDetail(err))
		return
	}
	d.AddError(summary, errorDetail(err))
}

// errorDetail is an error as people read it, with what helps, and what operators find the call by.
func errorDetail(err error) string {
	if id := operator.RequestOf(err); id != "" {
		return errorMessage(err) + "\nRequest " + id + " in the control plane's logs."
	}
	return errorMessage(err)
}

func errorMessage(err error) string {
	text := err.Error()
	if p, ok := errors.AsType[*problem.Error](err); ok { // what it wraps is said in it
		text = p.Msg
	} else if e, ok := errors.AsType[*connect.Error](err); ok {
		text = e.Message()
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return "The time for it is over (see timeouts). What was done so far is in the state: apply again, and it goes on from there."
	case errors.Is(err, context.Canceled):
		return "It was interrupted. What was done so far is in the state: apply again, and it goes on from there."
	case operator.Silent(err):
		return "No node of the control plane answers: " + text + ".\nWhat was applied before is in the state: apply again when it is back, and it goes on from there."
	}
	switch operator.KindOf(err) {
	case problem.Unauthentic:
		return text + ".\nWhat was applied before is in the state: give the provider a token that is good, and apply again."
	case problem.Precond:
		return text + ".\nAnother apply may be at work: plan again, and look at what is different now."
	case problem.Unavailable, problem.Unknown:
		return text + ".\nApply again: it goes on from there."
	default:
		return text
	}
}

// errorAttribute is the one that an error is about; "" = none, or one that configurations don't have.
func errorAttribute(err error) string {
	field := ""
	if e, ok := errors.AsType[*connect.Error](err); ok {
		field = e.Meta().Get(operator.HeaderField)
	} else if p, ok := errors.AsType[*problem.Error](err); ok {
		field = p.Field
	}
	for _, object := range []string{"region.", "cell.", "workspace.", "policy."} {
		field = strings.TrimPrefix(field, object)
	}
	if i := strings.IndexAny(field, ".["); i >= 0 {
		field = field[:i]
	}
	switch field {
	case "pause_max_us":
		return "pause_max_ms"
	case "ends_us":
		return "ends"
	case "id", "region", "etcd_endpoints", "capacity", "labels", "slug", "name", "home_region", "residency", "pin", "anti_affinity",
		"moves_per_hour", "headroom", "windows", "scopes", "control", "token", "ca_file", "dev_file":
		return field
	default:
		return ""
	}
}

// withImportHint says how to go on with an object that exists already.
func withImportHint(err error, resource, id string) error {
	if err == nil || operator.KindOf(err) != problem.Conflict {
		return err
	}
	return problem.Wrap(err, problem.Conflict, "%s.\nTo look after the one that is there: terraform import %s.NAME %s", strings.TrimSuffix(errorMessage(err), "."), resource, id)
}

// stalePlanError refuses to write over what somebody else changed after the plan was made.
func stalePlanError(field string, before, now, plan any) error {
	return problem.Field(field, "somebody has changed it since the plan was made: it was %v, it is %v, and was to be %v. Plan again", before, now, plan)
}
