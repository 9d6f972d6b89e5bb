//go:build e2e

package kubernetes_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"parley/internal/auth/pki"
)

// optionalValues turns on the features that the tests with pods leave off.
const optionalValues = `
imagePullSecrets: [{name: registry}]
certificates: {certManager: {issuerRef: {kind: ClusterIssuer, name: parley}}}
monitoring: {podMonitor: true, labels: {release: prometheus}}
networkPolicy:
  metricsFrom: [{namespaceSelector: {matchLabels: {team: monitoring}}}]
  clusterFrom: [{ipBlock: {cidr: 10.0.0.0/8}}]
pod: {zoneSpread: DoNotSchedule, storageClass: fast, nodeSelector: {pool: chat}, tolerations: [{operator: Exists}], env: [{name: GOGC, value: "200"}]}
serviceAccounts: {parley-cells: {annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/parley"}}}
control: {settings: {failover_after: 30s}}
edge:
  url: https://chat.example.com
  tlsSecret: public
  plainHTTP: false
  service: {externalTrafficPolicy: Cluster, annotations: {example.com/proxy-protocol: "true"}}
  settings: {proxy_protocol_from: [10.0.0.0/16], sockets_max: 1000000}
cells:
  eu-2:
    replicas: 3
    secret: passwords
    pod: {zone: "1", startupSeconds: 7200, serviceAccountName: parley-cells, labels: {example.com/identity: "true"}}
    settings:
      backup: {to: "s3://backups/parley", recipients: [age1fpg5tzjnnnwt3jspw7kqrggk7kxvfhv7usthtj78yxrs9l8jjv7q5ketwt], s3: {region: eu-west-1}}
      files: {dir: /tmp/files, quota_bytes: 107374182400}
      secrets: {key_file: /etc/parley-secrets/secrets.key}
      stores:
        allow_plaintext: true
        cassandra: {hosts: ["cassandra:9042"], datacenter: dc1}
        kafka: {brokers: ["kafka:9092"]}
        redis: {addrs: ["redis:6379"]}
        postgres: {url: "postgres://parley@postgres/parley"}
        elasticsearch: {addresses: ["http://elasticsearch:9200"]}
`

// environmental matches the errors of --check-config about files and servers, which it reports only
// for a config whose values are valid.
var environmental = regexp.MustCompile(`cert_dir: .*cannot read|cert_dir: .*/etc/parley-certs`)

func TestChartOptions(t *testing.T) {
	n := newNamespace(t, "options")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	n.write("optional.yaml", optionalValues)
	n.run("helm", "lint", "--strict", chart(), "--values", "values.yaml", "--values", "optional.yaml")
	var builtIn []string
	issued, mounted := map[string]bool{}, map[string]bool{}
	for text := range strings.SplitSeq(n.run("helm", "template", "parley", chart(), "--values", "values.yaml", "--values", "optional.yaml"), "---\n") {
		var o struct {
			Kind string
			Data map[string]string
			Spec struct {
				SecretName string `yaml:"secretName"`
				URIs       []string
			}
		}
		if err := yaml.Unmarshal([]byte(text), &o); err != nil {
			t.Fatalf("%v:\n%s", err, text)
		}
		switch o.Kind {
		case "Certificate":
			if _, err := pki.ParseURI(o.Spec.URIs[0]); err != nil {
				t.Error(err)
			}
			issued[o.Spec.SecretName] = true
		case "PodMonitor": // the API server lacks the definitions of these two kinds
		default:
			builtIn = append(builtIn, text)
			for _, secret := range regexp.MustCompile(`parley-[-\w]+-tls`).FindAllString(text, -1) {
				mounted[secret] = true
			}
		}
		for file, config := range o.Data {
			n.checkRendered(file, config)
		}
	}
	if len(issued) == 0 || !maps.Equal(issued, mounted) {
		t.Errorf("cert-manager issues %v, but the pods mount %v", slices.Sorted(maps.Keys(issued)), slices.Sorted(maps.Keys(mounted)))
	}
	n.write("objects.yaml", strings.Join(builtIn, "---\n"))
	n.run("kubectl", "create", "--dry-run=server", "--validate=strict", "--warnings-as-errors", "-f", "objects.yaml")
}

// TestChartFailoverSettings checks the control nodes' site, the pods' zone and the edges' relay.
func TestChartFailoverSettings(t *testing.T) {
	n := newNamespace(t, "failover")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	const address = `{name: PARLEY_RELAY_ADDR, value: "$(POD_NAME).parley-edge.failover.svc.cluster.local:8444"}`
	for set, c := range map[string]struct{ has, lacks []string }{
		"region=us":                     {has: []string{`{name: PARLEY_SITE, value: "us"}`, address, "{name: relay, containerPort: 8444, protocol: TCP}"}},
		"control.settings.site=witness": {has: []string{"site: witness"}, lacks: []string{"PARLEY_SITE"}},
		"pod.zone=eu-west-1a": {
			has:   []string{`{name: PARLEY_ZONE, value: "eu-west-1a"}`, `nodeSelector: {"topology.kubernetes.io/zone":"eu-west-1a"}`},
			lacks: []string{"PARLEY_ZONE, valueFrom"},
		},
		"pod.zone=":        {has: []string{"PARLEY_ZONE, valueFrom"}, lacks: []string{"nodeSelector"}},
		"edge.relay=false": {lacks: []string{"RELAY", "8444"}},
		"networkPolicy.clusterFrom[0].ipBlock.cidr=10.0.0.0/8": {
			has: []string{"[{port: 8444, protocol: TCP}]\n      from:"}, lacks: []string{"[{port: 8443, protocol: TCP}]\n      from:"},
		},
	} {
		out := n.run("helm", "template", "parley", chart(), "--values", "values.yaml", "--set", set)
		for _, text := range slices.Concat(c.has, c.lacks) {
			if got, want := strings.Contains(out, text), slices.Contains(c.has, text); got != want {
				t.Errorf("with %s, the manifests contain %q: %v, want %v", set, text, got, want)
			}
		}
	}
}

// TestChartServiceAccount checks that only the chosen cell gets a service account and pod labels.
func TestChartServiceAccount(t *testing.T) {
	n := newNamespace(t, "account")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	n.write("optional.yaml", optionalValues)
	out := n.run("helm", "template", "parley", chart(), "--values", "values.yaml", "--values", "optional.yaml")
	for _, text := range []string{
		"kind: ServiceAccount\nmetadata:\n  name: \"parley-cells\"", `annotations: {"eks.amazonaws.com/role-arn":"arn:aws:iam::111122223333:role/parley"}`,
		`serviceAccountName: "parley-cells"`, `"example.com/identity": "true"`,
	} {
		if got := strings.Count(out, text); got != 1 {
			t.Errorf("the manifests contain %q %d times, want once", text, got)
		}
	}
}

// OpenShift's restricted-v2 constraint rejects a pod whose user or fsGroup is outside the namespace's range.
func TestChartSecurityContext(t *testing.T) {
	n := newNamespace(t, "security")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	args := []string{"template", "parley", chart(), "--values", "values.yaml"}
	pods := strings.Count(n.run("helm", args...), "runAsUser: 10001")
	out := n.run("helm", append(args, "--set", "pod.securityContext.runAsNonRoot=true")...)
	if pods == 0 || strings.Count(out, "runAsNonRoot: true") != pods || strings.Contains(out, "runAsUser") || strings.Contains(out, "fsGroup") {
		t.Errorf("want %d pods with only runAsNonRoot:\n%s", pods, out)
	}
}

// checkRendered checks the values of a role's config file outside a pod.
func (n *namespace) checkRendered(file, config string) {
	n.t.Helper()
	if file == "etcd.yaml" {
		return
	}
	n.write(file, config)
	out, _ := n.try("env", "POD_NAME=pod-0", "POD_INDEX=0", "parley", strings.TrimSuffix(file, ".yaml"), "--config", file, "--expand-env", "--check-config")
	if !environmental.MatchString(out) {
		n.t.Errorf("%s is invalid:\n%s\n%s", file, out, config)
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	n := newNamespace(t, "refusals")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	for set, words := range map[string]string{
		"image=":                                         "image is required",
		"control.replicas=2":                             "replicas",
		"etcd.replica=3":                                 "replica",
		"cells.eu-1.replicas=2":                          "embedded stores runs as one pod",
		"edge.settings.relay_addr=edge:1":                "the chart sets relay_addr",
		"edge.pod.labels.parley/region=us":               "the chart sets parley/region",
		"edge.plainHTTP=false":                           "edge.tlsSecret is required",
		"edge.replicas=4":                                "exceeds edge.maxReplicas",
		"edge.service.externalTrafficPolicy=Cluster":     "see all clients at one address",
		"control.settings.admin=0.0.0.0:9400":            "the chart sets admin",
		"control.enabled=false,control.urls={https://a}": "the control plane's CA",
	} {
		n.refused(words, "helm", "template", "parley", chart(), "--values", "values.yaml", "--set", set)
	}
}

// TestImage checks the binary that the Dockerfile's build command produced. The other tests show that
// it runs without any other file.
func TestImage(t *testing.T) {
	n := &namespace{t: t, dir: t.TempDir(), env: os.Environ()}
	if out := n.run(filepath.Join(imageDir("parley"), "parley"), "--version"); !strings.Contains(out, "1.2.3") {
		t.Errorf("the VERSION argument has no effect: %s", out)
	}
}
