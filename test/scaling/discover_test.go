package scaling_test

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli"
)

// discover returns a default step for each route, workspace command and job that has no step in the script. A GET route
// gets one for each value of each query parameter.
func (s *site) discover(script []step) (steps []step) {
	scripted := func(operation string) bool {
		return slices.ContainsFunc(script, func(p step) bool { return p.operation == operation })
	}
	for _, id := range slices.Sorted(maps.Keys(s.routes)) {
		if !scripted(id) {
			steps = append(steps, defaultRequests(s.routes[id])...)
		}
	}
	for _, c := range workspaceCommands(cli.Commands()) {
		if p := command(strings.TrimPrefix(c.CommandPath(), "parley "), ""); !scripted(p.operation) {
			if !hasWorkspaceFlag(p.operation) {
				p.args = slug
			}
			steps = append(steps, p)
		}
	}
	for _, name := range s.jobNames() {
		if p := job(name); !scripted(p.operation) {
			steps = append(steps, p)
		}
	}
	return steps
}

// workspaceCommands returns the commands under c that take a workspace.
func workspaceCommands(c *cobra.Command) (found []*cobra.Command) {
	if !c.HasSubCommands() && (c.Flag("workspace") != nil || strings.Contains(c.Use, "WORKSPACE")) {
		return []*cobra.Command{c}
	}
	for _, sub := range c.Commands() {
		found = append(found, workspaceCommands(sub)...)
	}
	return found
}

func hasWorkspaceFlag(operation string) bool {
	c, _, err := cli.Commands().Find(strings.Fields(operation)[1:])
	return err == nil && c.Flag("workspace") != nil
}

// defaultRequests calls a route as the owner, or else as the busiest user, the light user and a guest. A query that
// scans until it has a page of the caller's rows is slow only for the light one.
func defaultRequests(r routeSpec) (steps []step) {
	callers := []string{"busiest", "light", guest}
	if strings.HasPrefix(r.path, "/api/v1/admin/") {
		callers = []string{"owner"}
	}
	for _, caller := range callers {
		base := route(r.OperationID, caller)
		for _, q := range r.Parameters {
			if q.In == "query" && q.Required {
				base.query += fmt.Sprintf("%s=%s&", q.Name, q.samples()[0])
			}
		}
		steps = append(steps, base)
		for _, q := range r.Parameters {
			if r.method != http.MethodGet || q.In != "query" || q.Required {
				continue
			}
			for _, value := range q.samples() {
				steps = append(steps, base.params(base.query+q.Name+"="+value).named(q.Name+"="+value))
			}
		}
	}
	return steps
}

// samples returns the values to try for a query parameter. Those of filters match few rows, which is the worst case of a scan.
func (q parameter) samples() []string {
	switch {
	case len(q.Schema.Enum) > 0:
		return q.Schema.Enum
	case q.Schema.Type == "boolean":
		return []string{"true"}
	}
	values, known := map[string][]string{
		"q": {"light"}, "name": {"everyone"}, "names": {"light"}, "email": {"light@example.com"},
		"ids": {"{light}"}, "member": {"{light}"}, "actor": {"{light}"}, "target": {"{light}"}, "action": {"bot.create"},
		"since": {"2100-01-01T00:00:00Z"}, "until": {"2000-01-01T00:00:00Z"},
		"channel_id": {"{channel_id}"}, "message_id": {"{message_id}"}, "thread_root": {"{message_id}"}, "id": {"{scheduled_id}"},
		// These select a page or a format.
		"limit": nil, "after": nil, "before": nil, "download": nil, "inline": nil, "session": nil,
	}[q.Name]
	if !known {
		return []string{"{" + q.Name + "}"}
	}
	return values
}
