package report_test

import (
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/bench/report"
	"parley/bench/workload"
)

func curves() []workload.Curve {
	return []workload.Curve{
		{Name: "Parley", Sustained: 1500, Points: []workload.Point{{PostsPerS: 500, P50: 0.2, P99: 9}, {PostsPerS: 64_000, P50: 900, P99: 2500}}},
		{Name: "no <trial> passed", Points: []workload.Point{{PostsPerS: 15}}},
	}
}

func TestWritePlot_DrawsEveryPointInsideTheImage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "plot.svg")
	if err := report.WritePlot(file, workload.Row{Workload: "p99 < 200 ms", Curves: curves()}); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		ViewBox string `xml:"viewBox,attr"`
		Points  []struct {
			X float64 `xml:"cx,attr"`
			Y float64 `xml:"cy,attr"`
		} `xml:"circle"`
	}
	if err := xml.Unmarshal(b, &svg); err != nil || len(svg.Points) != 3 || strings.Contains(string(b), "NaN") {
		t.Fatalf("%v:\n%s", err, b)
	}
	var width, height float64
	if _, err := fmt.Sscanf(svg.ViewBox, "0 0 %g %g", &width, &height); err != nil {
		t.Fatal(err)
	}
	for _, p := range svg.Points {
		if p.X <= 0 || p.X >= width || p.Y <= 0 || p.Y >= height {
			t.Errorf("point %+v is outside %s", p, svg.ViewBox)
		}
	}
	if light, heavy := svg.Points[0], svg.Points[1]; heavy.X <= light.X || heavy.Y >= light.Y {
		t.Errorf("the heavier load %+v is not right of and above %+v", heavy, light)
	}
}
