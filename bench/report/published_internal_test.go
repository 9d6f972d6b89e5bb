package report

import (
	"strings"
	"testing"

	"parley/bench/workload"
)

func TestPublishedPage_HasAtMost25Rows(t *testing.T) {
	c := Config{Publish: true}
	p := page{config: c, sections: c.sections(), results: &results{}}
	p.results.Setup, p.results.Workloads = describeSetup(&workload.Env{Floor: true}, c), map[string]measured{}
	selected, err := selectBenchmarks(p.sections, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range selected {
		var rows []workload.Row
		for _, metric := range p.sections[0].metrics[b.name] {
			rows = append(rows, workload.Row{Measure: metric})
		}
		if len(rows) == 0 {
			t.Fatalf("%s runs by default, but has no list of published metrics", b.name)
		}
		if b.name == postRate {
			rows[0].Floor = &workload.Stat{}
		}
		p.results.Workloads[b.name] = measured{Rows: rows}
	}
	var b strings.Builder
	p.writeForManual(&b)
	const commitRows = 1
	if n := commitRows + strings.Count(b.String(), "\n|") - 2*strings.Count(b.String(), "\n| ---"); n > 25 {
		t.Errorf("the page has %d rows, want at most 25:\n%s", n, b.String())
	}
}
