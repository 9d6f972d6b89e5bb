package drill

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"parley/internal/pki"
	"parley/internal/rig"
)

// EtcdCommand is the subcommand of `parley chaos` that calls ServeEtcd.
const EtcdCommand = "etcd"

// etcdConfig writes the config file of an etcd member.
func (l *layout) etcdConfig(r region, m rig.Member) (string, error) {
	certs, err := l.Certs(pki.Identity{Region: r.id, Role: pki.RoleEtcd, Name: m.Name})
	if err != nil {
		return "", err
	}
	var peers []string
	for _, m := range r.etcd {
		peers = append(peers, m.Name+"=https://"+m.Peer)
	}
	security := map[string]any{
		"cert-file": filepath.Join(certs, "cert.pem"), "key-file": filepath.Join(certs, "key.pem"),
		"trusted-ca-file": filepath.Join(certs, "ca.pem"), "client-cert-auth": true,
	}
	return l.Write(m.Name, map[string]any{
		"name": m.Name, "data-dir": filepath.Join(l.Dir, m.Name), "initial-cluster": strings.Join(peers, ","),
		"listen-client-urls": "https://" + m.Client, "advertise-client-urls": "https://" + m.Client,
		"listen-peer-urls": "https://" + m.Peer, "initial-advertise-peer-urls": "https://" + m.Peer,
		"client-transport-security": security, "peer-transport-security": security,
		"heartbeat-interval": 50, "election-timeout": 500, "auto-compaction-mode": "periodic", "auto-compaction-retention": "10m",
		"log-level": "warn", "grpc-keepalive-min-time": time.Second.Nanoseconds(),
	})
}

// etcdStopTimeout bounds a graceful stop, which waits for the clients' watches.
const etcdStopTimeout = 5 * time.Second

// ServeEtcd runs the etcd member that a config file describes, until ctx is done.
func ServeEtcd(ctx context.Context, file string) error {
	cfg, err := embed.ConfigFromFile(file)
	if err != nil {
		return err
	}
	server, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	select {
	case err = <-server.Err():
	case <-server.Server.StopNotify():
	case <-ctx.Done():
	}
	stopped := make(chan struct{})
	go func() { server.Close(); close(stopped) }()
	select {
	case <-stopped:
	case <-time.After(etcdStopTimeout):
	}
	return err
}
