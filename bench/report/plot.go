package report

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"math"
	"strings"

	"parley/bench/workload"
)

// Layout of a plot, in pixels. The text under the plot area holds the legend.
const (
	plotWidth, plotHeight = 760, 470
	plotLeft, plotRight   = 70, 730
	plotTop, plotBottom   = 40, 370
	latencyLimitMs        = 200
)

// WritePlot writes an SVG file that plots a row's latency against load.
func WritePlot(file string, r workload.Row) error {
	var b bytes.Buffer
	plot(&b, r)
	return writeOutput(file, b.Bytes(), io.Discard)
}

// logAxis maps the values from min to max onto the pixels from start to end.
type logAxis struct{ min, max, start, end float64 }

// include widens the axis, so that v is not on its border.
func (a *logAxis) include(v float64) {
	const margin = 1.25
	if v > 0 {
		a.min, a.max = min(a.min, v/margin), max(a.max, v*margin)
	}
}

func (a *logAxis) at(v float64) float64 {
	return a.start + (a.end-a.start)*math.Log(max(v, a.min)/a.min)/math.Log(a.max/a.min)
}

// ticks returns the values 1, 2, 5, 10, 20 … that are on the axis.
func (a *logAxis) ticks() (out []float64) {
	for decade := math.Pow(10, math.Floor(math.Log10(a.min))); decade <= a.max; decade *= 10 {
		for _, v := range []float64{decade, 2 * decade, 5 * decade} {
			if v >= a.min && v <= a.max {
				out = append(out, v)
			}
		}
	}
	return out
}

func plot(w io.Writer, r workload.Row) {
	x := &logAxis{min: 400, max: 2500, start: plotLeft, end: plotRight}
	y := &logAxis{min: 1, max: 2 * latencyLimitMs, start: plotBottom, end: plotTop}
	for _, c := range r.Curves {
		x.include(c.Sustained)
		for _, p := range c.Points {
			x.include(p.PostsPerS)
			y.include(p.P50)
			y.include(p.P99)
		}
	}
	title := html.EscapeString(r.Workload)
	fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" role="img">`+"\n", plotWidth, plotHeight)
	fmt.Fprintf(w, `<title>%s</title><rect width="100%%" height="100%%" fill="white"/>`+"\n", title)
	fmt.Fprintf(w, `<text x="%d" y="24" font-size="14" font-weight="bold">%s</text>`+"\n", plotLeft, title)
	plotAxes(w, x, y)
	colors := []string{"#0072b2", "#d55e00", "#009e73"} // distinct under color blindness
	legend := make([]string, len(r.Curves))
	for i, c := range r.Curves {
		color := colors[i%len(colors)]
		plotCurve(w, c, color, x, y)
		legend[i] = fmt.Sprintf(`<tspan fill="%s">● %s</tspan>`, color, html.EscapeString(c.Name))
	}
	fmt.Fprintf(w, `<text x="%d" y="%d" font-weight="bold">%s</text>`+"\n", plotLeft, plotHeight-36, strings.Join(legend, "&#8195;"))
	fmt.Fprintf(w, `<text x="%d" y="%d">Solid: p99. Dashed: p50. Both are from short trials. Vertical: the highest rate that passed a sustained trial.</text>`+"\n</svg>\n", plotLeft, plotHeight-14)
}

func plotAxes(w io.Writer, x, y *logAxis) {
	for _, v := range x.ticks() {
		fmt.Fprintf(w, `<path d="M%.1f %dV%d" stroke="#e4e4e4"/><text x="%.1f" y="%d" text-anchor="middle">%s</text>`+"\n", x.at(v), plotTop, plotBottom, x.at(v), plotBottom+16, formatNumber(v))
	}
	for _, v := range y.ticks() {
		fmt.Fprintf(w, `<path d="M%d %.1fH%d" stroke="#e4e4e4"/><text x="%d" y="%.1f" text-anchor="end">%.5g</text>`+"\n", plotLeft, y.at(v), plotRight, plotLeft-6, y.at(v)+4, v)
	}
	fmt.Fprintf(w, `<path d="M%d %.1fH%d" stroke="black"/><text x="%d" y="%.1f">p99 limit</text>`+"\n", plotLeft, y.at(latencyLimitMs), plotRight, plotLeft+4, y.at(latencyLimitMs)-4)
	fmt.Fprintf(w, `<text x="%d" y="%d" text-anchor="middle">offered load, posts/s</text>`+"\n", (plotLeft+plotRight)/2, plotBottom+36)
	fmt.Fprintf(w, `<text transform="translate(20 %d) rotate(-90)" text-anchor="middle">delivery latency, ms</text>`+"\n", (plotTop+plotBottom)/2)
}

func plotCurve(w io.Writer, c workload.Curve, color string, x, y *logAxis) {
	var p50, p99 []byte
	for _, p := range c.Points {
		p50 = fmt.Appendf(p50, "%.1f,%.1f ", x.at(p.PostsPerS), y.at(p.P50))
		p99 = fmt.Appendf(p99, "%.1f,%.1f ", x.at(p.PostsPerS), y.at(p.P99))
		fmt.Fprintf(w, `<circle cx="%.1f" cy="%.1f" r="3" fill="%s"/>`+"\n", x.at(p.PostsPerS), y.at(p.P99), color)
	}
	fmt.Fprintf(w, `<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`+"\n", p99, color)
	fmt.Fprintf(w, `<polyline points="%s" fill="none" stroke="%s" stroke-dasharray="5 4"/>`+"\n", p50, color)
	if c.Sustained > 0 {
		fmt.Fprintf(w, `<path d="M%.1f %dV%d" stroke="%s"/>`+"\n", x.at(c.Sustained), plotTop, plotBottom, color)
	}
}
