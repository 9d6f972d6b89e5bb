//go:build e2e

package operations_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/test/workload"
)

const (
	region         = "eu"
	bootstrapToken = "pot_operations"
)

// shape is the initial size of a cluster. Zero means one.
type shape struct{ controls, etcds, cells, edges int }

// cluster is an installation with one region, set up as docs/operations/install.md describes. Each
// node has its own loopback address and uses the ports of the manual.
type cluster struct {
	t      *testing.T
	dir    string
	subnet string // the first three bytes of every node's address
	hosts  int    // addresses in use
	nodes  []*node
	token  string // the operator token that commands use
}

// startCluster starts control-N, etcd-eu-N, eu-N (cells) and eu-edge-N, and registers the region
// and the cells.
func startCluster(t *testing.T, s shape) *cluster {
	t.Helper()
	c := newCluster(t)
	c.addNodes(s)
	c.startNodes()
	return c
}

// newCluster returns a cluster without nodes.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), subnet: fmt.Sprintf("127.%d.%d", 16+rand.IntN(224), rand.IntN(256)), token: bootstrapToken}
	c.must(os.WriteFile(c.path("operator-token"), []byte(bootstrapToken+"\n"), 0o600))
	t.Cleanup(func() {
		for _, n := range c.nodes {
			n.kill()
			if t.Failed() {
				log := n.log()
				t.Logf("end of the log of %s:\n%s", n.name, log[max(0, len(log)-3000):])
			}
		}
	})
	return c
}

// addNodes configures the initial nodes. A test can change their configs before startNodes.
func (c *cluster) addNodes(s shape) {
	c.t.Helper()
	for i := range max(s.etcds, 1) {
		c.addEtcd(fmt.Sprintf("etcd-%s-%d", region, i+1))
	}
	for _, n := range c.role("etcd") {
		n.config["initial-cluster"] = etcdCluster(c.role("etcd")...)
	}
	for i := range max(s.controls, 1) {
		c.addControl(fmt.Sprintf("control-%d", i+1))
	}
	for _, n := range c.role("control") {
		n.config["peers"] = peers(c.role("control")...)
	}
	for i := range max(s.cells, 1) {
		c.addCell(fmt.Sprintf("%s-%d", region, i+1))
	}
	for i := range max(s.edges, 1) {
		c.addEdge(fmt.Sprintf("%s-edge-%d", region, i+1))
	}
}

// startNodes starts the nodes in dependency order and waits until the cells have reported.
func (c *cluster) startNodes() {
	c.t.Helper()
	start(slices.Concat(c.role("etcd"), c.role("control"))...)
	c.eventually("region", "create", region, "--etcd", strings.Join(c.etcdEndpoints(), ","))
	for _, n := range c.role("cell") {
		c.parley("cell", "create", n.name, "--region", region)
	}
	start(slices.Concat(c.role("cell"), c.role("edge"))...)
	for _, n := range c.role("cell") {
		c.awaitReport(n.name)
	}
}

// awaitReport waits until the control plane has a load report from a cell.
func (c *cluster) awaitReport(cell string) {
	c.t.Helper()
	c.until(cell+" has reported", func() bool { return strings.Contains(c.run("cell", "show", cell, "-o", "json").stdout, `"load"`) })
}

// node returns the most recently added node with the given name.
func (c *cluster) node(name string) *node {
	c.t.Helper()
	for _, n := range slices.Backward(c.nodes) {
		if n.name == name {
			return n
		}
	}
	c.t.Fatalf("no node is named %s", name)
	return nil
}

// role returns the nodes that run control, etcd, cell or edge.
func (c *cluster) role(role string) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return n.role != role })
}

// remove kills a node and leaves it out of later commands and configs.
func (c *cluster) remove(n *node) {
	n.kill()
	c.nodes = slices.DeleteFunc(c.nodes, func(other *node) bool { return other == n })
}

func (c *cluster) urls(role string) (out []string) {
	for _, n := range c.role(role) {
		out = append(out, n.url())
	}
	return out
}

func (c *cluster) etcdEndpoints() (out []string) {
	for _, n := range c.role("etcd") {
		out = append(out, n.addr(etcdClientPort))
	}
	return out
}

func (c *cluster) path(elem ...string) string {
	return filepath.Join(append([]string{c.dir}, elem...)...)
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) until(what string, holds func() bool) {
	c.t.Helper()
	workload.Until(c.t, what, holds)
}

// binary returns the path of parley or etcd: $PARLEY_BIN, $ETCD_BIN, or the one in bin.
func (c *cluster) binary(name string) string {
	c.t.Helper()
	path, err := filepath.Abs(cmp.Or(os.Getenv(strings.ToUpper(name)+"_BIN"), filepath.Join("..", "..", "bin", name)))
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		c.t.Fatalf("%v: run make test-operations", err)
	}
	return path
}

// result is the outcome of a command.
type result struct {
	stdout, stderr string
	code           int
}

// output returns everything that the command printed.
func (r result) output() string { return r.stdout + r.stderr }

// run runs a parley command in the cluster's directory, with any exit code.
func (c *cluster) run(args ...string) result {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), workload.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.binary("parley"), args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PARLEY_") }),
		"PARLEY_CONTROL="+strings.Join(c.urls("control"), ","), "PARLEY_EDGE="+strings.Join(c.urls("edge"), ","),
		"PARLEY_TOKEN="+c.token, "PARLEY_CA="+c.path("ca", "ca.pem"))
	var stdout, stderr bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, &stdout, &stderr
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || ctx.Err() != nil {
		c.t.Fatalf("parley %s: %v\n%s", strings.Join(args, " "), errors.Join(err, ctx.Err()), stderr.String())
	}
	return result{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// parley runs a command that must succeed, and logs its output.
func (c *cluster) parley(args ...string) result {
	c.t.Helper()
	r := c.run(args...)
	if r.code != 0 {
		c.t.Fatalf("parley %s: exit code %d\n%s", strings.Join(args, " "), r.code, r.output())
	}
	c.t.Logf("$ parley %s\n%s", strings.Join(args, " "), r.output())
	return r
}

// fails runs a command that must fail with output that contains want.
func (c *cluster) fails(want string, args ...string) result {
	c.t.Helper()
	r := c.run(args...)
	if r.code == 0 || !strings.Contains(r.output(), want) {
		c.t.Fatalf("parley %s: exit code %d, want a failure that mentions %q\n%s", strings.Join(args, " "), r.code, want, r.output())
	}
	c.t.Logf("$ parley %s\n%s", strings.Join(args, " "), r.output())
	return r
}

// eventually repeats a command until it succeeds.
func (c *cluster) eventually(args ...string) result {
	c.t.Helper()
	deadline, pause := time.Now().Add(workload.Timeout), time.NewTicker(250*time.Millisecond)
	defer pause.Stop()
	for {
		r := c.run(args...)
		if r.code == 0 {
			return r
		}
		if (<-pause.C).After(deadline) {
			c.t.Fatalf("parley %s: still exits with code %d\n%s", strings.Join(args, " "), r.code, r.output())
		}
	}
}

// decode runs a command with -o json that must succeed, and decodes its output into out.
func (c *cluster) decode(out any, args ...string) {
	c.t.Helper()
	r := c.run(append(slices.Clip(args), "-o", "json")...)
	if err := json.Unmarshal([]byte(r.stdout), out); err != nil || r.code != 0 {
		c.t.Fatalf("parley %s: exit code %d, %v\n%s", strings.Join(args, " "), r.code, err, r.output())
	}
}

// createWorkspace creates a workspace in the given cell, from where it can be moved.
func (c *cluster) createWorkspace(slug, cell string) {
	c.t.Helper()
	c.parley("workspace", "create", "--slug", slug, "--region", region, "--pin", cell)
	c.parley("workspace", "update", slug, "--pin", "")
}

// startUsers adds users to a workspace and keeps them posting. Call Verify at the end of the test.
func (c *cluster) startUsers(workspace string) *workload.Users {
	c.t.Helper()
	seeded := c.eventually(append(workload.SeedArgs(workspace), "-o", "json")...)
	return workload.Start(c.t, []byte(seeded.stdout), c.urls("edge")...)
}
