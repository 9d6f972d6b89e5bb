package drill

import (
	"context"
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/sleep"
)

func drillNames(drills []Drill) (names []string) {
	for _, d := range drills {
		names = append(names, d.Name)
	}
	return names
}

// The test runner passes these lists to the drills, so it would never run a drill that they lack.
func TestMakefile_ListsEveryShortDrill(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	for variable, engines := range map[string]string{"SHORT_DRILLS": "", "ENGINE_DRILLS": "tools/engines/engines"} {
		drills, err := Config{Short: true, Engines: engines}.drills()
		if err != nil {
			t.Fatal(err)
		}
		line := regexp.MustCompile(`(?m)^` + variable + ` *:=.*`).FindString(strings.ReplaceAll(string(makefile), "\\\n", ""))
		_, list, _ := strings.Cut(line, ":=")
		if want := drillNames(drills); !slices.Equal(strings.Fields(list), want) {
			t.Errorf("the Makefile's %s must be: %s", variable, strings.Join(want, " "))
		}
	}
}

func TestSchedule_OverlapsOnlyShortDrillsThatLeaveProcessorsIdle(t *testing.T) {
	for _, cfg := range []Config{{Short: true}, {}, {Short: true, Engines: "engines"}, {Short: true, Only: []string{"move", "wan"}}} {
		drills, err := cfg.drills()
		if err != nil {
			t.Fatal(err)
		}
		concurrent, sequential := cfg.schedule(drills)
		alone, want := drillNames(slices.Concat(sequential...)), drillNames(drills)
		if cfg.Short && cfg.Engines == "" && cfg.Only == nil {
			want = []string{"failover-1000", "overload", SaturationDrill, MixedLoadDrill}
		}
		if !slices.Equal(alone, want) || len(slices.Concat(concurrent...))+len(alone) != len(drills) {
			t.Errorf("with %+v, these drills run alone: %v; want %v, and all others concurrently", cfg, alone, want)
		}
	}
}

func TestRunConcurrently_PrintsWholeLinesAndStopsAfterAClusterFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errCluster := errors.New("no leader")
		run := func(ctx context.Context, cfg Config, group []Drill) ([]Result, error) {
			d := group[0]
			return attempt(ctx, cfg, d, func(string) (Result, error) {
				err := sleep.For(ctx, d.Max)
				if d.Name == "broken" {
					err = errCluster
				}
				return Result{}, err
			})
		}
		var groups [][]Drill
		for i, name := range []string{"long", "quick", "broken", "omitted"} {
			groups = append(groups, []Drill{{Name: name, Title: "title", Max: []time.Duration{time.Hour, time.Minute}[min(i, 1)]}})
		}
		var out strings.Builder
		began := time.Now()
		results, err := runConcurrently(t.Context(), Config{Out: &out}, groups, run)
		if !errors.Is(err, errCluster) || len(results) != 3 || results[0].Drill.Name != "long" || time.Since(began) != time.Hour {
			t.Errorf("got %d results and the error %v after %s", len(results), err, time.Since(began))
		}
		// The test runner reads a drill's outcome from these lines.
		lines := regexp.MustCompile(`^quick +title … .*: ok\nbroken +title … .*: FAILED: no leader\nlong +title … .*: ok\n$`)
		if !lines.MatchString(out.String()) {
			t.Errorf("the output is:\n%s", &out)
		}
	})
}

func TestSchedule_StartsThreeNodesOnlyOfTheEngineThatLosesOne(t *testing.T) {
	cfg := Config{Engines: "engines", Only: []string{"move", "cassandra-node-kill", "cassandra-quorum-gone", "kafka-broker-kill", "kafka-gone"}}
	drills, err := cfg.drills()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	_, groups := cfg.schedule(drills)
	for _, group := range groups {
		got = append(got, group[0].clustered+": "+strings.Join(drillNames(group), " "))
	}
	want := []string{": move kafka-gone", "cassandra: cassandra-node-kill cassandra-quorum-gone", "kafka: kafka-broker-kill"}
	if !slices.Equal(got, want) {
		t.Errorf("the clusters run %q, want %q", got, want)
	}
}
