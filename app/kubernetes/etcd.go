package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/goccy/go-yaml"

	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/settings"
)

const (
	// emptyHeader marks the responses of a pod that has no data and is waiting to start.
	emptyHeader = "Parley-Etcd-Empty"
	peerTimeout = 2 * time.Second
	// memberListMax limits a peer's response. Seven members need about 2 KB.
	memberListMax = 1 << 20
)

// etcdConfig holds the keys of etcd's config file that PrepareEtcd reads.
type etcdConfig struct {
	Name    string `yaml:"name"`
	DataDir string `yaml:"data-dir"`
	Listen  string `yaml:"listen-peer-urls"`
	PeerURL string `yaml:"initial-advertise-peer-urls"`
	Cluster string `yaml:"initial-cluster"`
}

// joinedFile returns the file that records the ID under which the member joined.
func (c etcdConfig) joinedFile() string { return filepath.Clean(c.DataDir) + ".member-id" }

// PrepareEtcd waits until the etcd member configured by template can start without creating a second
// cluster, and returns its final config file. The template's initial-cluster lists all members of the
// deployment.
func PrepareEtcd(ctx context.Context, template []byte, identity *pki.Bundle, log *slog.Logger) ([]byte, error) {
	var c etcdConfig
	all := map[string]any{}
	for _, into := range []any{&c, &all} {
		if err := settings.Unmarshal("cannot parse etcd's config file", string(template), into); err != nil {
			return nil, err
		}
	}
	pod, err := c.inspect()
	if err != nil {
		return nil, err
	}
	if !pod.hasData {
		stop, err := announceEmpty(ctx, strings.TrimPrefix(c.Listen, "https://"), identity)
		if err != nil {
			return nil, err
		}
		defer stop()
	}
	start, err := pod.await(ctx, identity, log)
	if err != nil {
		return nil, err
	}
	if start.joinAs != 0 {
		if err := c.reset(start.joinAs, pod.hasData, log); err != nil {
			return nil, problem.Wrap(err, problem.Internal, "cannot prepare %s: %v", c.DataDir, err)
		}
	}
	log.Info("etcd can start", "state", start.state, "cluster", start.cluster)
	all["initial-cluster"], all["initial-cluster-state"] = start.cluster, start.state
	return yaml.Marshal(all)
}

func (c etcdConfig) inspect() (etcdPod, error) {
	p := etcdPod{name: c.Name, peerURL: c.PeerURL, configured: map[string]string{}}
	if c.Name == "" || c.DataDir == "" || c.Listen == "" || c.PeerURL == "" {
		return p, problem.New(problem.Invalid, "etcd's config file must set name, data-dir, listen-peer-urls and initial-advertise-peer-urls")
	}
	for member := range strings.SplitSeq(c.Cluster, ",") {
		name, url, ok := strings.Cut(member, "=")
		if !ok {
			return p, problem.Field("initial-cluster", "%q must be NAME=URL", member)
		}
		p.configured[url] = name
	}
	wal, err := os.ReadDir(filepath.Join(c.DataDir, "member", "wal"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return p, problem.Wrap(err, problem.Internal, "cannot read %s: %v", c.DataDir, err)
	}
	p.hasData = len(wal) > 0
	if id, err := os.ReadFile(c.joinedFile()); err == nil {
		p.joinedAs, _ = strconv.ParseUint(string(id), 16, 64) // a damaged file matches no member
	}
	return p, nil
}

// reset prepares the data directory of an added member. It keeps one copy of a removed member's data.
func (c etcdConfig) reset(id uint64, hasData bool, log *slog.Logger) error {
	if hasData {
		old := filepath.Clean(c.DataDir) + ".removed"
		log.Info("moving aside the data of a removed member", "to", old)
		if err := errors.Join(os.RemoveAll(old), os.Rename(c.DataDir, old)); err != nil {
			return err
		}
	}
	return os.WriteFile(c.joinedFile(), []byte(strconv.FormatUint(id, 16)), 0o600)
}

// await polls the other pods until this one may start.
func (p etcdPod) await(ctx context.Context, identity *pki.Bundle, log *slog.Logger) (etcdStart, error) {
	client := &http.Client{Timeout: peerTimeout, Transport: &http.Transport{TLSClientConfig: identity.Client(pki.RoleEtcd), DisableKeepAlives: true}}
	for reason := ""; ; {
		peers := p.askPeers(ctx, client)
		if ctx.Err() != nil { // canceled requests say nothing about the peers
			return etcdStart{}, problem.New(problem.Unavailable, "etcd cannot start yet: %s", reason)
		}
		start := p.decide(peers)
		if start.wait == "" {
			return start, nil
		}
		if start.wait != reason {
			reason = start.wait
			log.Info("waiting to start etcd", "reason", reason)
		}
		pause(ctx)
	}
}

func (p etcdPod) askPeers(ctx context.Context, client *http.Client) map[string]etcdPeer {
	var mu sync.Mutex
	var wg sync.WaitGroup
	peers := map[string]etcdPeer{}
	for url := range p.configured {
		if url == p.peerURL {
			continue
		}
		wg.Go(func() {
			peer := askPeer(ctx, client, url)
			mu.Lock()
			defer mu.Unlock()
			peers[url] = peer
		})
	}
	wg.Wait()
	return peers
}

// askPeer reads a member list from the peer port, which needs neither a quorum nor an etcd user.
func askPeer(ctx context.Context, client *http.Client, url string) etcdPeer {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/members", nil)
	if err != nil {
		return etcdPeer{}
	}
	res, err := client.Do(req)
	if err != nil {
		return etcdPeer{}
	}
	defer func() { _ = res.Body.Close() }()
	var members []etcdMember
	if json.NewDecoder(io.LimitReader(res.Body, memberListMax)).Decode(&members) != nil {
		members = nil
	}
	return etcdPeer{empty: res.Header.Get(emptyHeader) != "", members: members}
}

// announceEmpty serves the peer port until stop is called, and tells the other pods that this one has
// no data.
func announceEmpty(ctx context.Context, addr string, identity *pki.Bundle) (stop func(), err error) {
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "listen-peer-urls: cannot listen on %s: %v", addr, err)
	}
	srv := &http.Server{
		TLSConfig: identity.Server(pki.RoleEtcd), ReadHeaderTimeout: peerTimeout, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set(emptyHeader, "true")
			w.WriteHeader(http.StatusServiceUnavailable)
		}),
	}
	var wg sync.WaitGroup
	wg.Go(func() { _ = srv.ServeTLS(ln, "", "") }) // returns an error after Close
	return func() { _ = srv.Close(); wg.Wait() }, nil
}
