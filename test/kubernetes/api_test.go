//go:build e2e

package kubernetes_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// The types below hold the fields of Kubernetes objects that the kubelet uses.

type metadata struct {
	Name, Namespace, UID       string
	Labels                     map[string]string
	DeletionTimestamp          string
	DeletionGracePeriodSeconds int
}

// object is a Secret, a ConfigMap or a Service.
type object struct {
	Metadata metadata
	Data     map[string]string
	Spec     struct {
		Type, ClusterIP          string
		PublishNotReadyAddresses bool
		Selector                 map[string]string
		Ports                    []struct {
			Port       int
			TargetPort any
		}
	}
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		Hostname, Subdomain, RestartPolicy, ServiceAccountName string
		SecurityContext                                        struct{ RunAsUser, RunAsGroup, FSGroup int }
		InitContainers, Containers                             []container
		Volumes                                                []volume
	}
}

type container struct {
	Name, Image string
	Command     []string
	Env         []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
	Lifecycle                                   struct {
		PreStop struct{ Sleep struct{ Seconds int } }
	}
}

type probe struct {
	HTTPGet, TCPSocket *struct {
		Path string
		Port any
	}
	PeriodSeconds, FailureThreshold int
}

type volume struct {
	volumeSource

	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct{ Sources []volumeSource }
}

type volumeSource struct {
	Secret, ConfigMap *struct {
		Name, SecretName string
		Optional         bool
		Items            []struct{ Key, Path string }
	}
	ServiceAccountToken, DownwardAPI *struct{}
}

// fields is a JSON object.
type fields = map[string]any

// apiClient calls the API server as its administrator.
type apiClient struct{ http *http.Client }

func newAPIClient(ca *x509.CertPool) *apiClient {
	return &apiClient{&http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca}, ForceAttemptHTTP2: true}}}
}

func (a *apiClient) open(ctx context.Context, method, path string, in any) (io.ReadCloser, error) {
	var body []byte
	if in != nil {
		body, _ = json.Marshal(in)
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+hostIP+":6443"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+adminToken)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	res, err := a.http.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode >= http.StatusMultipleChoices {
		text, _ := io.ReadAll(res.Body)
		_ = res.Body.Close()
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, res.Status, text)
	}
	return res.Body, nil
}

func (a *apiClient) call(ctx context.Context, method, path string, in, out any) error {
	body, err := a.open(ctx, method, path, in)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	if out == nil {
		return nil
	}
	return json.NewDecoder(body).Decode(out)
}

// watch calls handle for each existing object of a core resource and for each change, until ctx ends.
func watch[T any](ctx context.Context, a *apiClient, resource string, handle func(deleted bool, o T)) {
	for ctx.Err() == nil {
		body, err := a.open(ctx, http.MethodGet, "/api/v1/"+resource+"?watch=true&timeoutSeconds=7200", nil)
		if err != nil {
			sleep(ctx, tick)
			continue
		}
		for d := json.NewDecoder(body); ; {
			var event struct {
				Type   string
				Object T
			}
			if d.Decode(&event) != nil || event.Type == "ERROR" {
				break
			}
			handle(event.Type == "DELETED", event.Object)
		}
		_ = body.Close()
	}
}

func (m metadata) path(resource string) string {
	return "/api/v1/namespaces/" + m.Namespace + "/" + resource + "/" + m.Name
}

func (m metadata) matches(selector map[string]string) bool {
	for key, value := range selector {
		if m.Labels[key] != value {
			return false
		}
	}
	return true
}

// port resolves a port number or name.
func (c container) port(numberOrName any) int {
	for _, p := range c.Ports {
		if p.Name == numberOrName {
			return p.ContainerPort
		}
	}
	n, _ := numberOrName.(float64)
	return int(n)
}
