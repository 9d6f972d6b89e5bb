//go:build e2e && engines

package terraform_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/internal/cellengines"
	"parley/test/internal/cloudinit"
)

const (
	regionRoundTrip = 80 * time.Millisecond
	growthStepMax   = 12 * time.Minute // of one Terraform command
	instancesDir    = "instances"
	growthLogs      = "../../bin/test-growth"
)

// instanceOverride makes a group of the example's instances act like a cloud's. Creating one writes its user data to a
// file, and destroying it deletes that file and waits until the test has stopped the machine.
const instanceOverride = `
resource "terraform_data" "%[1]s" {
  provisioner "local-exec" {
    command     = "printf %%s \"$DATA\" > $NAME.new && mv $NAME.new $NAME.yaml"
    environment = { NAME = "%[2]s/%[1]s-${count.index}-${self.id}", DATA = self.triggers_replace }
  }

  provisioner "local-exec" {
    when        = destroy
    command     = "rm $NAME.yaml && timeout 300 sh -c 'while [ -e $NAME.running ]; do sleep 0.2; done'"
    environment = { NAME = "%[2]s/%[1]s-${count.index}-${self.id}" }
  }
}
`

func instanceOverrides() string {
	var text strings.Builder
	for _, group := range []string{"eu_cell", "eu_edge", "us_edge"} {
		fmt.Fprintf(&text, instanceOverride, group, instancesDir)
	}
	return text.String()
}

// growth is a cluster in network namespaces, and the example two-regions that adds machines to it.
type growth struct {
	clustertest.Commands // on the first of controls

	t        *testing.T
	began    time.Time
	network  *testcluster.Network
	cluster  *testcluster.Cluster
	desktop  *testcluster.Machine              // in eu; runs Terraform and the users
	spare    map[string][]*testcluster.Machine // unused hosts, by region or group of instances
	controls []*testcluster.Node

	engines  cellengines.Set
	cell     string
	versions []json.Number // of the cell's stores

	dir       string                       // of the Terraform configuration
	instances map[string]*testcluster.Node // by GROUP-INDEX-ID
}

func newGrowth(t *testing.T) *growth {
	t.Helper()
	g := &growth{t: t, began: time.Now(), spare: map[string][]*testcluster.Machine{}, instances: map[string]*testcluster.Node{}}
	g.cell = "eu-" + strings.ToLower(rand.Text()[:6]) // its keyspace and prefixes follow, so that a rerun needs no wiped engines
	g.engines = cellengines.Read(t)
	g.buildNetwork()
	g.cluster = clustertest.New(t, testcluster.Config{})
	g.Commands = clustertest.NewCommands(t, func() testcluster.CLI { return g.controls[0].LocalCLI() })
	t.Cleanup(g.keepLogs)
	return g
}

// buildNetwork creates all hosts. Only those of the cell can reach the engines.
func (g *growth) buildNetwork() {
	g.t.Helper()
	ctx := g.t.Context()
	network, err := testcluster.NewNetwork(ctx)
	testutil.Must(g.t, err)
	testutil.CloseAtEnd(g.t, network)
	g.network = network
	regions := map[string][]*testcluster.Machine{}
	for _, group := range []string{"eu", "eu", "us", "us", "eu_cell", "eu_cell", "eu_cell", "eu_edge", "us_edge"} {
		host, err := network.AddMachine(ctx, 1500)
		testutil.Must(g.t, err)
		g.spare[group] = append(g.spare[group], host)
		regions[group[:2]] = append(regions[group[:2]], host)
	}
	g.desktop = g.take("eu")
	for _, eu := range regions["eu"] {
		for _, us := range regions["us"] {
			testutil.Must(g.t, network.AddLatency(ctx, eu, us, regionRoundTrip))
		}
	}
	for _, host := range g.spare["eu_cell"] {
		g.engines.Forward(g.t, network, host)
	}
}

func (g *growth) take(group string) *testcluster.Machine {
	g.t.Helper()
	if len(g.spare[group]) == 0 {
		g.t.Fatalf("no host is left for another machine in %s", group)
	}
	host := g.spare[group][0]
	g.spare[group] = g.spare[group][1:]
	return host
}

// operate sets the machines that Terraform knows. Commands run on the first of them.
func (g *growth) operate(controls ...*testcluster.Node) { g.controls = controls }

func (g *growth) step(name string) {
	g.t.Helper()
	g.t.Logf("=== %s (+%v): %s", time.Now().UTC().Format(time.TimeOnly), time.Since(g.began).Round(time.Second), name)
}

func (g *growth) writeFile(name, text string) {
	g.t.Helper()
	testutil.Must(g.t, os.WriteFile(filepath.Join(g.dir, name), []byte(text), 0o600))
}

// keepLogs saves the complete output of every machine after a failure, with the cluster's view of itself.
func (g *growth) keepLogs() {
	if !g.t.Failed() {
		return
	}
	dir, err := filepath.Abs(filepath.Join(growthLogs, g.cell))
	testutil.Must(g.t, cmp.Or(err, os.MkdirAll(dir, 0o700)))
	g.t.Logf("the machines' logs are in %s", dir)
	for _, n := range g.cluster.Nodes() {
		testutil.Must(g.t, os.WriteFile(filepath.Join(dir, n.Name+"-"+n.Machine.IP+".log"), []byte(n.Output()), 0o600))
	}
	if len(g.controls) == 0 {
		return
	}
	cli := g.controls[0].LocalCLI().WithTimeout(30 * time.Second)
	for _, command := range []string{"status", "node list", "cell list", "workspace show acme", "backup status"} {
		r, _ := cli.Run(context.Background(), strings.Fields(command)...) // the test's context has ended; the output has any error
		g.t.Logf("$ parley %s\n%s", command, r.Output())
	}
}

// expect runs Terraform on the desktop, and starts and stops the machines of its instances meanwhile. It checks the exit
// code and the output.
func (g *growth) expect(code int, words string, args ...string) {
	g.t.Helper()
	var urls []string
	for _, n := range g.controls {
		urls = append(urls, "https://"+n.Machine.IP+":8413")
	}
	terraform := testcluster.CLI{Binary: "terraform", Machine: g.desktop, Dir: g.dir, Timeout: growthStepMax}
	terraform.Env = append(exampleEnvironment(g.t), "TF_VAR_cell="+g.cell, "TF_VAR_edges=1",
		"PARLEY_CONTROL="+strings.Join(urls, ","), "PARLEY_CA=ca.pem", "PARLEY_TOKEN=@terraform.token")
	g.t.Logf("$ terraform %s", strings.Join(args, " "))
	done := make(chan testcluster.Result, 1)
	go func() {
		r, _ := terraform.Run(g.t.Context(), append(slices.Clip(args), "-no-color")...) // the result has the exit code
		done <- r
	}()
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			g.syncInstances()
		case r := <-done:
			g.t.Logf("exit code %d:\n%s", r.Code, r.Output())
			if r.Code != code || !strings.Contains(unwrapOutput(r.Output()), words) || strings.Contains(r.Output(), g.engines.Password) {
				g.t.Fatalf("terraform %s: exit code %d, want %d and output with %q but no password", args[0], r.Code, code, words)
			}
			g.syncInstances()
			return
		}
	}
}

// syncInstances stops the machines whose user data Terraform has deleted, and starts one for each new file.
func (g *growth) syncInstances() {
	g.t.Helper()
	files, err := filepath.Glob(filepath.Join(g.dir, instancesDir, "*.yaml"))
	testutil.Must(g.t, err)
	for _, name := range slices.Sorted(maps.Keys(g.instances)) {
		if !slices.Contains(files, filepath.Join(g.dir, instancesDir, name+".yaml")) {
			g.shutDown(name)
		}
	}
	for _, file := range files {
		if name := strings.TrimSuffix(filepath.Base(file), ".yaml"); g.instances[name] == nil {
			g.boot(name, file)
		}
	}
}

// boot starts a machine with the files that its user data writes. It changes only their paths, and adds an admin
// listener. It does not wait, because a replica waits for a cell that Terraform creates afterwards.
func (g *growth) boot(name, file string) {
	g.t.Helper()
	userData, err := os.ReadFile(file)
	testutil.Must(g.t, err)
	root := filepath.Join(g.cluster.Dir, name)
	cloudinit.Parse(g.t, string(userData)).WriteFiles(g.t, root)
	text, err := os.ReadFile(filepath.Join(root, "etc/parley/serve.yaml"))
	testutil.Must(g.t, err)
	group, _, _ := strings.Cut(name, "-")
	n := g.cluster.AddServe(name[:len(group)+len("-0-1234")], g.take(group), group[:2])
	n.Config = nil
	testutil.Must(g.t, yaml.Unmarshal([]byte(strings.ReplaceAll(string(text), "@/", "@"+root+"/")), &n.Config))
	n.Config["data"] = n.DataDir
	n.Config["admin"] = n.Addr(testcluster.AdminPort)
	g.writeFile(filepath.Join(instancesDir, name+".running"), "")
	g.t.Logf("booting %s on %s", n.Name, n.Machine.IP)
	testutil.Must(g.t, n.Launch())
	g.instances[name] = n
}

func (g *growth) shutDown(name string) {
	g.t.Helper()
	n := g.instances[name]
	g.t.Logf("shutting down %s", n.Name)
	if n.Running() && strings.HasPrefix(name, "eu_cell") && g.Run("cell", "show", g.cell).Code == 0 {
		g.t.Errorf("Terraform destroys the running replica %s before its cell", n.Name)
	}
	if n.Running() {
		if err := n.Stop(); err != nil { // a removed machine may be exiting by itself
			g.t.Logf("%s: %v", n.Name, err)
		}
	}
	delete(g.instances, name)
	testutil.Must(g.t, os.Remove(filepath.Join(g.dir, instancesDir, name+".running")))
}

func (g *growth) awaitInstances(count int) {
	g.t.Helper()
	if len(g.instances) != count {
		g.t.Fatalf("Terraform has created %d instances, want %d", len(g.instances), count)
	}
	for _, n := range g.instances {
		testutil.Retry(g.t, func() error {
			testutil.Must(g.t, n.Alive())
			return n.Ready(g.t.Context())
		})
	}
}
