package drill

import (
	"slices"
	"strings"
	"testing"
)

// Engine drills are excluded with embedded stores, and embedded-store drills are excluded with
// engines.
func TestConfig_DrillsSuitTheStores(t *testing.T) {
	has := func(ds []Drill, name string) bool {
		return slices.ContainsFunc(ds, func(d Drill) bool { return d.Name == name })
	}
	for script, want := range map[string]map[string]bool{
		"":                      {"gateway-crash": true, "disk-full": true, "primary-rollback": true, "redis-kill": false},
		"tools/engines/engines": {"gateway-crash": true, "disk-full": false, "primary-rollback": false, "redis-kill": true},
	} {
		ds, err := Config{Engines: script}.drills()
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range want {
			if has(ds, name) != want {
				t.Errorf("engines %q, drill %s: %v", script, name, !want)
			}
		}
	}
	short, err := Config{Short: true, Engines: "tools/engines/engines"}.drills()
	if err != nil || !has(short, "redis-kill") || !has(short, "server-crash") || has(short, "edge-kill") {
		t.Errorf("short drill list with engines: %v, %v", short, err)
	}
	if _, err := (Config{Only: []string{"redis-kill"}}).drills(); err == nil {
		t.Error("engine drill was accepted without engines")
	}
}

func TestConfig_AcceptsAliases(t *testing.T) {
	for _, engine := range []string{"cassandra-node", "redis", "postgres", "elasticsearch"} {
		alias, name := engine+"-stands", engine+"-pause"
		for _, only := range [][]string{{alias}, {name}, {alias, name}} {
			ds, err := Config{Engines: "tools/engines/engines", Only: only}.drills()
			if err != nil || len(ds) != 1 || ds[0].Name != name {
				t.Errorf("%v selects %v, %v; want %s", only, ds, err, name)
			}
		}
		var table strings.Builder
		if err := WriteTable(&table, "| "+alias+" | earlier result |\n", nil, "", ""); err != nil || !strings.Contains(table.String(), "| "+name+" | earlier result |") {
			t.Errorf("the table lost the row of %s: %v\n%s", alias, err, &table)
		}
	}
}
