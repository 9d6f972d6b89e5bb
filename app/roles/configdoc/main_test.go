package main

import (
	"os"
	"strings"
	"testing"
)

func TestCommittedPageIsCurrent(t *testing.T) {
	want, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile("../../../docs/operations/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Error("docs/operations/configuration.md is stale; run `make config-docs`")
	}
}

func TestUndocumentedKeysAreReported(t *testing.T) {
	type Server struct {
		Host string `yaml:"host" doc:"host name"`
		Port int    `yaml:"port"`
	}
	var sample struct {
		Server   `yaml:",inline"`
		Primary  Server   `yaml:"primary" doc:"primary server"`
		Standby  *Server  `yaml:"standby" doc:"standby server"`
		Replicas []Server `yaml:"replicas" doc:"read replicas"`
		Section  Server   `yaml:"section"`
		Ignored  int      `yaml:"-"`
		Untagged int
	}
	const want = `key port has no doc tag
key primary.port has no doc tag
key standby.port has no doc tag
key replicas[].port has no doc tag
key section has no doc tag
key untagged has no doc tag`
	if _, err := render([]role{newRole("sample", sample)}); err == nil || err.Error() != want {
		t.Errorf("got error:\n%v\nwant:\n%s", err, want)
	}
}

func TestPageShowsEffectiveDefaults(t *testing.T) {
	page, err := generate()
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range []string{
		"| `workers` | list of strings | `[mentions, search, notifications]` |",
		"| `gateways[].id` | string |  |",
		"| `stores.postgres.call_timeout` | duration | `8s` |",
		"| `stores.redis.pending_max` | int | `262144` |",
		"| `stores.elasticsearch.replicas` | int | `1` |",
		"| `stores.elasticsearch.request_max` | duration | `20s` |",
	} {
		if !strings.Contains(page, row) {
			t.Errorf("missing row %s", row)
		}
	}
}

func TestOnlyIdenticalKeysAreShared(t *testing.T) {
	type config struct {
		Dir  string `yaml:"dir" doc:"data directory"`
		Port int    `yaml:"port" doc:"listen port"`
	}
	page, err := render([]role{newRole("cell", config{Port: 1}), newRole("edge", config{Port: 2})})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]int{
		"Data directory.":                       1,
		"| Data directory. | cell, edge |":      1,
		"[Shared keys](#shared-keys): `dir`.":   2,
		"| `port` | int | `1` | Listen port. |": 1,
		"| `port` | int | `2` | Listen port. |": 1,
	} {
		if got := strings.Count(page, text); got != want {
			t.Errorf("page contains %q %d times, want %d:\n%s", text, got, want, page)
		}
	}
}
