package roles

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"parley/cell/celltest/migrated"
	"parley/cell/directory"
	"parley/cell/store/storeowner"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

// validCell returns a configuration that passes Validate.
func validCell(t *testing.T, id topology.CellID, e Engines) Cell {
	t.Helper()
	c := DefaultCell()
	c.ID, c.Region, c.Etcd, c.Dir, c.CertDir, c.Stores = id, "eu", []string{"127.0.0.1:1"}, t.TempDir(), "certs", e
	c.Servers, c.Gateways = []topology.ServerID{"cs-1"}, []Gateway{{ID: "gw-1", LinkAddr: "127.0.0.1:2", APIAddr: "127.0.0.1:3"}}
	c.Secrets.KeyFile = keyFile(t, "k")
	return c
}

// keyFile returns a file with a secrets key that depends only on name.
func keyFile(t *testing.T, name string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secrets.key")
	testutil.Must(t, os.WriteFile(file, []byte(strings.Repeat(name, 32)), 0o600))
	return file
}

// unavailableEngines returns a configuration of all five databases at an address that refuses connections.
func unavailableEngines(t *testing.T) Engines {
	t.Helper()
	e, addr := defaultEngines(), testutil.FreeAddr(t)
	e.Cassandra.Hosts, e.Cassandra.Datacenter, e.Kafka.Brokers, e.Redis.Addrs = []string{addr}, "dc1", []string{addr}, []string{addr}
	e.Postgres.URL, e.Elasticsearch.Addresses = "postgres://parley@"+addr+"/parley", []string{"http://" + addr}
	return e
}

// cellWithSearchDown returns a cell on embedded stores and an unavailable Elasticsearch.
func cellWithSearchDown(t *testing.T) Cell {
	t.Helper()
	e := defaultEngines()
	e.Elasticsearch = unavailableEngines(t).Elasticsearch
	return validCell(t, "eu-1", e)
}

func TestDefaultNames_AreValidAndDistinct(t *testing.T) {
	cells := map[string]topology.CellID{}
	long := topology.CellID(strings.Repeat("a", 34))
	ids := []topology.CellID{"eu-1", "eu-1-x", "eu--1", "eu-1-", "eu_1", "EU-1", "eu.1", "1", long, long + "a", long + "-12345"}
	for _, id := range ids {
		c := validCell(t, id, unavailableEngines(t).WithDefaultNames(id))
		if err := c.Validate(); err != nil {
			t.Errorf("cell %s: %v", id, err)
		}
		if other, taken := cells[c.Stores.Kafka.Prefix]; taken {
			t.Errorf("cells %s and %s have the same names", id, other)
		}
		cells[c.Stores.Kafka.Prefix] = id
	}
}

// The prefix is the same at every start, although Elasticsearch never responds.
func TestOpenStores_DirectorySelectsDefaultNames(t *testing.T) {
	t.Parallel()
	withStoreID := func(t *testing.T, d *directory.Directory) {
		t.Helper()
		_, err := ensureID(t.Context(), d)
		testutil.Must(t, err)
	}
	for name, tc := range map[string]struct {
		before     func(*testing.T, *directory.Directory) // writes as an earlier release
		configured string
		want       string
	}{
		"a new cell":                   {want: "parley_eu_1"},
		"a new cell with a prefix":     {configured: storeowner.LegacyName, want: storeowner.LegacyName},
		"a cell of 0.2.0":              {before: withStoreID, want: storeowner.LegacyName},
		"a cell of 0.2.0 with its own": {before: withStoreID, configured: "own", want: "own"},
		"a cell of 0.1.0":              {before: putChannel, want: storeowner.LegacyName},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cellWithSearchDown(t)
			c.Stores.Elasticsearch.Prefix = tc.configured
			migrated.File(t, c.Dir)
			if tc.before != nil {
				d, err := directory.Open(t.Context(), filepath.Join(c.Dir, directoryFile), time.Now, nil)
				testutil.Must(t, err)
				tc.before(t, d)
				testutil.Must(t, d.Close())
			}
			for start := range 3 {
				s, err := c.openStores(t.Context(), slog.New(slog.DiscardHandler), newMetricSet(), nil)
				testutil.Must(t, err)
				if got := s.engines.Elasticsearch.Prefix; got != tc.want || s.mayRecordOwner() != (tc.before == nil) {
					t.Errorf("start %d: prefix %s, want %s; may record the owner: %t", start, got, tc.want, s.mayRecordOwner())
				}
				if start > 0 { // the first start is interrupted before this step
					withStoreID(t, s.directory)
				}
				testutil.Must(t, s.closeAll())
			}
		})
	}
}

func TestCheckChange_ToleratesAnUnchangedOptionalEngine(t *testing.T) {
	t.Parallel()
	running := cellWithSearchDown(t)
	c := running
	c.Dir, c.SessionsMax = filepath.Join(t.TempDir(), "missing"), 10
	c.Stores.Elasticsearch.Prefix = "parley_eu_1" // the default
	if warnings, err := c.CheckChange(t.Context(), running); err != nil || !strings.Contains(fmt.Sprint(warnings), "stores.elasticsearch") {
		t.Errorf("with the same settings: %q, %v; want only a warning", warnings, err)
	}
	if _, err := c.CheckChange(t.Context(), Cell{}); !problem.Is(err, problem.Unavailable) || !storesfile.IsOutage(err.Error()) {
		t.Errorf("at the first start: %v; want Unavailable", err)
	}
	c.Stores.Elasticsearch.Shards = 2
	if _, err := c.CheckChange(t.Context(), running); !problem.Is(err, problem.Unavailable) {
		t.Errorf("with other settings: %v; want Unavailable", err)
	}
	c.Stores.Elasticsearch.Prefix = "other"
	if _, err := c.CheckChange(t.Context(), running); !strings.Contains(fmt.Sprint(err), `from "parley_eu_1" to "other"`) {
		t.Errorf("with another prefix than the default: %v", err)
	}
}

func TestCheckChange_RefusesOtherData(t *testing.T) {
	running := validCell(t, "eu-1", unavailableEngines(t).withNames("own"))
	for key, change := range map[string]func(*Engines){
		"stores.cassandra.keyspace":   func(e *Engines) { e.Cassandra.Keyspace = "other" },
		"stores.kafka.prefix":         func(e *Engines) { e.Kafka.Prefix = "other" },
		"stores.redis.key_prefix":     func(e *Engines) { e.Redis.KeyPrefix = "other" },
		"stores.elasticsearch.prefix": func(e *Engines) { e.Elasticsearch.Prefix = "other" },
		"stores.postgres.schema":      func(e *Engines) { e.Postgres.Schema = "other" },
		"stores.postgres.database":    func(e *Engines) { e.Postgres.URL += "_other" },
		"stores.postgres:":            func(e *Engines) { e.Postgres.URL = "" },
	} {
		c := running
		change(&c.Stores)
		_, err := c.CheckChange(t.Context(), running)
		if text := fmt.Sprint(err); !strings.Contains(text, key) || !strings.Contains(text, otherDataRemedy) {
			t.Errorf("%s: got %v; want the key and the remedy", key, err)
		}
	}
}

func TestCompareStoreIDs(t *testing.T) {
	down := problem.New(problem.Unavailable, "down")
	for name, c := range map[string]struct {
		now, before int64
		beforeErr   error
		accepted    bool
	}{
		"the same store":                       {1, 1, nil, true},
		"a cell that has not started yet":      {0, 0, nil, true},
		"the previous settings no longer work": {1, 0, down, true},
		"another store":                        {2, 1, nil, false},
		"an empty store":                       {0, 1, nil, false},
		"an empty store after an outage":       {0, 0, down, false},
	} {
		if err := compareStoreIDs("stores.postgres", c.now, c.before, c.beforeErr); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
