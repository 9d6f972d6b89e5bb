//go:build e2e

package terraform_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/app/roles"
	"parley/internal/pki"
	"parley/internal/process"
	"parley/internal/rig"
	"parley/internal/topology"
	"parley/test/workload"
)

// Timeouts are generous so that tests pass on a heavily loaded machine.
const (
	startMax = 3 * time.Minute
	stepMax  = 5 * time.Minute
)

// cluster is a set of Parley processes. Its control plane starts with no regions or other
// resources.
type cluster struct {
	rig.Place
	ports    *rig.Ports
	procs    map[string]*process.Process
	binaries string
	api      string // the control plane's address
	etcd     map[string]string
	edges    map[string]string // their URLs, by region
	token    string            // the bootstrap operator token
}

const operatorToken = "pot_terraform"

// build starts a control plane and an etcd for each of two regions.
func build(t *testing.T) *cluster {
	t.Helper()
	binaries, err := filepath.Abs("../../bin")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range []string{"parley", "etcd", provider} {
		if _, err := os.Stat(filepath.Join(binaries, b)); err != nil {
			t.Fatalf("%v: run make terraform", err)
		}
	}
	place, err := rig.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{Place: place, ports: rig.NewPorts(t.Context()), procs: map[string]*process.Process{}, binaries: binaries, etcd: map[string]string{}, edges: map[string]string{}, token: operatorToken}
	t.Cleanup(c.stop)
	for _, region := range []string{"eu", "us"} {
		c.startEtcd(t, region)
	}
	c.startControl(t)
	return c
}

func (c *cluster) stop() {
	for _, p := range c.procs {
		_ = p.Kill() // it may have exited already
	}
}

// run starts a process of the cluster, and waits until it is ready.
func (c *cluster) run(t *testing.T, name, binary string, ready func(context.Context) error, args ...string) {
	t.Helper()
	p := process.New(process.Config{
		Name: name, Binary: filepath.Join(c.binaries, binary), Args: args, LogFile: filepath.Join(c.Dir, name+".log"), Ready: ready,
	})
	c.procs[name] = p
	ctx, cancel := context.WithTimeout(t.Context(), startMax)
	defer cancel()
	if err := p.Start(ctx); err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) startEtcd(t *testing.T, region string) {
	t.Helper()
	m := rig.Member{Name: "etcd-" + region, Client: c.ports.TCP(), Peer: c.ports.TCP()}
	args, err := c.EtcdArgs(m, []rig.Member{m}, pki.Identity{Region: topology.RegionID(region), Role: pki.RoleEtcd, Name: m.Name})
	c.free(t, err)
	c.etcd[region] = m.Client
	c.run(t, m.Name, "etcd", process.Port(m.Client), args...)
}

// free releases the reserved ports so that a process can bind them.
func (c *cluster) free(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(append(errs, c.ports.Err)...); err != nil {
		t.Fatal(err)
	}
	c.ports.Release()
	c.ports = rig.NewPorts(t.Context())
}

func (c *cluster) process(t *testing.T, id pki.Identity) roles.Process {
	t.Helper()
	certs, err := c.Certs(id)
	if err != nil {
		t.Fatal(err)
	}
	return roles.Process{Dir: filepath.Join(c.Dir, id.Name), CertDir: certs, Admin: c.ports.TCP(), DrainMax: 2 * time.Second}
}

// start writes a role's config, and starts its process.
func (c *cluster) start(t *testing.T, role, name, admin string, config any) {
	t.Helper()
	file, err := c.Write(name, config)
	c.free(t, err)
	c.run(t, name, "parley", process.URL("http://"+admin+"/readyz"), role, "--config", file)
}

func (c *cluster) startControl(t *testing.T) {
	t.Helper()
	token, err := c.Secret("operator-token", operatorToken)
	if err != nil {
		t.Fatal(err)
	}
	const id = "control-1"
	conf := roles.DefaultControl()
	conf.Process = c.process(t, pki.Identity{Role: pki.RoleControl, Name: id})
	conf.ID, conf.RaftAddr, conf.APIAddr, conf.BootstrapTokenFile = id, c.ports.TCP(), c.ports.TCP(), token
	c.api = conf.APIAddr
	conf.Peers = []roles.Peer{{ID: id, RaftAddr: conf.RaftAddr, APIURL: "https://" + c.api}}
	c.start(t, "control", id, conf.Admin, conf)
}

// startCell starts a cell's process. The cell does not have to exist in the control plane yet.
func (c *cluster) startCell(t *testing.T, region, id string) {
	t.Helper()
	conf := roles.DefaultCell()
	conf.Process = c.process(t, pki.Identity{Region: topology.RegionID(region), Cell: topology.CellID(id), Role: pki.RoleGateway, Name: id})
	conf.ID, conf.Region, conf.Etcd, conf.Servers = topology.CellID(id), topology.RegionID(region), []string{c.etcd[region]}, []topology.ServerID{topology.ServerID(id + "-cs-1")}
	conf.Gateways = []roles.Gateway{{ID: topology.GatewayID(id + "-gw-1"), LinkAddr: c.ports.UDP(), APIAddr: c.ports.UDP()}}
	c.start(t, "cell", id, conf.Admin, conf)
}

func (c *cluster) startEdge(t *testing.T, region string) {
	t.Helper()
	id := region + "-edge-1"
	conf := roles.DefaultEdge()
	conf.Process = c.process(t, pki.Identity{Region: topology.RegionID(region), Role: pki.RoleEdge, Name: id})
	conf.ID, conf.Region, conf.Listen, conf.PlainHTTP, conf.Etcd = topology.EdgeID(id), topology.RegionID(region), c.ports.TCP(), true, []string{c.etcd[region]}
	conf.URL, conf.DrainSpread = "http://"+conf.Listen, 0
	c.edges[region] = conf.URL
	c.start(t, "edge", id, conf.Admin, conf)
}

// environment returns the variables that point the CLI and the provider at the cluster.
func (c *cluster) environment() []string {
	keep := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PARLEY_") || strings.HasPrefix(v, "TF_") })
	return append(keep, "PARLEY_CONTROL=https://"+c.api, "PARLEY_TOKEN="+c.token, "PARLEY_CA="+c.CAFile(), "PARLEY_EDGE="+c.edges["eu"]+","+c.edges["us"])
}

// parley runs a command and decodes its JSON output into out, unless out is nil.
func (c *cluster) parley(t *testing.T, out any, args ...string) []byte {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), stepMax)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(c.binaries, "parley"), append(args, "-o", "json")...)
	cmd.Env = c.environment()
	var errs bytes.Buffer
	cmd.Stderr = &errs
	b, err := cmd.Output()
	if err != nil {
		t.Fatalf("parley %s: %v\n%s", strings.Join(args, " "), err, errs.Bytes())
	}
	if out != nil {
		if err := json.Unmarshal(b, out); err != nil {
			t.Fatalf("parley %s printed no JSON: %v\n%s", strings.Join(args, " "), err, b)
		}
	}
	return b
}

// whileUsersPost runs do while a workspace's users post through both edges. It checks that no socket
// closed and that no message was lost or duplicated.
func (c *cluster) whileUsersPost(t *testing.T, workspace string, do func()) {
	t.Helper()
	users := workload.Start(t, c.parley(t, nil, workload.SeedArgs(workspace)...), c.edges["eu"], c.edges["us"])
	do()
	if n := users.Verify(); n > 0 {
		t.Errorf("%d sockets closed", n)
	}
}
