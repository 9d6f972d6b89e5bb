//go:build e2e

package terraform_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// places declares region eu and its first cell.
const places = `
variable "etcd" { type = map(set(string)) }

resource "parley_region" "eu" {
  id             = "eu"
  etcd_endpoints = var.etcd["eu"]
}

resource "parley_cell" "one" {
  id              = "eu-1"
  region          = parley_region.eu.id
  wait_for_report = true
}
`

const teams = `
resource "parley_workspace" "all" {
  count       = 12
  slug        = "team-${count.index}"
  home_region = parley_region.eu.id
  protected   = false
  depends_on  = [parley_cell.one]
}
`

// TestFaults checks that errors identify their source and that the next apply continues where a
// failed one stopped.
func TestFaults(t *testing.T) { //nolint:tparallel // the subtests change one cluster in order
	t.Parallel()
	c := build(t)
	c.startCell(t, "eu", "eu-1")
	m := c.newModule(t)
	m.examples(t, "provider")
	m.write(t, "places", places)
	m.write(t, "teams", teams)
	m.apply(t)

	t.Run("an unknown region", func(t *testing.T) {
		defer m.back(t)
		m.write(t, "more", `resource "parley_cell" "lost" {`+"\n"+`id = "xx-1"`+"\n"+`region = "xx"`+"\n}")
		out := m.refused(t, `region "xx" not found`, "apply", "-auto-approve")
		if !strings.Contains(out, `3: region = "xx"`) {
			t.Errorf("error does not show the attribute:\n%s", out)
		}
	})
	t.Run("a slug that is taken", func(t *testing.T) {
		defer m.back(t)
		m.write(t, "more", `resource "parley_workspace" "twin" {`+"\n"+`slug = "team-3"`+"\n"+`home_region = "eu"`+"\n}")
		m.refused(t, "terraform import parley_workspace.NAME W", "apply", "-auto-approve")
	})
	t.Run("a capacity below the workspace count", func(t *testing.T) {
		defer m.back(t)
		m.edit(t, "places", "wait_for_report = true", "wait_for_report = true\n  capacity = { workspaces = 5 }")
		defer m.edit(t, "places", "capacity = { workspaces = 5 }", "")
		m.refused(t, "cell eu-1 already has 12 workspaces", "apply", "-auto-approve")
	})
	t.Run("a destroy without spare capacity", func(t *testing.T) {
		defer m.back(t)
		other := c.newModule(t) // its state does not include the workspaces
		other.examples(t, "provider")
		other.write(t, "cell", "import {\n to = parley_cell.one\n id = \"eu-1\"\n}\nresource \"parley_cell\" \"one\" {\n id = \"eu-1\"\n region = \"eu\"\n}")
		other.apply(t)
		other.refused(t, "no cell can accept workspace team-", "destroy", "-auto-approve")
		other.settled(t) // the cell still accepts new workspaces
	})
	t.Run("an import of a missing object", func(t *testing.T) {
		defer m.back(t)
		m.write(t, "more", `resource "parley_cell" "lost" {`+"\n"+`id = "eu-7"`+"\n"+`region = "eu"`+"\n}")
		m.refused(t, "Cannot import non-existent remote object", "import", "parley_cell.lost", "eu-7")
	})
	t.Run("a concurrent change after the plan", func(t *testing.T) {
		defer m.back(t)
		m.edit(t, "places", "wait_for_report = true", "wait_for_report = true\n  labels = { by = \"terraform\" }")
		defer m.edit(t, "places", `labels = { by = "terraform" }`, "")
		if out, err := m.run(t, "plan", "-out=late.plan"); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		c.parley(t, nil, "cell", "update", "eu-1", "--label", "by=hand")
		m.refused(t, "the resource was modified after the plan was created", "apply", "late.plan")
	})
	t.Run("an object that was deleted by hand", func(t *testing.T) {
		defer m.back(t)
		c.parley(t, nil, "workspace", "delete", "team-5", "--yes")
		if out := m.apply(t); !strings.Contains(out, "1 added, 0 changed, 0 destroyed") {
			t.Errorf("workspace was not recreated:\n%s", out)
		}
	})
	t.Run("an invalid token", func(t *testing.T) {
		defer m.back(t)
		m.write(t, "more", "provider \"parley\" {\n alias = \"late\"\n token = \"pot_gone\"\n}\n"+
			"resource \"parley_workspace\" \"late\" {\n provider = parley.late\n slug = \"late\"\n home_region = \"eu\"\n protected = false\n}")
		m.refused(t, "configure the provider with a valid token and apply again", "apply", "-auto-approve")
	})
	t.Run("concurrent applies", func(t *testing.T) {
		const race = "resource \"parley_workspace\" \"race\" {\n slug = \"race\"\n home_region = \"eu\"\n protected = false\n}"
		ended := make(chan string, 2)
		for range 2 {
			one := c.newModule(t)
			one.examples(t, "provider")
			one.write(t, "race", race)
			go func() {
				out, err := one.run(t, "apply", "-auto-approve", "-no-color")
				ended <- fmt.Sprint(err, out)
			}()
		}
		first, second := <-ended, <-ended
		if strings.HasPrefix(first, "<nil>") == strings.HasPrefix(second, "<nil>") || !strings.Contains(first+second, "terraform import parley_workspace.NAME") {
			t.Errorf("want one apply to create the workspace and the other to report that it exists:\n%s\n%s", first, second)
		}
	})
	t.Run("a cell that starts late", func(t *testing.T) { // the cell is created once and never replaced
		m.write(t, "more", "resource \"parley_cell\" \"two\" {\n id = \"eu-2\"\n region = \"eu\"\n wait_for_report = true\n timeouts = { create = \"5s\", update = \"3m\" }\n}")
		if out, err := m.run(t, "apply", "-auto-approve", "-no-color"); err != nil || !strings.Contains(out, "Cell eu-2 has not reported its load yet") {
			t.Fatalf("%v\n%s", err, out)
		}
		c.startCell(t, "eu", "eu-2")
		if out := m.apply(t); strings.Contains(out, "destroyed.") && !strings.Contains(out, "0 destroyed") {
			t.Errorf("cell was replaced:\n%s", out)
		}
	})
	t.Run("a cell that is drained and reused", func(t *testing.T) {
		const drained = "desired_state = \"drained\"\n  drain = { at_once = 12 }"
		m.edit(t, "places", "wait_for_report = true", "wait_for_report = true\n  "+drained)
		if out := m.apply(t); !strings.Contains(out, " workspaces from cell eu-1") {
			t.Errorf("plan does not mention the drain:\n%s", out)
		}
		var cells struct {
			Cells []struct{ ID, State, Workspaces string }
		}
		if c.parley(t, &cells, "cell", "list"); cells.Cells[0].State != "cordoned" || cells.Cells[0].Workspaces != "0" {
			t.Errorf("cell was not drained: %+v", cells)
		}
		m.edit(t, "places", drained, "")
		m.apply(t)
		if c.parley(t, &cells, "cell", "list"); cells.Cells[0].State != "active" || cells.Cells[0].Workspaces == "0" {
			t.Errorf("the workspaces have not returned: %+v", cells)
		}
	})
	t.Run("an operator's drain is no drift", func(t *testing.T) {
		var cell struct{ Drain string }
		c.parley(t, new(any), "cell", "drain", "eu-1", "--concurrency", "12")
		if out := m.apply(t); !strings.Contains(out, "An operator has drained cell eu-1") || !strings.Contains(out, "0 changed") {
			t.Errorf("the apply does not warn of the drain, or changes something:\n%s", out)
		}
		if c.parley(t, &cell, "cell", "show", "eu-1"); cell.Drain != "cell eu-1" {
			t.Errorf("after the apply, the cell's drain is %q", cell.Drain)
		}
		c.parley(t, new(any), "cell", "undrain", "eu-1")
	})
	t.Run("a workspace whose cell hangs", func(t *testing.T) {
		m.write(t, "slow", "resource \"parley_workspace\" \"slow\" {\n slug = \"slow\"\n home_region = \"eu\"\n protected = false\n timeouts = { create = \"5s\", update = \"3m\" }\n}")
		for _, cell := range []string{"eu-1", "eu-2"} {
			testutil.Must(t, c.Node(cell).Pause())
		}
		out, err := m.run(t, "apply", "-auto-approve", "-no-color")
		for _, cell := range []string{"eu-1", "eu-2"} {
			testutil.Must(t, c.Node(cell).Continue())
		}
		if err != nil || !strings.Contains(out, "Workspace slow is not active yet") {
			t.Fatalf("%v\n%s", err, out)
		}
		if out := m.apply(t); !strings.Contains(out, "0 added") || !strings.Contains(out, "0 destroyed") {
			t.Errorf("workspace was replaced:\n%s", out)
		}
	})
	t.Run("a control plane outage during an apply", func(t *testing.T) {
		m.edit(t, "teams", "count       = 12", "count = 40")
		done := make(chan string, 1)
		go func() {
			out, err := m.run(t, "apply", "-auto-approve", "-no-color", "-parallelism=2")
			done <- fmt.Sprint(err, out)
		}()
		workload.Until(t, "some new workspaces exist", func() bool { return c.teams(t) > 15 })
		p := c.Node("control-1")
		testutil.Must(t, p.Kill())
		time.AfterFunc(time.Second, func() { _ = p.Start(t.Context()) }) // a failed restart fails the apply below
		if out := <-done; !strings.HasPrefix(out, "<nil>") {
			t.Fatal(out)
		}
		m.settled(t)
		if n := c.teams(t); n != 40 {
			t.Errorf("there are %d workspaces, not 40", n)
		}
	})
}

// back restores the module to its state before a fault.
func (m *module) back(t *testing.T) {
	t.Helper()
	m.write(t, "more", "")
	m.apply(t)
}

// teams returns the number of team-N workspaces.
func (c *cluster) teams(t *testing.T) (n int) {
	t.Helper()
	var list struct{ Workspaces []struct{ Slug string } }
	c.parley(t, &list, "workspace", "list")
	for _, w := range list.Workspaces {
		if strings.HasPrefix(w.Slug, "team-") {
			n++
		}
	}
	return n
}
