package regions_test

import (
	"errors"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// TestCompact overwrites a key many times, and wants the file not to grow with that.
func TestCompact(t *testing.T) {
	etcd := startEtcd(t)
	p, c := etcd.publisher(), etcd.client()
	write := func() {
		for range 300 {
			if _, err := c.Put(t.Context(), "/parley/v1/loads/x", strings.Repeat("x", 10_000)); err != nil {
				t.Fatal(err)
			}
		}
	}
	write()
	first, err := p.Compact(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), "/parley/v1/loads/x", clientv3.WithRev(first-1)); err != nil {
		t.Errorf("what was there at the first look is gone: %v", err)
	}
	for range 2 { // who comes second finds it done
		if _, err := p.Compact(t.Context(), first); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Get(t.Context(), "/parley/v1/loads/x", clientv3.WithRev(first-1)); !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("what was there before the first look: %v", err)
	}
	if _, err := c.Get(t.Context(), "/parley/v1/loads/x", clientv3.WithRev(first)); err != nil {
		t.Errorf("what was there at the first look is gone: %v", err)
	}
}

// TestCondition raises the alarm that etcd raises when it has reached its quota.
func TestCondition(t *testing.T) {
	etcd := startEtcd(t)
	p, c := etcd.publisher(), etcd.client()
	said, err := p.Condition(t.Context())
	if err != nil || said.Full || said.Bytes == 0 || said.Used == 0 || said.Used > said.Bytes {
		t.Errorf("a new one: %+v, %v", said, err)
	}
	if _, err := etcdserverpb.NewMaintenanceClient(c.ActiveConnection()).Alarm(t.Context(), &etcdserverpb.AlarmRequest{
		Action: etcdserverpb.AlarmRequest_ACTIVATE, Alarm: etcdserverpb.AlarmType_NOSPACE,
	}); err != nil {
		t.Fatal(err)
	}
	if said, err = p.Condition(t.Context()); err != nil || !said.Full {
		t.Errorf("a full one: %+v, %v", said, err)
	}
	etcd.stop()
	if said, err = p.Condition(t.Context()); err == nil {
		t.Errorf("one that is away: %+v", said)
	}
}
