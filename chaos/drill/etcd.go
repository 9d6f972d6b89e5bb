package drill

import (
	"context"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
)

// EtcdCommand is the subcommand of `parley chaos` that calls ServeEtcd.
const EtcdCommand = "etcd"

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
