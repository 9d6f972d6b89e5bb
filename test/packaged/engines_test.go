//go:build e2e && engines

package packaged_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/collect"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/test/internal/cellengines"
	"parley/test/workload"
)

const (
	backups, backupKey = "/srv/backups", "/srv/backup.key"
	// previousTree has the previous release's source and provider; see test/terraform/build-previous.sh.
	previousTree = "../../bin/terraform-previous"
)

// largeCluster has three machines with all roles, and the edge and the cell on engines that Terraform has added.
type largeCluster struct {
	*cluster
	desktop      *testcluster.Machine // runs Terraform and the clients
	root         string               // a copy of the folder terraform
	cell         string
	edge         *machine
	replicas     []*machine
	providerFrom string // the directory with terraform.rc
}

// TestUpgradeWithEngines builds the example two-regions with the previous release's packages and provider, and upgrades it
// while users post. No post may fail or be lost, Terraform must destroy nothing, and the earlier backups must restore.
// It needs the engine set cell-1; see make test-package-engines.
func TestUpgradeWithEngines(t *testing.T) {
	c := &largeCluster{cluster: bootCluster(t, "eu", "eu", "eu"), root: t.TempDir(), cell: "eu-" + strings.ToLower(rand.Text()[:6])}
	c.desktop = c.addLink()
	c.startMachines()
	first := c.machines[0]
	first.Parley("workspace", "create", "--slug", "globex", "--region", "eu")
	c.addEdgeAndCell()

	t.Log("acme stays on the machines, and globex moves to the engines")
	seeded := first.Eventually(append(workload.SeedArgs("globex"), "-o", "json")...).Stdout
	remote := workload.StartFrom(t, c.desktop, []byte(seeded), "http://"+c.edge.link.IP, "http://"+first.link.IP)
	c.awaitStandby("globex")
	first.Parley("workspace", "move", "globex", "--to", c.cell)
	workspaces := []*notes{c.takeNotes("acme"), c.takeNotes("globex")}
	for _, n := range workspaces {
		c.awaitStandby(n.workspace)
		n.awaitBackup()
	}
	beforeUpgrade := time.Now()

	for _, m := range slices.Concat(c.machines, c.replicas, []*machine{c.edge}) {
		began := time.Now()
		m.install(currentVersion)
		m.shell("systemctl restart parley-serve")
		m.awaitReady()
		first.Parley("node", "wait", "--timeout", "3m")
		c.users.AwaitPosts()
		remote.AwaitPosts()
		t.Logf("upgraded %s in %s", m.link.IP, time.Since(began).Round(time.Second))
	}
	first.Eventually("status")
	if list := first.Parley("node", "list").Stdout; strings.Contains(list, previousVersion) {
		t.Errorf("a machine still runs %s:\n%s", previousVersion, list)
	}
	if p := c.awaitStandby("globex"); p.Cell != c.cell {
		t.Errorf("globex has left the cell on engines for %s", p.Cell)
	}

	t.Log("Terraform takes over its earlier state")
	c.useRelease("../..", "../../bin")
	if plan := c.terraform("plan"); !strings.Contains(plan, " 0 to destroy") && !strings.Contains(plan, "No changes") {
		t.Fatalf("the plan must destroy nothing:\n%s", plan)
	}
	c.terraform("apply", "-auto-approve")
	first.Parley("scrub", "start") // fails if two copies differ
	c.users.Verify()
	remote.Verify()

	t.Log("the previous release's backups restore")
	for _, n := range workspaces {
		n.post("after the upgrade")
		first.Parley("backup", "restore", "--workspace", n.workspace, "--from", backups, "--key", backupKey, "--replace",
			"--at", beforeUpgrade.Format(time.RFC3339Nano))
		first.Eventually("workspace", "unlock", n.workspace)
		if got := n.read(); !slices.Equal(got, n.backedUp) {
			t.Errorf("the restored %s has the messages %q, want %q", n.workspace, got, n.backedUp)
		}
		n.post("after the restore")
	}
}

// startMachines starts three machines of the previous release with continuous backups.
func (c *largeCluster) startMachines() {
	for _, m := range c.machines {
		m.allowSharedDirectory()
	}
	first := c.machines[0]
	first.install(previousVersion)
	key := strings.TrimSpace(first.Parley("backup", "keygen", backupKey).Stdout)
	first.shell(`install --directory --owner parley "$@"`, backups, "/srv/files")
	c.startFirst(previousVersion, fmt.Sprintf("backup: {to: %s, recipients: [%s], interval: 10s}", backups, key))
	c.joinOthers(previousVersion)
	c.awaitProtected(previousVersion)
}

func (m *machine) allowSharedDirectory() {
	m.shell(`printf '[Service]\nReadWritePaths=/srv\n' | install -D -m 0644 /dev/stdin /etc/systemd/system/parley-serve.service.d/srv.conf`)
}

// startCloudInit does not wait for the script, because a replica waits for a cell that Terraform creates afterwards.
func (m *machine) startCloudInit(userData string) {
	m.shell(`setsid --fork sh -c "$1" >/var/log/cloud-init-output.log 2>&1`, m.writeUserData(userData))
}

// addEdgeAndCell applies the previous release's example, and boots its replicas and the edge in us with their user data.
func (c *largeCluster) addEdgeAndCell() {
	first, engines := c.machines[0], cellengines.Read(c.t)
	c.useRelease(previousTree, previousTree)
	for name, text := range map[string]string{
		"stores.yaml":            engines.Stores("/srv/files"),
		cellengines.PasswordFile: engines.Password,
		"ca.pem":                 first.shell("cat /var/lib/parley/serve/ca/ca.pem"),
		"terraform.token":        first.Parley("token", "create", "terraform", "--scope", "all").Stdout,
		"outputs.tf": `output "cell" { value = nonsensitive(module.eu.cell_user_data) }
			output "edge" { value = nonsensitive(module.us.edge_user_data) }`,
	} {
		testutil.Must(c.t, os.WriteFile(filepath.Join(c.example(), name), []byte(text), 0o600))
	}
	c.terraform("get")
	c.terraform("apply", "-auto-approve", "-target=terraform_data.eu_cell", "-target=terraform_data.us_edge")
	c.edge = c.boot(c.addLink(), "us")
	c.edge.startCloudInit(c.terraform("output", "-raw", "edge"))
	for range 2 {
		m := c.boot(c.addLink(), "eu")
		engines.Forward(c.t, c.network, m.link)
		m.allowSharedDirectory()
		m.startCloudInit(c.terraform("output", "-raw", "cell"))
		c.replicas = append(c.replicas, m)
	}
	c.terraform("apply", "-auto-approve")
	c.edge.awaitReady()
	first.Parley("node", "wait", "--timeout", "3m")
}

func (c *largeCluster) example() string { return filepath.Join(c.root, "examples/two-regions") }

// useRelease replaces the modules and the example's code with those of a source tree, and selects a provider.
func (c *largeCluster) useRelease(tree, providerFrom string) {
	modules := filepath.Join(c.root, "modules")
	testutil.Must(c.t, os.RemoveAll(modules))
	testutil.Must(c.t, os.CopyFS(modules, os.DirFS(filepath.Join(tree, "terraform/modules"))))
	testutil.Must(c.t, os.MkdirAll(c.example(), 0o700))
	for _, name := range []string{"main.tf", "instances.tf"} {
		text, err := os.ReadFile(filepath.Join(tree, "terraform/examples/two-regions", name))
		testutil.Must(c.t, err)
		testutil.Must(c.t, os.WriteFile(filepath.Join(c.example(), name), text, 0o600))
	}
	var err error
	c.providerFrom, err = filepath.Abs(providerFrom)
	testutil.Must(c.t, err)
}

// terraform runs a command that must succeed in the example, and returns its standard output.
func (c *largeCluster) terraform(command string, args ...string) string {
	c.t.Helper()
	urls := collect.Map(c.machines, func(m *machine) string { return "https://" + m.link.IP + ":8413" })
	cli := testcluster.CLI{Binary: "terraform", Machine: c.desktop, Dir: c.example(), Timeout: 12 * time.Minute, Env: []string{
		"TF_CLI_CONFIG_FILE=" + filepath.Join(c.providerFrom, "terraform.rc"), "CHECKPOINT_DISABLE=1", "TF_INPUT=0",
		"TF_VAR_package_url=" + packageURL(previousVersion), "TF_VAR_package_sha256=" + packageChecksum(c.t, previousVersion),
		"TF_VAR_cell=" + c.cell, "TF_VAR_edges=1",
		"PARLEY_CONTROL=" + strings.Join(urls, ","), "PARLEY_CA=ca.pem", "PARLEY_TOKEN=@terraform.token",
	}}
	r, err := cli.Run(c.t.Context(), append([]string{command, "-no-color"}, args...)...)
	if err != nil {
		c.t.Fatalf("terraform %s: %v\n%s", command, err, r.Output())
	}
	if command != "output" { // the user data has tokens
		c.t.Logf("$ terraform %s\n%s", command, r.Output())
	}
	return r.Stdout
}

// notes is a channel in which only the test posts, so that its content at a restore point is known.
type notes struct {
	*largeCluster
	workspace string
	channel   topology.ChannelID
	backedUp  []string
}

func (c *largeCluster) takeNotes(workspace string) *notes {
	n := &notes{largeCluster: c, workspace: workspace}
	c.machines[0].Eventually("user", "create", "ann", "--workspace", workspace)
	channel, err := n.signIn().CreateChannel(c.t.Context(), chat.CreateChannelRequest{Name: "notes"})
	testutil.Must(c.t, err)
	n.channel = channel.ID
	for i := range 5 {
		n.backedUp = append(n.backedUp, fmt.Sprintf("note %d in %s", i, workspace))
		n.post(n.backedUp[i])
	}
	return n
}

// signIn returns a client with a new token, because a restore ends the earlier ones.
func (n *notes) signIn() *client.Client {
	token := strings.TrimSpace(n.machines[0].Eventually("workspace", "token", n.workspace, "--user", "ann").Stdout)
	ann, err := client.New(client.Config{URL: "http://" + n.edge.link.IP, PlainHTTP: true, Token: token, Dial: n.desktop.Dial})
	testutil.Must(n.t, err)
	n.t.Cleanup(ann.Close)
	return ann
}

func (n *notes) post(text string) {
	_, err := n.signIn().Post(n.t.Context(), n.channel, chat.PostRequest{Text: text})
	testutil.Must(n.t, err)
}

func (n *notes) read() []string {
	page, err := n.signIn().After(n.t.Context(), n.channel, "0", chat.PageMax)
	testutil.Must(n.t, err)
	return collect.Map(page.Messages, func(m chat.Message) string { return m.Text })
}

// awaitBackup waits for a restore point that is later than the call.
func (n *notes) awaitBackup() {
	since := time.Now()
	workload.Until(n.t, n.workspace+" has a new restore point", func() bool {
		type chain struct{ Newest time.Time }
		var list struct{ Workspaces []struct{ Chains []chain } }
		err := n.machines[0].program("parley").JSON(n.t.Context(), &list,
			"backup", "list", "--from", backups, "--key", backupKey, "--workspace", n.workspace)
		return err == nil && slices.ContainsFunc(list.Workspaces[0].Chains, func(c chain) bool { return c.Newest.After(since) })
	})
}
