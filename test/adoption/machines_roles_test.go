//go:build e2e

package adoption_test

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

// joinWith adds a machine whose token has the given flags, and fixes its region.
func (f *fleet) joinWith(via fleetMachine, flags ...string) fleetMachine {
	f.t.Helper()
	return f.joinGroup(via.token(flags...))
}

func (f *fleet) joinGroup(token string) fleetMachine {
	f.t.Helper()
	m := f.add("")
	m.Config["join"] = token
	m.start()
	return m
}

// filesWith returns the files in the machine's data directory that contain any of the texts.
func (m fleetMachine) filesWith(texts ...string) (found []string) {
	m.t.Helper()
	testutil.Must(m.t, fs.WalkDir(os.DirFS(m.DataDir), ".", func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(filepath.Join(m.DataDir, path)) // a directory, or a file that was just replaced
		if slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(string(content), text) }) {
			found = append(found, path)
		}
		return nil
	}))
	return found
}

func TestMachines_AgentsHoldNoKeysAndDependOnNoMachine(t *testing.T) {
	t.Parallel()
	f, password := newFleet(t), filepath.Join(t.TempDir(), "smtp")
	testutil.Must(t, os.WriteFile(password, []byte("swordfish"), 0o600))
	a := f.add("main")
	maps.Copy(a.Config, map[string]any{"url": a.URL(), "smtp": a.Machine.IP + ":2525", "smtp_user": "parley", "smtp_password_file": password})
	a.start()
	_, ann := a.installation().createWorkspace("acme", "ann")
	annID := valueOf(ann[0].Me(t.Context())).ID
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	b, c := f.join(a, "main"), f.joinWith(a, "--roles", "control")

	edges := a.token("--roles", "edge", "--region", "us", "--machines", "1")
	edge, cell := f.add(""), f.joinWith(a, "--roles", "cell", "--region", "us")
	edge.Config["join"] = edges
	edge.refused(2, "the token fixes this setting to edge", "--roles", "control,edge")
	edge.start()
	late := f.add("")
	late.refused(2, "other users can read it in the process list", "--join", edges)
	late.Config["join"] = edges
	late.refused(4, "admits 1 machine(s) at a time")
	secrets := []string{string(valueOf(os.ReadFile(filepath.Join(a.DataDir, "ca", "ca-key.pem")))), "pot_"}
	if found := append(edge.filesWith(append(secrets, "swordfish")...), cell.filesWith(secrets...)...); len(found) > 0 {
		t.Errorf("these files have secrets that their machine does not need: %v", found)
	}
	if len(cell.filesWith("swordfish")) == 0 {
		t.Error("the cell lacks the mail server's password")
	}
	edge.Fails("lacks the control role", "status")

	users := workload.Start(t, []byte(seeded), edge.URL())
	a.Eventually("workspace", "move", "acme", "--to", "us-1")
	a.Eventually("workspace", "update", "acme", "--standby", "main-2")
	a.awaitStandby("acme", "main-2")
	b.Parley("node", "wait")
	users.Failover(func() {
		testutil.Must(t, a.Wipe())
		b.Eventually("node", "remove", "main-1")
		b.Eventually("workspace", "update", "acme", "--standby", "none")
		b.Parley("node", "wait")
	})
	b.Parley("node", "rotate-ca")
	users.Verify()

	// Both agents restart and serve while no control node runs.
	throughEdge := b.installation()
	throughEdge.url = edge.URL()
	client := throughEdge.client("acme", string(annID))
	for _, m := range []fleetMachine{b, c, edge, cell} {
		testutil.Must(t, m.Kill())
	}
	cell.start()
	edge.start()
	workload.Until(t, "a user can create a channel", func() bool {
		_, err := client.CreateChannel(t.Context(), chat.CreateChannelRequest{Name: "outage"})
		return err == nil
	})

	testutil.Must(t, c.Launch()) // either may be the only voter
	b.start()
	testutil.Must(t, edge.Wipe())
	late.Config["join"] = b.token("--roles", "edge")
	late.start()
	b.Fails("machine edge-us-1 at "+edge.Machine.IP, "status")
	b.Parley("node", "remove", "edge-us-1")
	b.Parley("node", "wait")
}

func TestMachines_AScalingGroupReplacesALostEdgeAndRenewsCertificates(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme")
	token := a.token("--roles", "edge", "--machines", "1")
	lost := f.joinGroup(token)
	clone := f.add("")
	lost.copyDataTo(clone)
	clone.refused(2, "is a copy of the data directory of machine edge-main-1")
	testutil.Must(t, lost.Kill())

	next := f.add("")
	maps.Copy(next.Config, map[string]any{"join": token, "internal_cert_lifetime": "20s"})
	next.start()
	certificate := filepath.Join(next.DataDir, "certs", "edge-main-2", "cert.pem")
	first := valueOf(os.ReadFile(certificate))
	if got := a.nodes(); len(got) != 2 || got[0].Name != "edge-main-2" {
		t.Errorf("the machines are %+v", got)
	}
	lost.refused(4, "admits 1 machine(s) at a time")
	workload.Until(t, "the certificate is renewed", func() bool { return !slices.Equal(first, valueOf(os.ReadFile(certificate))) })
	a.Parley("node", "wait")
}

// The released commands are configured with the etcd of the first machine, which is then lost.
func TestMachines_SeparateRolesUseEveryMachine(t *testing.T) {
	t.Parallel()
	f, dir := newFleet(t), t.TempDir()
	a := f.first()
	a.installation().createWorkspace("acme")
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	b, c := f.join(a, "main"), f.join(a, "main")
	host, parley := f.subnet+".100", clustertest.Binary(t, "parley")
	configure := func(role, settings string, flags ...string) string {
		certs, file := filepath.Join(dir, role+"-certs"), filepath.Join(dir, role+".yaml")
		a.Parley(slices.Concat([]string{"pki", "issue", "--ca", filepath.Join(a.DataDir, "ca"), "--region", "main", "--out", certs}, flags)...)
		text := fmt.Sprintf(`{region: main, dir: %s, cert_dir: %s, etcd: ["%s:8410"], %s}`, filepath.Join(dir, role), certs, a.Machine.IP, settings)
		testutil.Must(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	a.Parley("cell", "create", "extra", "--region", "main", "--replicas", "1")
	a.Fails("cell extra has 0 of 1 replicas ready", "status")
	cell := configure("cell", fmt.Sprintf(`id: extra, servers: [cs], gateways: [{id: gw, link_addr: "%s:8500", api_addr: "%[1]s:8501"}]`, host),
		"--role", "gateway", "--name", "extra", "--cell", "extra")
	edge := configure("edge", fmt.Sprintf(`id: extra-edge, plain_http: true, listen: "%s:8502", url: "http://%[1]s:8502"`, host),
		"--role", "edge", "--name", "extra-edge")
	valueOf(testcluster.CLI{Binary: parley}.Run(t.Context(), "cell", "--config", cell, "--check-config", "--etcd", a.Machine.IP+":8410,"+b.Machine.IP+":8410"))
	processes := map[string]*clustertest.Process{
		"cell": clustertest.Start(t, exec.Command(parley, "cell", "--config", cell)),
		"edge": clustertest.Start(t, exec.Command(parley, "edge", "--config", edge)),
	}

	a.Eventually("workspace", "update", "acme", "--standby", "main-2")
	a.Eventually("workspace", "move", "acme", "--to", "main-3")
	users := workload.Start(t, []byte(seeded), "http://"+host+":8502")
	a.Eventually("workspace", "move", "acme", "--to", "extra")
	a.awaitStandby("acme", "main-2")
	users.Failover(func() {
		testutil.Must(t, a.Wipe())
		b.Eventually("node", "remove", "main-1")
	})
	// The separate processes keep their certificates until the operator has replaced them.
	c.awaitOutput("give cell extra, edge extra-edge new certificates", "status")
	users.AwaitPosts()
	for role, flags := range map[string][]string{
		"cell": {"--role", "gateway", "--name", "extra", "--cell", "extra"}, "edge": {"--role", "edge", "--name", "extra-edge"},
	} {
		certs := filepath.Join(dir, role+"-certs")
		if revoked := string(valueOf(os.ReadFile(filepath.Join(dir, role, "revoked.json")))); !strings.Contains(revoked, "main-edge-1") {
			t.Errorf("the separate %s refuses only %s", role, revoked)
		}
		b.Parley(append([]string{"pki", "issue", "--ca", filepath.Join(b.DataDir, "ca"), "--region", "main", "--out", certs}, flags...)...)
		processes[role].Signal(syscall.SIGHUP)
		processes[role].AwaitOutput("reloaded certificate")
	}
	b.Parley("node", "rotate-ca")
	c.Parley("node", "wait")
	b.Eventually("workspace", "move", "acme", "--to", "main-3")
	users.Verify()
}
