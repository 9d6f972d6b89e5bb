//go:build e2e

package kubernetes_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// tick is the interval of probes, restarts and volume updates, which a real kubelet runs less often.
const tick = 300 * time.Millisecond

// kubelet runs every pod of the cluster as local processes.
type kubelet struct {
	api *apiClient
	dir string
	log *slog.Logger

	mu      sync.Mutex
	pods    []*pod            // including finished ones, in order of creation
	objects map[string]object // by API path
}

// pod is one instance of a pod. Each has a new IP address.
type pod struct {
	podObject

	ip, dir   string
	terminate context.CancelFunc

	ready, wasReady, terminating, gone atomic.Bool
	graceSeconds, restarts             atomic.Int64
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

func startKubelet(ctx context.Context, api *apiClient, dir string, log *slog.Logger) (*kubelet, error) {
	k := &kubelet{api: api, dir: dir, log: log, objects: map[string]object{}}
	for _, resource := range []string{"secrets", "configmaps", "services"} {
		go watch(ctx, api, resource, func(deleted bool, o object) {
			k.mu.Lock()
			defer k.mu.Unlock()
			path := o.Metadata.path(resource)
			if _, known := k.objects[path]; !known && resource == "services" && o.Spec.ClusterIP != "None" {
				go k.serveService(ctx, o)
			}
			k.objects[path] = o
			if deleted {
				delete(k.objects, path)
			}
		})
	}
	go watch(ctx, api, "pods", func(deleted bool, o podObject) { k.handle(ctx, deleted, o) })
	return k, k.serveDNS(ctx)
}

func (k *kubelet) object(namespace, resource, name string) (object, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	o, ok := k.objects[metadata{Namespace: namespace, Name: name}.path(resource)]
	return o, ok
}

// find returns the existing pods of a namespace that have the labels.
func (k *kubelet) find(namespace string, labels map[string]string) (out []*pod) {
	for _, p := range k.history(namespace) {
		if !p.gone.Load() && p.Metadata.matches(labels) {
			out = append(out, p)
		}
	}
	return out
}

// history returns all pods that ever ran in a namespace.
func (k *kubelet) history(namespace string) (out []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if p.Metadata.Namespace == namespace {
			out = append(out, p)
		}
	}
	return out
}

func (k *kubelet) handle(ctx context.Context, deleted bool, o podObject) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var p *pod
	for _, known := range k.pods {
		if known.Metadata.UID == o.Metadata.UID {
			p = known
		}
	}
	if p == nil {
		n := len(k.pods) + 256
		running, terminate := context.WithCancel(ctx)
		p = &pod{podObject: o, ip: fmt.Sprintf("10.77.%d.%d", n/200, n%200+1), dir: filepath.Join(k.dir, "pods", strconv.Itoa(n)), terminate: terminate}
		k.pods = append(k.pods, p)
		go k.runPod(ctx, running, p)
	}
	if deleted || o.Metadata.DeletionTimestamp != "" {
		p.graceSeconds.Store(int64(o.Metadata.DeletionGracePeriodSeconds))
		p.terminating.Store(true)
		p.terminate()
	}
}

// runPod runs a pod until it completes or running ends, and then confirms its deletion.
func (k *kubelet) runPod(ctx, running context.Context, p *pod) {
	path := p.Metadata.path("pods")
	// These calls fail if the pod is already deleted.
	_ = k.api.call(ctx, http.MethodPost, path+"/binding", fields{"metadata": fields{"name": p.Metadata.Name}, "target": fields{"name": "node"}}, nil)
	phase := "Succeeded"
	if err := k.runContainers(ctx, running, p); err != nil {
		phase = "Failed"
		if _, exited := errors.AsType[*exec.ExitError](err); !exited && running.Err() == nil {
			k.log.Error("cannot run pod", "pod", path, "err", err)
		}
	}
	p.gone.Store(true)
	_ = shell(`ip link delete "$1"; ip netns delete "$1"`, p.network())
	k.report(ctx, p, phase, false)
	<-running.Done()
	_ = k.api.call(ctx, http.MethodDelete, path, fields{"gracePeriodSeconds": 0, "preconditions": fields{"uid": p.Metadata.UID}}, nil)
}

func (p *pod) network() string { return "pod" + filepath.Base(p.dir) }

func (k *kubelet) runContainers(ctx, running context.Context, p *pod) error {
	err := shell(`mkdir -p "$4"; ip netns add "$1"; ip link add name "$1" master pods up type veth peer name eth0 netns "$1"
		printf 'link set lo up\naddress add %s/16 dev eth0\nlink set eth0 up\nroute add default via %s\n' "$2" "$3" | ip -netns "$1" -batch -`,
		p.network(), p.ip, gatewayIP, p.dir)
	if err != nil {
		return err
	}
	if err := k.mountVolumes(running, p); err != nil {
		return err
	}
	for i, c := range append(p.Spec.InitContainers, p.Spec.Containers[0]) {
		for p.prepareRoot(c) != nil { // like an image that cannot be pulled
			if !sleep(running, time.Second) {
				return running.Err()
			}
		}
		isInit := i < len(p.Spec.InitContainers)
		for {
			err = k.runContainer(ctx, running, p, c, isInit)
			if err == nil && (isInit || p.Spec.RestartPolicy != "Always") && running.Err() == nil {
				break
			}
			if p.Spec.RestartPolicy == "Never" || !sleep(running, time.Second) {
				return err
			}
			p.restarts.Add(1)
		}
	}
	return nil
}

// command returns a command that runs args in the container.
func (p *pod) command(c container, args ...string) *exec.Cmd {
	unshare, _ := exec.LookPath("unshare")
	user := p.Spec.SecurityContext
	cmd := exec.Command("nsenter", append([]string{
		"--net=/run/netns/" + p.network(), unshare, "--root", p.root(c), "--setgid", strconv.Itoa(user.RunAsGroup), "--setuid", strconv.Itoa(user.RunAsUser),
	}, args...)...)
	cmd.Env = []string{"PATH=/usr/bin", "KUBERNETES_SERVICE_HOST=" + hostIP, "KUBERNETES_SERVICE_PORT=6443"}
	downward := map[string]string{"metadata.name": p.Metadata.Name}
	for key, value := range p.Metadata.Labels {
		downward["metadata.labels['"+key+"']"] = value
	}
	var earlier []string // a value can refer to an earlier variable as $(NAME)
	for _, e := range c.Env {
		value := cmp.Or(strings.NewReplacer(earlier...).Replace(e.Value), downward[e.ValueFrom.FieldRef.FieldPath])
		cmd.Env, earlier = append(cmd.Env, e.Name+"="+value), append(earlier, "$("+e.Name+")", value)
	}
	return cmd
}

// runContainer runs a container once, and reports its readiness.
func (k *kubelet) runContainer(ctx, running context.Context, p *pod, c container, isInit bool) error {
	log, err := os.OpenFile(filepath.Join(p.dir, "log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd := p.command(c, c.Command...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	if !isInit {
		k.report(ctx, p, "Running", false)
		defer k.report(ctx, p, "Running", false)
	}
	for passed := time.Now(); running.Err() == nil; {
		select {
		case err := <-exited:
			return err
		case <-running.Done():
		case <-time.After(tick):
			_ = k.updateVolumes(running, p) // keeps the old files if a source is missing
			switch r := c.ReadinessProbe; {
			case r == nil:
			case p.passes(c, r) && (p.ready.Load() || p.passes(c, c.StartupProbe) && p.passes(c, c.LivenessProbe)):
				if passed = time.Now(); !p.ready.Load() {
					k.report(ctx, p, "Running", true)
				}
			case p.ready.Load() && time.Since(passed) > time.Duration(r.PeriodSeconds*r.FailureThreshold)*time.Second:
				k.report(ctx, p, "Running", false)
			}
		}
	}
	sleep(ctx, time.Duration(c.Lifecycle.PreStop.Sleep.Seconds)*time.Second)
	_ = cmd.Process.Signal(syscall.SIGTERM)
	kill := time.AfterFunc(time.Duration(p.graceSeconds.Load())*time.Second, func() { _ = cmd.Process.Kill() })
	defer kill.Stop()
	return <-exited
}

func (p *pod) passes(c container, probe *probe) bool {
	if probe == nil {
		return true
	}
	if probe.TCPSocket != nil {
		conn, err := net.DialTimeout("tcp", p.address(c.port(probe.TCPSocket.Port)), time.Second)
		return err == nil && conn.Close() == nil
	}
	return p.request(http.MethodGet, c.port(probe.HTTPGet.Port), probe.HTTPGet.Path) == http.StatusOK
}

func (p *pod) address(port int) string { return net.JoinHostPort(p.ip, strconv.Itoa(port)) }

// request sends a request to the pod's IP address, and returns the status, or 0 without a response.
func (p *pod) request(method string, port int, path string) int {
	req, _ := http.NewRequest(method, "http://"+p.address(port)+path, nil)
	res, err := (&http.Client{Timeout: 5 * time.Second}).Do(req)
	if err != nil {
		return 0
	}
	_ = res.Body.Close()
	return res.StatusCode
}

func (k *kubelet) report(ctx context.Context, p *pod, phase string, ready bool) {
	p.ready.Store(ready)
	condition := fields{"type": "Ready", "status": "False", "lastTransitionTime": time.Now().UTC().Format(time.RFC3339)}
	if ready {
		condition["status"] = "True"
		p.wasReady.Store(true)
	}
	_ = k.api.call(ctx, http.MethodPatch, p.Metadata.path("pods")+"/status", fields{ // fails if the pod is already deleted
		"metadata": fields{"uid": p.Metadata.UID}, "status": fields{"phase": phase, "podIP": p.ip, "conditions": []fields{condition}},
	}, nil)
}

// serving reports whether the pod is ready and not being deleted.
func (p *pod) serving() bool { return p.ready.Load() && !p.terminating.Load() }

// logTail returns the last lines that the pod's containers wrote.
func (p *pod) logTail(lines int) string {
	b, _ := os.ReadFile(filepath.Join(p.dir, "log"))
	all := strings.Split(strings.TrimSpace(string(b)), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
