//go:build e2e

package terraform_test

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/goccy/go-yaml"
	"google.golang.org/protobuf/proto"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/internal/cloudinit"
)

// copyTwoRegions copies the example two-regions with the modules, and returns its directory.
func copyTwoRegions(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	for _, dir := range []string{"modules", "examples/two-regions"} {
		testutil.Must(t, os.CopyFS(filepath.Join(root, dir), os.DirFS("../../terraform/"+dir)))
	}
	return filepath.Join(root, "examples/two-regions")
}

// exampleEnvironment returns the variables that select the provider in bin, and a package that no test downloads.
func exampleEnvironment(t *testing.T) []string {
	t.Helper()
	return []string{
		"TF_CLI_CONFIG_FILE=" + filepath.Join(filepath.Dir(clustertest.Binary(t, provider)), "terraform.rc"),
		"CHECKPOINT_DISABLE=1", "TF_IN_AUTOMATION=1", "TF_INPUT=0",
		"TF_VAR_package_url=https://example.com/parley.deb", "TF_VAR_package_sha256=" + strings.Repeat("0", 64),
	}
}

// declaredPlane is a fake control plane with one cell. It produces the failures that TestGrowth cannot cause in real
// replicas: stores that contain "misspelled" are invalid, and those that contain "crashes" stop the rollout.
type declaredPlane struct {
	controlv1connect.UnimplementedControlServiceHandler

	mu      sync.Mutex
	cell    *controlv1.Cell
	stores  *controlv1.CellStores
	tokens  []*controlv1.JoinToken
	drains  []*controlv1.Drain
	issued  int
	purging int // the number of dry runs of DeleteCell that still fail
}

func (p *declaredPlane) with(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

// StartDrain finishes at once, because the cell is empty.
func (p *declaredPlane) StartDrain(_ context.Context, r *controlv1.StartDrainRequest) (*controlv1.StartDrainResponse, error) {
	r.Drain.Phase = operator.Drained
	p.drains = append(p.drains, r.GetDrain())
	return &controlv1.StartDrainResponse{Drain: r.GetDrain()}, nil
}

func (p *declaredPlane) ListDrains(context.Context, *controlv1.ListDrainsRequest) (*controlv1.ListDrainsResponse, error) {
	return &controlv1.ListDrainsResponse{Drains: p.drains}, nil
}

// serialize runs one request at a time, and copies its response before the next.
func (p *declaredPlane) serialize(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.with(func() { next.ServeHTTP(w, r) }) })
}

func checkStores(s *controlv1.CellStores) error {
	if !strings.Contains(s.GetYaml(), "misspelled") {
		return nil
	}
	err := connect.NewError(connect.CodeInvalidArgument, errors.New(`stores: unknown key "misspelled"`))
	err.Meta().Set(operator.HeaderField, "stores")
	return err
}

func (p *declaredPlane) setStores(s *controlv1.CellStores) {
	p.stores = s
	p.cell.StoresVersion++
	p.cell.StoresError = ""
	if strings.Contains(s.GetYaml(), "crashes") {
		p.cell.StoresError = "the first replica crashed"
	}
}

func (p *declaredPlane) CreateCell(
	_ context.Context, r *controlv1.CreateCellRequest,
) (*controlv1.CreateCellResponse, error) {
	err := checkStores(r.GetStores())
	if err == nil && !r.GetMutation().GetDryRun() {
		p.cell = r.GetCell()
		p.cell.State = "active"
		p.cell.Load = &controlv1.Load{}
		p.cell.Machines = []string{"r1", "r2"}
		p.setStores(r.GetStores())
	}
	return &controlv1.CreateCellResponse{}, err
}

func (p *declaredPlane) UpdateCell(
	_ context.Context, r *controlv1.UpdateCellRequest,
) (*controlv1.UpdateCellResponse, error) {
	stores := r.GetStores()
	changed := stores != nil && (!proto.Equal(stores, p.stores) || p.cell.GetStoresError() != "")
	err := checkStores(stores)
	if err == nil && !r.GetMutation().GetDryRun() {
		if changed {
			p.setStores(stores)
		}
		if r.Replicas != nil {
			p.cell.Replicas = r.GetReplicas()
		}
	}
	return &controlv1.UpdateCellResponse{StoresChanged: changed}, err
}

// GetCell advances the replicas by one step after each call, so that a caller has to wait for them.
func (p *declaredPlane) GetCell(
	context.Context, *controlv1.GetCellRequest,
) (*controlv1.GetCellResponse, error) {
	before := proto.CloneOf(p.cell)
	switch {
	case p.cell.GetStoresError() != "":
	case p.cell.GetReadyReplicas() < p.cell.GetReplicas():
		p.cell.ReadyReplicas++
	default:
		p.cell.AppliedStoresVersion = p.cell.GetStoresVersion()
	}
	return &controlv1.GetCellResponse{Cell: before}, nil
}

func (p *declaredPlane) ListCells(
	context.Context, *controlv1.ListCellsRequest,
) (*controlv1.ListCellsResponse, error) {
	out := &controlv1.ListCellsResponse{}
	if p.cell != nil {
		out.Cells = append(out.Cells, p.cell)
	}
	return out, nil
}

func (p *declaredPlane) DeleteCell(
	_ context.Context, r *controlv1.DeleteCellRequest,
) (*controlv1.DeleteCellResponse, error) {
	if p.purging > 0 {
		p.purging--
		return nil, connect.NewError(connect.CodeAlreadyExists, errors.New("the cell is purging"))
	}
	if !r.GetMutation().GetDryRun() {
		p.cell = nil
	}
	return &controlv1.DeleteCellResponse{}, nil
}

func (*declaredPlane) GetPlacementPolicy(
	context.Context, *controlv1.GetPlacementPolicyRequest,
) (*controlv1.GetPlacementPolicyResponse, error) {
	return &controlv1.GetPlacementPolicyResponse{Policy: &controlv1.PlacementPolicy{}}, nil
}

func (p *declaredPlane) CreateJoinToken(
	_ context.Context, r *controlv1.CreateJoinTokenRequest,
) (*controlv1.CreateJoinTokenResponse, error) {
	p.issued++
	scope := r.GetScope()
	row := &controlv1.JoinToken{
		Id: fmt.Sprint("token-", p.issued), Scope: scope,
		CreatedUs: time.Now().UnixMicro(), ExpiresUs: time.Now().Add(time.Duration(r.GetTtlSeconds()) * time.Second).UnixMicro(),
	}
	p.tokens = append(p.tokens, row)
	secret := fmt.Sprintf("%s/%s/%s/%d", scope.GetRegion(), scope.GetRoles(), scope.GetCell(), scope.GetMachines())
	return &controlv1.CreateJoinTokenResponse{JoinToken: row, Token: secret}, nil
}

func (p *declaredPlane) ListJoinTokens(
	context.Context, *controlv1.ListJoinTokensRequest,
) (*controlv1.ListJoinTokensResponse, error) {
	return &controlv1.ListJoinTokensResponse{JoinTokens: p.tokens}, nil
}

func (p *declaredPlane) RevokeJoinToken(
	_ context.Context, r *controlv1.RevokeJoinTokenRequest,
) (*controlv1.RevokeJoinTokenResponse, error) {
	p.tokens = slices.DeleteFunc(p.tokens, func(row *controlv1.JoinToken) bool { return row.GetId() == r.GetId() })
	return &controlv1.RevokeJoinTokenResponse{}, nil
}

// startDeclaredPlane returns the example two-regions with a fake control plane. Several other requests
// get an empty response, as from a cluster without workspaces.
func startDeclaredPlane(t *testing.T) (*declaredPlane, *module) {
	t.Helper()
	p := &declaredPlane{}
	prefix, handler := controlv1connect.NewControlServiceHandler(p)
	mux := http.NewServeMux()
	mux.Handle(prefix, p.serialize(handler))
	for method := range strings.FieldsSeq("ListNodes ListWorkspaces ListMigrations GetCellContents") {
		mux.HandleFunc(prefix+method, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		})
	}
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	m := &module{dir: copyTwoRegions(t)}
	m.env = testcluster.CLI{Env: exampleEnvironment(t)}.Environ()
	m.env = append(m.env, "PARLEY_CONTROL="+server.URL, "PARLEY_TOKEN=pot_1", "PARLEY_CA=ca.pem")
	m.save(t, "ca.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	m.save(t, "redis-password", "first-secret")
	m.save(t, "postgres-password", "second-secret")
	m.get(t)
	return p, m
}

// TestDeclaredCell checks what the plan and the apply make of each state of a cell's replicas.
func TestDeclaredCell(t *testing.T) {
	t.Parallel()
	p, m := startDeclaredPlane(t)
	example := m.load(t, "stores.yaml")
	m.edit(t, "main", `  cell           =`, "  edge_settings = { listen = \":8080\" }\n  zones = [\"1\", \"2\"]\n  cell =")
	m.edit(t, "main", "replicas = var.replicas }", `replicas = var.replicas, timeout = "10s" }`) // a new cell's errors are retried
	m.write(t, "outputs", `output "user_data" {
  value = merge(module.us.cell_user_data_by_zone, {
    cell = module.eu.cell_user_data, edge = module.eu.edge_user_data, us = module.us.edge_user_data
    cell-1 = module.eu.cell_user_data_by_zone["1"], edge-2 = module.eu.edge_user_data_by_zone["2"]
  })
  sensitive = true
}`)

	t.Log("a new cell with a misspelled setting, and with one that its replicas cannot run")
	m.save(t, "stores.yaml", example+"misspelled: 1\n")
	m.refused(t, `unknown key "misspelled"`, "plan")
	m.save(t, "stores.yaml", example+"# crashes\n")
	m.refused(t, "cannot use its stores: the first replica crashed", "apply", "-auto-approve")
	m.save(t, "stores.yaml", example)
	expectInOutput(t, m.apply(t), "0 added, 1 changed, 0 destroyed")
	checkUserData(t, (&machines{module: m}).userData(t))
	if state := m.load(t, "terraform.tfstate"); strings.Contains(state, "first-secret") || strings.Contains(state, "second-secret") {
		t.Error("the state contains a password")
	}

	t.Log("a misspelled setting, and a rollout that stops")
	m.save(t, "stores.yaml", example+"misspelled: 1\n")
	m.refused(t, `unknown key "misspelled"`, "plan")
	m.save(t, "stores.yaml", example+"# crashes\n")
	m.refused(t, "the rollout has stopped: the first replica crashed", "apply", "-auto-approve")
	if strings.Contains(m.load(t, "terraform.tfstate"), "# crashes") {
		t.Error("the state records the stores that failed")
	}
	m.save(t, "stores.yaml", example)
	expectInOutput(t, m.apply(t), "The last rollout of cell eu-1 has stopped", "1 changed")

	t.Log("a changed credential file, a missing replica and a token that expires soon")
	m.save(t, "redis-password", "third-secret")
	expectInOutput(t, m.apply(t), "The stores of cell eu-1 differ from the configuration", "1 changed")
	p.with(func() {
		if got := string(p.stores.GetFiles()["redis-password"]); got != "third-secret" {
			t.Errorf("the cell has the password %q", got)
		}
		if p.cell.GetAppliedStoresVersion() != p.cell.GetStoresVersion() {
			t.Error("the apply has ended before the rollout")
		}
		p.cell.ReadyReplicas = 1
		p.tokens[0].CreatedUs = time.Now().Add(-time.Hour).UnixMicro()
		p.tokens[0].ExpiresUs = time.Now().Add(20 * time.Minute).UnixMicro()
	})
	expectInOutput(t, m.apply(t), "Cell eu-1 has 1 of 2 replicas ready", "expires soon", "0 added, 1 changed, 0 destroyed")

	t.Log("a third replica keeps the token and the other instances")
	m.env = append(m.env, "TF_VAR_replicas=3")
	expectInOutput(t, m.apply(t), "1 added, 1 changed, 0 destroyed")

	t.Log("destroy")
	p.with(func() { p.purging = 3 })
	out, err := m.run(t, "destroy", "-auto-approve", "-no-color")
	before, _, deleted := strings.Cut(out, "parley_cell.this[0]: Destruction complete")
	if err != nil || !deleted || strings.Contains(before, "terraform_data.eu_cell[0]: Destroying") {
		t.Errorf("the destroy must delete the cell before its instances: %v\n%s", err, out)
	}
	if strings.Contains(out, "write_files") {
		t.Error("the destroy shows the user data, which has a token")
	}
	p.with(func() {
		if p.cell != nil || len(p.tokens) > 0 {
			t.Errorf("the destroy has left %v and %v", p.cell, p.tokens)
		}
	})
}

func checkUserData(t *testing.T, userData map[string]string) {
	t.Helper()
	for name, want := range map[string]struct{ token, listen, zone string }{
		"cell": {token: "eu/[cell]/eu-1/64"}, "edge": {token: "eu/[edge]//64", listen: ":8080"}, "us": {token: "us/[edge]//64"},
		"cell-1": {token: "eu/[cell]/eu-1/64", zone: "1"}, "edge-2": {token: "eu/[edge]//64", listen: ":8080", zone: "2"},
	} {
		config := cloudinit.Parse(t, userData[name])
		var serve struct{ Join, Region, Listen, Zone string }
		testutil.Must(t, yaml.Unmarshal([]byte(config.Files[1].Content), &serve))
		token := config.Files[0]
		if token.Content != want.token || token.Permissions != "0400" || serve.Join != "@"+token.Path || serve.Listen != want.listen {
			t.Errorf("the user data of %s is not for %+v:\n%s", name, want, userData[name])
		}
		if serve.Zone != want.zone {
			t.Errorf("the user data of %s has the zone %q, want %q", name, serve.Zone, want.zone)
		}
		expectInOutput(t, config.Script(), "'--retry' '10'", "'--url' 'https://example.com/parley.deb'", "systemctl enable --now --no-block")
	}
}
