//go:build e2e

package kubernetes_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"parley/test/workload"
)

// The probes must delay a rollout, because Kubernetes ignores minReadySeconds with parallel pod management.
func TestChartDelaysRollouts(t *testing.T) {
	n := newNamespace(t, "delay")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	for set, want := range map[string]int{"pod.minReadySeconds=10": 10, "pod.minReadySeconds=7": 7} {
		sets := 0
		for text := range strings.SplitSeq(n.run("helm", "template", "parley", chart(), "--values", "values.yaml", "--set", set), "---\n") {
			if !strings.Contains(text, "\nkind: StatefulSet\n") {
				continue
			}
			var probe struct {
				Delay     int `yaml:"initialDelaySeconds"`
				Period    int `yaml:"periodSeconds"`
				Successes int `yaml:"successThreshold"`
			}
			path, err := yaml.PathString("$.spec.template.spec.containers[0].readinessProbe")
			if err == nil {
				err = path.Read(strings.NewReader(text), &probe)
			}
			if got := probe.Delay + max(probe.Successes-1, 0)*probe.Period; err != nil || got < want || got >= want+probe.Period {
				t.Errorf("with %s, a pod is ready after %d s (%v):\n%s", set, got, err, text)
			}
			sets++
		}
		if sets != len(allRoles) {
			t.Errorf("the chart has %d StatefulSets", sets)
		}
	}
}

func TestChartRefusesKubernetesThatKeepsFailingPods(t *testing.T) {
	n := newNamespace(t, "versions")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	args := func(version string) []string {
		return []string{"template", "parley", chart(), "--values", "values.yaml", "--kube-version", version}
	}
	for _, version := range []string{"v1.35.0-gke.1", "v1.35.1", "v1.35.3-eks-1"} {
		n.refused("1.35.4 or later", "helm", args(version)...)
	}
	// Without a cluster, 1.35 stands for any of its patch releases.
	for _, version := range []string{"v1.30.0", "v1.34.9-eks-1", "1.35", "v1.35.0", "v1.35.4-gke.1", "v1.36.0"} {
		n.run("helm", args(version)...)
	}
}

// TestChartLetsDrainsEvictFailingPods installs a release whose pods all fail, and asks the API server to evict them.
func TestChartLetsDrainsEvictFailingPods(t *testing.T) {
	n := newNamespace(t, "evictions")
	n.write("values.yaml", fmt.Sprintf(values, n.name))
	rendered := n.run("helm", "template", "parley", chart(), "--values", "values.yaml", "--show-only", "templates/statefulsets.yaml",
		"--set", "etcd.replicas=1,cells.eu-2.pod.maxUnavailable=0")
	n.write("objects.yaml", rendered)
	n.run("kubectl", "create", "-f", "objects.yaml")
	n.run("kubectl", "wait", "--for=create", "pod/parley-control-2", "pod/parley-etcd-0", "pod/parley-cell-eu-1-0", "pod/parley-cell-eu-2-0", "pod/parley-edge-0")
	for name, want := range map[string]bool{
		"parley-cell-eu-1-0": true, "parley-etcd-0": true, "parley-edge-0": true, "parley-cell-eu-2-0": false, "parley-control-2": false,
	} {
		path := "/api/v1/namespaces/" + n.name + "/pods/" + name
		// The pods lack their Secrets, and so stay pending, in which phase no budget applies.
		if err := node.api.call(t.Context(), http.MethodPatch, path+"/status", fields{"status": fields{"phase": "Running"}}, nil); err != nil {
			t.Fatal(err)
		}
		workload.Until(t, fmt.Sprintf("the eviction of %s is allowed: %t", name, want), func() bool {
			err := node.api.call(t.Context(), http.MethodPost, path+"/eviction",
				fields{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": fields{"name": name}, "deleteOptions": fields{"dryRun": []string{"All"}}}, nil)
			return want && err == nil || !want && err != nil && strings.Contains(err.Error(), "disruption budget")
		})
	}
}
