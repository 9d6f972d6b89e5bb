//go:build e2e

package terraform_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/internal/cloudinit"
	"parley/test/workload"
)

const machineWorkspaces = `
resource "parley_workspace" "default" {
  slug        = "default"
  name        = "Default"
  home_region = "main"

  allow_quorum_loss = true
}

resource "parley_workspace" "none" {
  slug        = "none"
  home_region = "main"
  standby     = "none"
}

resource "parley_workspace" "later_none" {
  slug        = "later-none"
  home_region = "main"
  # none
}

resource "parley_workspace" "later_auto" {
  slug        = "later-auto"
  home_region = "main"
  # auto
}
`

const spareTokens = `
resource "parley_join_token" "expired" {
  ttl = "1s"
}

resource "parley_join_token" "revoked" {}

output "revoked" {
  value = parley_join_token.revoked.id
}
`

// machines is a `parley serve` cluster, and the cloud-init example that adds machines to it.
type machines struct {
	*module
	clustertest.Commands
	cluster *testcluster.Cluster
	subnet  string
}

func startMachines(t *testing.T) *machines {
	t.Helper()
	subnet, err := testcluster.LoopbackSubnet(t.Context())
	testutil.Must(t, err)
	c := emptyCluster(t)
	first := c.AddServe("first", testcluster.LoopbackMachine(subnet+".1"), "main")
	first.Config["url"] = first.URL()
	testutil.Must(t, first.Start(t.Context()))
	m := &machines{module: c.newModule(t), Commands: clustertest.NewCommands(t, first.LocalCLI), cluster: c.Cluster, subnet: subnet}
	m.env = append(m.env, "PARLEY_CONTROL=https://"+subnet+".1:8413", "PARLEY_CA="+filepath.Join(first.DataDir, "ca", "ca.pem"),
		"PARLEY_TOKEN=@"+filepath.Join(first.DataDir, "operator-token"), "TF_VAR_package_sha256="+strings.Repeat("0", 64))
	example := &module{dir: "../../terraform/examples/cloud-init"}
	for _, file := range []string{"main.tf", "membership.tf", "cloud-init.yaml.tftpl"} { // the template is a symbolic link
		m.save(t, file, example.load(t, file))
	}
	m.write(t, "override", `variable "package_url" { default = "https://example.com/parley.deb?a=1&b='2'" }
variable "machines" { default = {
  second = { advertise = "`+subnet+`.2" }
  third  = { advertise = "`+subnet+`.3", witness = true, region = "no" }
} }`) // unquoted, YAML would read this region as a boolean
	return m
}

func (m *machines) userData(t *testing.T) (out map[string]string) {
	t.Helper()
	cmd := exec.Command("terraform", "output", "-json", "user_data")
	cmd.Dir, cmd.Env = m.dir, m.env
	text, err := cmd.Output()
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(text, &out))
	return out
}

// join starts a machine with the files that its user data writes. Only paths and listen addresses differ.
// test/packaged runs the commands too.
func (m *machines) join(t *testing.T, userData, host string) *testcluster.Node {
	t.Helper()
	n, root := m.cluster.AddServe("machine"+host, testcluster.LoopbackMachine(m.subnet+host), ""), t.TempDir()
	cloudinit.Parse(t, userData).WriteFiles(t, root)
	text, err := os.ReadFile(filepath.Join(root, "etc/parley/serve.yaml"))
	testutil.Must(t, err)
	local := n.Config
	n.Config = nil
	testutil.Must(t, yaml.Unmarshal([]byte(strings.ReplaceAll(string(text), "@/", "@"+root+"/")), &n.Config))
	n.Config["data"], n.Config["listen"], n.Config["admin"], n.Config["metrics_listen"] = local["data"], local["listen"], local["admin"], ""
	testutil.Must(t, n.Start(t.Context()))
	return n
}

func (m *machines) expectStandbys(t *testing.T, want map[string]string) {
	t.Helper()
	for slug, policy := range want {
		var w struct {
			Policy  string `json:"standby_policy"`
			Default bool   `json:"standby_default"`
		}
		if m.Decode(&w, "workspace", "show", slug); w.Default {
			w.Policy += " by default"
		}
		if w.Policy != policy {
			t.Errorf("the standby of %s is %s, want %s", slug, w.Policy, policy)
		}
	}
}

func expectInOutput(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

func checkCloudConfigSchema(t *testing.T, userData string) {
	t.Helper()
	if _, err := exec.LookPath("cloud-init"); err != nil {
		t.Skip("cloud-init is not installed")
	}
	file := filepath.Join(t.TempDir(), "user-data")
	testutil.Must(t, os.WriteFile(file, []byte(userData), 0o600))
	if out, err := exec.Command("cloud-init", "schema", "--config-file", file).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestMachines grows a cluster with the cloud-init example. Neither the state of the join tokens nor the
// default standbys may cause a change in the plan.
func TestMachines(t *testing.T) { //nolint:tparallel // the subtest is one of the steps
	t.Parallel()
	m := startMachines(t)
	m.drop(t, "membership") // it would wait for the joins
	m.write(t, "workspaces", machineWorkspaces)
	m.write(t, "tokens", strings.Replace(spareTokens, "1s", "721h", 1))
	m.refused(t, "must be a duration from 1s to 720h", "validate")
	m.write(t, "tokens", spareTokens)
	m.examples(t, "resources/parley_join_token")
	if out := m.apply(t); strings.Contains(out, "write_files") {
		t.Errorf("the apply shows the user data, which has the token:\n%s", out)
	}
	m.edit(t, "workspaces", "# none", `standby = "none"`) // equal to the default of one machine
	expectInOutput(t, m.apply(t), "0 added, 1 changed, 0 destroyed")

	before := m.userData(t)
	t.Run("schema", func(t *testing.T) { checkCloudConfigSchema(t, before["third"]) })
	m.join(t, before["second"], ".2")
	m.join(t, before["third"], ".3")
	id, err := m.run(t, "output", "-raw", "revoked")
	testutil.Must(t, err)
	m.Parley("node", "revoke-token", id) // the cluster deletes an old token in the same way
	m.Parley("node", "wait")
	m.settled(t)
	m.expectStandbys(t, map[string]string{"default": "auto by default", "later-auto": "auto by default", "none": "none", "later-none": "none"})

	// None of these changes replaces a token or a machine, or removes the default standby.
	m.Parley("workspace", "failover", "default")
	m.edit(t, "workspaces", `"Default"`, `"Renamed"`)
	m.edit(t, "workspaces", "# auto", `standby = "auto"`)
	m.edit(t, "tokens", `"1s"`, `"2h"`)
	m.edit(t, "override", "parley.deb", "newer.deb")
	m.write(t, "status", `output "status" {
  value = join(" ", [for t in [parley_join_token.expired, parley_join_token.revoked, parley_join_token.machine["second"], parley_join_token.machine["third"]] : "${t.status}:${t.used_by}"])
}`)
	expectInOutput(t, m.apply(t), "0 added, 3 changed, 0 destroyed", "A join token has expired unused", `"expired: deleted: used:main-2 used:witness-1"`)
	m.expectStandbys(t, map[string]string{"default": "auto by default", "later-auto": "auto"})

	// A new generation replaces one machine with its token. Destroying an unused token revokes it.
	m.Parley("node", "wait")
	m.edit(t, "override", "witness = true", "witness = true, generation = 2")
	m.edit(t, "resources-parley_join_token", "generation = 1", "generation = 2")
	m.drop(t, "tokens", "status")
	m.examples(t, "data-sources/parley_nodes")
	m.write(t, "nodes", `data "parley_nodes" "now" {}
output "nodes" { value = join(" ", [for n in data.parley_nodes.now.nodes : "${n.name}:${n.region}:${n.health}:${n.can_be_lost}"]) }`)
	out, err := m.run(t, "apply", "-auto-approve", "-no-color") // a plan always reads the data source of a check block again
	testutil.Must(t, err)
	// main-1 has the workspaces without a standby.
	expectInOutput(t, out, "3 added, 0 changed, 5 destroyed", `"main-1:main:up:false main-2:main:up:true witness-1:no:up:true"`, "Check block assertion failed")
	after := m.userData(t)
	token := func(userData string) string { return cloudinit.Parse(t, userData).Files[0].Content }
	if after["second"] != before["second"] || token(after["third"]) == token(before["third"]) || !strings.Contains(after["third"], "newer.deb") {
		t.Errorf("only the third machine must get new user data, with a new token and the current package:\n%v", after)
	}
	var list struct {
		Tokens []struct{} `json:"join_tokens"`
	}
	if m.Decode(&list, "node", "list-tokens"); len(list.Tokens) != 4 {
		t.Errorf("the cluster has %d join tokens, want two used and two new ones", len(list.Tokens))
	}
}

func TestMachineResource(t *testing.T) {
	t.Parallel()
	m := startMachines(t)
	m.edit(t, "override", `third  = {`, `third  = { zone = "1",`)
	m.edit(t, "override", `, witness = true, region = "no"`, "")
	m.drop(t, "membership")
	m.apply(t)
	second, third := m.join(t, m.userData(t)["second"], ".2"), m.join(t, m.userData(t)["third"], ".3")
	membership, err := os.ReadFile("../../terraform/examples/cloud-init/membership.tf")
	testutil.Must(t, err)
	m.write(t, "membership", string(membership))
	m.Parley("workspace", "create", "--slug", "acme", "--region", "main", "--pin", "main-2")
	m.Eventually("workspace", "update", "acme", "--pin", "")
	m.write(t, "zones", `data "parley_nodes" "now" {}
output "zones" {
  value = "${parley_machine.machine["third"].zone} ${data.parley_nodes.now.nodes[2].zone} ${join(",", keys(data.parley_nodes.now.zone_can_be_lost))}"
}`)
	expectInOutput(t, m.apply(t), "2 added", "[id=main-2]", "[id=main-3]", `"1 1 main/1"`)
	m.drop(t, "zones")

	m.edit(t, "override", `.2" }`, `.2", generation = 2 }`)
	m.edit(t, "override", `.3" }`, `.3", generation = 2 }`)
	m.refused(t, "would leave 1 of 3 machines", "plan")
	m.edit(t, "override", `.3", generation = 2 }`, `.3" }`)
	m.edit(t, "override", `.2", generation`, `.4", generation`)
	m.edit(t, "membership", `"30m"`, `"1s"`) // no machine boots during this apply
	m.refused(t, "No machine has joined", "apply", "-auto-approve")
	testutil.Eventually(t, "the removed machine has stopped", func() bool { return !second.Running() })
	var w struct {
		Cell    string
		Standby struct{ Cell, Status string }
	}
	if m.Decode(&w, "workspace", "show", "acme"); w.Cell == "main-2" || w.Standby.Cell == "main-2" || w.Standby.Status != "ready" {
		t.Errorf("after the removal, the workspace is %+v", w)
	}
	m.join(t, m.userData(t)["second"], ".4")
	m.edit(t, "membership", `"1s"`, `"30m"`)
	expectInOutput(t, m.apply(t), "[id=main-4]")

	// A machine that is lost needs no drain.
	testutil.Must(t, third.Wipe())
	m.edit(t, "override", "third ", "# third ")
	expectInOutput(t, m.apply(t), "3 destroyed")
	m.Fails("not found", "node", "drain", "main-3")
}

func TestPlansWarnOfTokensThatNoLongerWork(t *testing.T) {
	t.Parallel()
	m := startMachines(t)
	m.drop(t, "main", "membership", "override")
	m.write(t, "tokens", `terraform {
  required_providers {
    parley = { source = "parley.internal/parley/parley" }
  }
}

resource "parley_join_token" "edges" {
  roles    = ["edge"]
  machines = 2
}

resource "parley_operator_token" "monitor" {
  name        = "monitor"
  scopes      = ["read"]
  ends        = "`+time.Now().Add(time.Minute).UTC().Format(time.RFC3339)+`"
  secret_file = "monitor.token"
}`)
	m.apply(t)

	first := m.cluster.Nodes()[0]
	testutil.Must(t, first.Stop())
	first.Config["advertise"] = m.subnet + ".11"
	testutil.Must(t, first.Start(t.Context()))
	m.env = append(m.env, "PARLEY_CONTROL=https://"+m.subnet+".11:8413")
	var plan string
	workload.Until(t, "a plan warns that the operator token has expired", func() bool {
		plan, _ = m.run(t, "plan", "-no-color") // the output has any error
		return strings.Contains(plan, "Operator token monitor has expired") || sleep.For(t.Context(), 5*time.Second) != nil
	})
	expectInOutput(t, plan, "A join token no longer leads to the cluster")
}
