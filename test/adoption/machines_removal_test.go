//go:build e2e

package adoption_test

import (
	"context"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/auth/token"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/test/workload"
)

// separateEdge is `parley edge` with the certificate of a machine's edge.
type separateEdge struct {
	t           *testing.T
	url, config string
}

func (f *fleet) separateEdge(id, certs string, etcd fleetMachine) separateEdge {
	f.t.Helper()
	f.added++
	dir, addr := f.t.TempDir(), fmt.Sprint(f.subnet, ".", f.added, ":8502")
	e := separateEdge{f.t, "http://" + addr, filepath.Join(dir, "edge.yaml")}
	text := fmt.Sprintf(`{id: %s, region: main, dir: %s, cert_dir: %s, etcd: ["%s:8410"], plain_http: true, listen: "%s", url: "%s"}`,
		id, filepath.Join(dir, "data"), certs, etcd.Machine.IP, addr, e.url)
	testutil.Must(f.t, os.WriteFile(e.config, []byte(text), 0o600))
	return e
}

func (e separateEdge) start() *clustertest.Process {
	e.t.Helper()
	return clustertest.Start(e.t, exec.Command(clustertest.Binary(e.t, "parley"), "edge", "--config", e.config))
}

// serves reports whether a token can list its channels through an edge, within a timeout.
func serves(t *testing.T, url, userToken string) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	c := valueOf(client.New(client.Config{URL: url, Token: userToken}))
	defer c.Close()
	_, err := c.Channels(ctx, "", 1)
	return err == nil
}

func (m fleetMachine) serviceToken() string {
	m.t.Helper()
	var issued struct{ Token string }
	m.Decode(&issued, "workspace", "token", "acme", "--role", "admin")
	return issued.Token
}

func (m fleetMachine) authorities() string {
	return string(valueOf(os.ReadFile(filepath.Join(m.DataDir, "ca", "ca.pem"))))
}

func TestRemoval_TheClusterRefusesALostEdge(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme")
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	cell, kept, lost := f.joinWith(a, "--roles", "cell"), f.joinWith(a, "--roles", "edge"), f.joinWith(a, "--roles", "edge")
	a.Eventually("workspace", "update", "acme", "--standby", "none")
	a.Eventually("workspace", "move", "acme", "--to", "main-2")
	users, admin, ca := workload.Start(t, []byte(seeded), kept.URL()), a.serviceToken(), a.authorities()

	lost.kill()
	edge := f.separateEdge("edge-main-2", filepath.Join(lost.DataDir, "certs", "edge-main-2"), a)
	running := edge.start()
	workload.Until(t, "the certificate works while its machine is a member", func() bool { return serves(t, edge.url, admin) })
	out := a.Parley("node", "remove", "edge-main-2").Output()
	if !strings.Contains(out, "keeps its certificates") || strings.Contains(out, "cluster's keys") {
		t.Errorf("the removal prints %s", out)
	}
	workload.Until(t, "the edge's open connections are closed", func() bool { return !serves(t, edge.url, admin) })
	if status := a.Eventually("status").Output(); strings.Contains(status, "edge-main-2") || a.authorities() != ca {
		t.Errorf("the CA has changed, or the status lists the removed edge:\n%s", status)
	}
	replacement := f.addOn(lost.Machine, "")
	replacement.Config["join"] = a.token("--roles", "edge")
	replacement.start()
	workload.Until(t, "a new machine at the same address serves", func() bool { return serves(t, replacement.URL(), admin) })
	users.Verify()

	running.Stop() // it stores its routes
	a.kill()
	cell.kill()
	cell.start()
	restarted := edge.start()
	restarted.AwaitOutput("edge started")
	workload.Until(t, "the cell serves without the control plane", func() bool { return serves(t, kept.URL(), admin) })
	if serves(t, edge.url, admin) {
		t.Error("the cell accepts the removed edge after a restart without the control plane")
	}
	workload.Until(t, "the gateway refuses the certificate", func() bool {
		return !serves(t, edge.url, admin) && strings.Contains(restarted.Output(), "bad certificate")
	})
}

// signWithKeyOf returns a service token that is signed with the first key in a machine's Raft log.
func signWithKeyOf(t *testing.T, m fleetMachine, workspace topology.WorkspaceID) (signed string) {
	t.Helper()
	stored := regexp.MustCompile(`"kid":"(\w+)","seed":"([^"]+)"`)
	testutil.Must(t, filepath.WalkDir(filepath.Join(m.DataDir, "control-1"), func(path string, _ fs.DirEntry, _ error) error {
		content, _ := os.ReadFile(path) // it may be a directory
		if found := stored.FindStringSubmatch(string(content)); found != nil {
			key := token.Key{KID: found[1], Private: ed25519.NewKeyFromSeed(valueOf(base64.StdEncoding.DecodeString(found[2])))}
			claims := token.Claims{Workspace: workspace, Role: token.RoleAdmin, Expires: time.Now().Add(time.Hour)}
			signed = valueOf(token.Sign(key, claims, time.Now()))
			return fs.SkipAll
		}
		return nil
	}))
	return signed
}

func TestRemoval_ReplacesTheKeysOfALostMachine(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	a, b, lost := w.primary, w.standby, w.third
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	down, earlierJoin, old := w.joinWith(a, "--roles", "control,edge"), a.token(), a.authorities()
	var workspace struct{ ID topology.WorkspaceID }
	a.Decode(&workspace, "workspace", "show", "acme")
	users, admin := workload.Start(t, []byte(seeded), a.URL(), b.URL()), a.serviceToken()
	oldCA := filepath.Join(t.TempDir(), "ca.pem")
	testutil.Must(t, os.WriteFile(oldCA, []byte(old), 0o600))

	down.kill()
	lost.kill()
	unissued := signWithKeyOf(t, lost, workspace.ID)
	workload.Until(t, "the lost machine's signing key works", func() bool { return serves(t, b.URL(), unissued) })
	out := a.Eventually("node", "remove", "main-3", "--dry-run").Output()
	if !strings.Contains(out, "replaces the CA and the token signing keys") {
		t.Errorf("the dry run prints %s", out)
	}
	a.Eventually("node", "remove", "main-3")
	workload.Until(t, "the lost machine's signing key no longer works", func() bool { return !serves(t, b.URL(), unissued) })
	a.awaitOutput("main-3 has kept are not replaced yet; it waits for machine edge-main-1", "status")
	edge := w.separateEdge("main-edge-3", filepath.Join(lost.DataDir, "certs", "main-edge-3"), a)
	edge.start().AwaitOutput("edge started")
	if serves(t, edge.url, admin) {
		t.Error("an edge with the removed machine's certificate serves")
	}

	// A machine joins during the rotation, and another leader finishes it.
	joined := w.joinGroup(earlierJoin)
	workload.Until(t, "the new machine leads", func() bool {
		return strings.Contains(a.Run("raft", "transfer-leader", "--to", "main-4").Output(), "already the leader")
	})
	down.start()
	a.Parley("node", "wait")
	if next := a.authorities(); strings.Contains(next, old) || b.authorities() != next || joined.authorities() != next {
		t.Error("the machines do not have one new CA")
	}
	down.kill() // it must verify the signing keys again
	down.start()
	for _, m := range []fleetMachine{a, b, down, joined} {
		workload.Until(t, "an earlier token works", func() bool { return serves(t, m.URL(), admin) })
		if serves(t, m.URL(), unissued) {
			t.Errorf("%s accepts a token that the cluster has not issued", m.Name)
		}
	}
	if closed := users.Verify(); closed > 0 {
		t.Errorf("%d sockets were closed", closed)
	}
	operator := strings.TrimSpace(string(valueOf(os.ReadFile(filepath.Join(a.DataDir, "operator-token")))))
	a.Eventually("--control", "https://"+b.Machine.IP+":8413", "--ca", oldCA, "--token", operator, "status")

	lost.refused(2, "was removed from its cluster")
	if _, err := os.Stat(filepath.Join(lost.DataDir, "ca")); err == nil {
		t.Error("the removed machine keeps the old CA when it starts again")
	}
}
