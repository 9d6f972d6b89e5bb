//go:build e2e

package terraform_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
)

// onKubernetes uses each Kubernetes module once, as an operator would.
const onKubernetes = `
module "control" {
  source    = "%[1]s//controlplane/kubernetes"
  ca        = "ca"
  dir       = "control"
  zones     = { control-2 = "zone-c" }
  image     = "registry.example/parley:1"
  namespace = "parley"
}

module "ap" {
  source     = "%[1]s//region/kubernetes"
  name       = "ap"
  ca         = "ca"
  dir        = "ap"
  image      = "registry.example/parley:1"
  etcd_image = "registry.example/etcd:3.6"
  url        = "https://ap.chat.example"
  tls_secret = "public"
  zones      = ["zone-a", "zone-b"]
  namespace  = "parley"
}

module "ap_1" {
  source    = "%[1]s//cell/kubernetes"
  name      = "ap-1"
  region    = "ap"
  etcd      = module.ap.etcd
  ca        = "ca"
  dir       = "ap-1"
  image     = "registry.example/parley:1"
  namespace = "parley"
  secret    = "cell-passwords"
  zone      = "zone-d"
  settings  = { notifications = { public_url = "https://chat.example" } }
}

output "manifests" { value = join("---\n", [module.control.manifests, module.ap.manifests, module.ap_1.manifests]) }
`

// TestKubernetes checks that the modules can be planned and that each role accepts its generated
// config. It starts no pods.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	c := build(t)
	modules, err := filepath.Abs("../../terraform/modules")
	testutil.Must(t, err)
	m := c.newModule(t)
	m.examples(t, "provider")
	m.write(t, "kubernetes", fmt.Sprintf(onKubernetes, modules))
	m.get(t)
	if out, err := m.run(t, "plan", "-out=it.plan", "-no-color"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	show := exec.CommandContext(t.Context(), "terraform", "show", "-json", "it.plan")
	show.Dir, show.Env = m.dir, m.env
	b, err := show.Output()
	testutil.Must(t, err)
	var plan struct {
		Values struct {
			Outputs map[string]struct{ Value string }
		} `json:"planned_values"`
	}
	testutil.Must(t, json.Unmarshal(b, &plan))
	for _, want := range []string{"cell-passwords", "/etc/parley-secrets", "https://chat.example"} {
		if !strings.Contains(plan.Values.Outputs["manifests"].Value, want) {
			t.Errorf("the cell's manifests do not contain %s", want)
		}
	}
	for _, zone := range []string{"zone-a", "zone-b", "zone-c", "zone-d"} {
		for _, want := range []string{`"topology.kubernetes.io/zone": "` + zone + `"`, `"value": "` + zone + `"`} {
			if got := strings.Count(plan.Values.Outputs["manifests"].Value, want); got != 1 {
				t.Errorf("the manifests contain %s %d times, want once", want, got)
			}
		}
	}
	for want, count := range map[string]int{`"successThreshold": 6`: 7, `"initialDelaySeconds": 10`: 2} { // the edges have the second
		if got := strings.Count(plan.Values.Outputs["manifests"].Value, want); got != count {
			t.Errorf("%d readiness probes delay a rollout with %s, want %d", got, want, count)
		}
	}
	pods := map[string]int{}
	for text := range strings.SplitSeq(plan.Values.Outputs["manifests"].Value, "---\n") {
		var o struct {
			Kind     string
			Metadata struct{ Name string }
			Data     map[string]string
		}
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%v:\n%s", err, text)
		}
		pods[o.Kind]++
		for file, config := range o.Data {
			if role := strings.TrimSuffix(file, ".yaml"); role != "etcd" {
				c.takes(t, role, o.Metadata.Name, config)
			}
		}
	}
	if pods["StatefulSet"] != 9 || pods["ConfigMap"] != 9 { // 3 control nodes, 3 members of etcd, 2 edges, a cell
		t.Errorf("unexpected object counts: %v", pods)
	}
}

// aboutFiles matches the output expected when a config's certificates and secrets are missing.
var aboutFiles = regexp.MustCompile(`^(error: )?(cert_dir|public_cert_dir|bootstrap_token_file): |^warning: |^$`)

// takes validates a role's config with --check-config.
func (c *cluster) takes(t *testing.T, role, name, config string) {
	t.Helper()
	file, err := c.Secret(name+".yaml", config)
	testutil.Must(t, err)
	r, _ := testcluster.CLI{Binary: c.Binary}.Run(t.Context(), role, "--config", file, "--check-config") // fails because of the missing files
	for line := range strings.SplitSeq(r.Output(), "\n") {
		if !aboutFiles.MatchString(line) {
			t.Errorf("%s: %s", name, line)
		}
	}
}

// The script needs a Kubernetes cluster only after its check, so a valid configuration gets as far as kubectl.
func TestKubernetesModuleChecksBeforeStopping(t *testing.T) {
	t.Parallel()
	const valid = `{id: eu-1, region: eu, dir: /d, cert_dir: /c, etcd: ["e:1"], servers: [s], gateways: [{id: g, link_addr: "h:1", api_addr: "h:2"}]`
	tools := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(tools, "kubectl"), []byte("#!/bin/sh\necho kubectl was called >&2\nexit 1\n"), 0o700))
	for config, refused := range map[string]bool{valid + "}": false, valid + ", sesions_max: 1}": true} {
		apply := exec.CommandContext(t.Context(), "sh", "../../terraform/modules/group/kubernetes/apply.sh")
		apply.Env = []string{
			"PATH=" + tools + ":" + os.Getenv("PATH"), "PARLEY=" + clustertest.Binary(t, "parley"), "ROLE=cell", "MEMBERS=eu-1",
			"config_eu_1=" + config, "RECORD=r", "NAMESPACE=n", "CONTEXT=",
		}
		out, _ := apply.CombinedOutput() // it fails in both cases
		if text := string(out); strings.Contains(text, "sesions_max") != refused || strings.Contains(text, "kubectl was called") == refused {
			t.Errorf("with %s, got:\n%s", config, out)
		}
	}
}
