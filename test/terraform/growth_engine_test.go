//go:build e2e && engines

package terraform_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
	"parley/test/internal/cellengines"
	"parley/test/workload"
)

// TestGrowth grows one machine into two regions with edges and a cell on engines, and shrinks it again, while users post.
// It needs the running engine set cell-1; see make test-growth. Its build tags are in this order so that
// tools/engines/test.sh, which starts other engines, does not select it.
//
// The second and third machine are in us, so that the destroy must move the workspace to another region.
func TestGrowth(t *testing.T) {
	g := newGrowth(t)

	g.step("start one machine with a workspace")
	first := g.startFirst()
	seeded := g.Eventually(append(workload.SeedArgs("acme"), "-o", "json")...)
	// The users take the next edge if theirs is not running, so those of the first machine end up on the new edge in eu.
	var edges []string
	for _, host := range []*testcluster.Machine{first.Machine, g.spare["eu_edge"][0], g.spare["us_edge"][0], g.spare["us"][0]} {
		edges = append(edges, strings.Replace(first.URL(), first.Machine.IP, host.IP, 1))
	}
	users := workload.StartFrom(t, g.desktop, []byte(seeded.Stdout), edges...)

	g.step("join two more machines")
	second := g.join("second", first)
	third := g.join("third", first)
	g.operate(first, second, third)
	g.Eventually("node", "wait")
	users.AwaitPosts()

	g.step("add an edge in each region and a cell with two replicas")
	g.configure()
	g.apply()
	g.awaitInstances(4)
	g.expectVersion(1)
	g.expectNoSecret()
	g.postThroughEdges() // the workspace is still on a joined machine

	g.step("move the workspace to the cell, with a standby in the other region and continuous backups")
	g.Eventually("workspace", "move", "acme", "--to", g.cell, "--dry-run")
	g.Parley("workspace", "move", "acme", "--to", g.cell)
	g.Eventually("workspace", "update", "acme", "--standby", "auto")
	g.awaitProtected(g.cell)
	g.postThroughEdges()
	users.AwaitPosts()

	g.step("refuse a misspelled setting")
	g.writeStores("workspace_post_per_s: 500\n")
	g.expect(1, "workspace_post_per_s", "plan")
	g.expect(1, "workspace_post_per_s", "apply", "-auto-approve")
	g.expectVersion(1)
	users.AwaitPosts()

	g.step("roll out a valid setting")
	g.writeStores("workspace_posts_per_s: 500\n")
	g.apply()
	g.expectVersion(2)
	users.AwaitPosts()

	g.step("plan a change of a credential file")
	g.writeFile(cellengines.PasswordFile, g.engines.Password+"\n")
	g.expect(2, "differ from the configuration", "plan", "-detailed-exitcode")
	g.writeFile(cellengines.PasswordFile, g.engines.Password)

	g.step("kill and replace a replica")
	g.replaceReplica(users)

	g.step("destroy and remove the first machine")
	name, err := first.MachineName()
	testutil.Must(t, err)
	testutil.Must(t, g.network.Partition(t.Context(), first.Machine))
	testutil.Must(t, first.Wipe())
	users.AwaitPosts()
	g.operate(second, third)
	g.Eventually("node", "remove", name)
	g.awaitProtected(g.cell)
	g.postThroughEdges()
	g.expect(0, "No changes", "plan", "-detailed-exitcode")

	g.step("destroy the edges and the cell")
	g.expect(0, "Drains workspace acme from cell "+g.cell, "destroy", "-auto-approve")
	g.awaitProtected(g.joinedCells()...)
	workload.Until(t, "only the two joined machines are members", func() bool { return len(g.members()) == 2 })

	g.step("verify every acknowledged post")
	users.Verify()
}

func (g *growth) startFirst() *testcluster.Node {
	g.t.Helper()
	first := g.cluster.AddServe("first", g.take("eu"), "eu")
	cli := testcluster.CLI{Binary: g.cluster.Binary}
	key, err := cli.Output(g.t.Context(), "backup", "keygen", filepath.Join(g.cluster.Dir, "backup.key"))
	testutil.Must(g.t, err)
	first.Config["url"] = first.URL()
	first.Config["backup"] = map[string]any{
		"to": filepath.Join(g.cluster.Dir, "backups"), "recipients": []string{strings.TrimSpace(string(key))}, "interval": "10s",
	}
	testutil.Must(g.t, first.Start(g.t.Context()))
	g.operate(first)
	g.Eventually("workspace", "create", "--slug", "acme", "--region", "eu")
	g.Eventually("user", "create", "ann", "--workspace", "acme")
	return first
}

func (g *growth) join(name string, via *testcluster.Node) *testcluster.Node {
	g.t.Helper()
	n := g.cluster.AddServe(name, g.take("us"), "us")
	testutil.Must(g.t, n.Join(g.t.Context(), via))
	return n
}

// configure copies the example, and gives it the engines and an operator token that outlives the first machine.
func (g *growth) configure() {
	g.t.Helper()
	g.dir = copyTwoRegions(g.t)
	g.writeFile("instances_override.tf", instanceOverrides())
	g.writeFile(cellengines.PasswordFile, g.engines.Password)
	g.writeStores("")
	testutil.Must(g.t, os.Mkdir(filepath.Join(g.dir, instancesDir), 0o700))
	ca, err := os.ReadFile(filepath.Join(g.controls[0].DataDir, "ca", "ca.pem"))
	testutil.Must(g.t, err)
	g.writeFile("ca.pem", string(ca))
	g.writeFile("terraform.token", g.Eventually("token", "create", "terraform", "--scope", "all").Stdout)
	g.expect(0, "", "get")
}

func (g *growth) writeStores(more string) {
	g.t.Helper()
	g.writeFile("stores.yaml", g.engines.Stores(filepath.Join(g.cluster.Dir, "files"))+more)
}

// apply applies the configuration, after which a plan must be empty.
func (g *growth) apply(args ...string) {
	g.t.Helper()
	g.expect(0, "Apply complete", append([]string{"apply", "-auto-approve"}, args...)...)
	g.expect(0, "No changes", "plan", "-detailed-exitcode")
}

func (g *growth) replaceReplica(users *workload.Users) {
	g.t.Helper()
	for name, n := range g.instances {
		if strings.HasPrefix(name, "eu_cell-0-") {
			testutil.Must(g.t, n.Wipe())
		}
	}
	users.AwaitPosts()
	missing := g.cell + " has 1 of 2 replicas ready"
	workload.Until(g.t, "status reports the missing replica", func() bool {
		r := g.Run("status")
		return r.Code != 0 && strings.Contains(r.Output(), missing)
	})
	g.expect(2, missing, "plan", "-detailed-exitcode")
	g.apply("-replace=terraform_data.eu_cell[0]")
	g.awaitInstances(4)
	g.expectVersion(2)
	g.awaitProtected(g.cell)
	if members := g.members(); len(members) != 7 {
		g.t.Errorf("the new replica has not replaced the lost one; the members are %q", members)
	}
	users.AwaitPosts()
}

// expectVersion checks that both replicas are ready and run the given version of the stores.
func (g *growth) expectVersion(version int) {
	g.t.Helper()
	var cell struct {
		Ready   json.Number `json:"ready_replicas"`
		Wanted  json.Number `json:"stores_version"`
		Applied json.Number `json:"applied_stores_version"`
	}
	g.Decode(&cell, "cell", "show", g.cell)
	if cell.Ready != "2" || cell.Wanted != cell.Applied {
		g.t.Fatalf("the cell is %+v, want two ready replicas and a finished rollout", cell)
	}
	if !slices.Contains(g.versions, cell.Wanted) { // the numbers need not be consecutive
		g.versions = append(g.versions, cell.Wanted)
	}
	if len(g.versions) != version || g.versions[version-1] != cell.Wanted {
		g.t.Fatalf("the cell has run the versions %v of its stores, want %d versions", g.versions, version)
	}
}

func (g *growth) expectNoSecret() {
	g.t.Helper()
	state, err := os.ReadFile(filepath.Join(g.dir, "terraform.tfstate"))
	testutil.Must(g.t, err)
	audit := g.Eventually("audit", "-o", "json").Stdout
	for where, text := range map[string]string{"state": string(state), "audit log": audit} {
		if strings.Contains(text, g.engines.Password) {
			g.t.Errorf("the %s contains the password of Postgres", where)
		}
	}
}

// awaitProtected waits until the workspace is in one of the cells, has a ready standby on a machine in us and a current
// backup, and the cluster is healthy.
func (g *growth) awaitProtected(cells ...string) {
	g.t.Helper()
	standbys := g.joinedCells()
	testutil.Retry(g.t, func() error {
		var w struct {
			Cell    string
			Standby struct{ Cell, Status string }
		}
		var backups struct {
			Workspaces []struct{ Cell, State string }
		}
		cli := g.controls[0].LocalCLI()
		ctx := g.t.Context()
		if err := cmp.Or(cli.JSON(ctx, &w, "workspace", "show", "acme"), cli.JSON(ctx, &backups, "backup", "status")); err != nil {
			return err
		}
		if !slices.Contains(cells, w.Cell) || !slices.Contains(standbys, w.Standby.Cell) || w.Standby.Status != "ready" {
			return fmt.Errorf("the workspace is %+v, want it in one of %q with a ready standby in one of %q", w, cells, standbys)
		}
		if b := backups.Workspaces; len(b) != 1 || b[0].Cell != w.Cell || b[0].State != "ok" {
			return fmt.Errorf("the backups are %+v, want a current one from cell %s", b, w.Cell)
		}
		return nil
	})
	g.Eventually("status")
}

// joinedCells returns the cells of the joined machines in us.
func (g *growth) joinedCells() (cells []string) {
	g.t.Helper()
	for _, n := range g.controls {
		if n.Region == "us" {
			name, err := n.MachineName()
			testutil.Must(g.t, err)
			cells = append(cells, name)
		}
	}
	return cells
}

func (g *growth) members() (names []string) {
	g.t.Helper()
	var list struct{ Nodes []struct{ Name string } }
	testutil.Retry(g.t, func() error { return g.controls[0].LocalCLI().JSON(g.t.Context(), &list, "node", "list") })
	for _, n := range list.Nodes {
		names = append(names, n.Name)
	}
	return names
}

// postThroughEdges posts once through each edge that Terraform has added. The other users could avoid a broken one.
func (g *growth) postThroughEdges() {
	g.t.Helper()
	token := strings.TrimSpace(g.Eventually("workspace", "token", "acme", "--user", "ann").Stdout)
	for name, n := range g.instances {
		if strings.HasPrefix(name, "eu_cell") {
			continue
		}
		ann, err := client.New(client.Config{URL: n.URL(), Token: token, Dial: g.desktop.Dial})
		testutil.Must(g.t, err)
		ctx, cancel := context.WithTimeout(g.t.Context(), time.Minute)
		channel, err := ann.CreateChannel(ctx, chat.CreateChannelRequest{Name: strings.ToLower(rand.Text())})
		if err == nil {
			_, err = ann.Post(ctx, channel.ID, chat.PostRequest{Text: "through " + n.Name})
		}
		cancel()
		ann.Close()
		if err != nil {
			g.t.Fatalf("cannot post through %s: %v", n.Name, err)
		}
	}
}
