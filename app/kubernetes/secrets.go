package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"parley/internal/problem"
)

const (
	serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	apiTimeout        = 30 * time.Second
	// responseMax limits a response of the API server, which limits a Secret to 1 MiB.
	responseMax = 4 << 20
)

// Secrets reads and writes the Secrets of one namespace. It uses the Kubernetes API directly, because
// client-go would add hundreds of packages for three requests.
type Secrets struct {
	URL    string // of the namespace's Secret collection
	Token  string
	Client *http.Client
}

// secret is a Kubernetes Secret. Metadata keeps the resource version, so that an update fails if the
// Secret has changed since it was read.
type secret struct {
	Metadata map[string]any    `json:"metadata"`
	Type     string            `json:"type,omitempty"`
	Data     map[string][]byte `json:"data"`
}

// InCluster returns the Secrets of the pod's namespace, accessed as its service account.
func InCluster() (Secrets, error) {
	var errs []error
	read := func(name string) []byte {
		b, err := os.ReadFile(filepath.Join(serviceAccountDir, name))
		errs = append(errs, err)
		return bytes.TrimSpace(b)
	}
	token, namespace, pool := read("token"), read("namespace"), x509.NewCertPool()
	pool.AppendCertsFromPEM(read("ca.crt"))
	if err := errors.Join(errs...); err != nil {
		return Secrets{}, problem.Wrap(err, problem.Invalid, "cannot read %s; run this command in a pod that has a service account", serviceAccountDir)
	}
	host := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	return Secrets{
		URL: "https://" + host + "/api/v1/namespaces/" + string(namespace) + "/secrets", Token: string(token),
		Client: &http.Client{Timeout: apiTimeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS12}}},
	}, nil
}

// get returns the named Secret, or one without data if it does not exist.
func (s Secrets) get(ctx context.Context, name string) (secret, error) {
	found := secret{Metadata: map[string]any{"name": name}}
	err := s.call(ctx, http.MethodGet, "/"+url.PathEscape(name), nil, &found)
	if problem.Is(err, problem.NotFound) {
		return found, nil
	}
	return found, err
}

// put creates or updates a Secret that get returned.
func (s Secrets) put(ctx context.Context, v secret) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if v.Metadata["resourceVersion"] == nil {
		return s.call(ctx, http.MethodPost, "", body, &secret{})
	}
	name, _ := v.Metadata["name"].(string)
	return s.call(ctx, http.MethodPut, "/"+url.PathEscape(name), body, &secret{})
}

func (s Secrets) call(ctx context.Context, method, path string, body []byte, out *secret) error {
	req, err := http.NewRequestWithContext(ctx, method, s.URL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+s.Token)
	req.Header.Set("Content-Type", "application/json")
	res, err := s.Client.Do(req)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot reach the Kubernetes API server: %v", err)
	}
	defer func() { _ = res.Body.Close() }()
	response := json.NewDecoder(io.LimitReader(res.Body, responseMax))
	if res.StatusCode < http.StatusMultipleChoices {
		return response.Decode(out)
	}
	status := struct{ Message string }{res.Status}
	_ = response.Decode(&status) // keep the status line if the body is not JSON
	return problem.New(problem.KindForStatus(res.StatusCode), "%s secrets%s: %s", strings.ToLower(method), path, status.Message)
}
