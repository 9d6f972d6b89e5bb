package report

import (
	"cmp"
	_ "embed" // for the page
	"fmt"
	"html/template"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"parley/chaos/check"
)

//go:embed report.html
var page string

// WriteHTML writes the report as one page that loads nothing else.
func (r *Result) WriteHTML(w io.Writer) error {
	t, err := template.New("report").Funcs(template.FuncMap{
		"duration": Duration, "percent": percent, "sentence": sentence,
		"offset": func(t time.Time) string { return clock(t.Sub(r.Began)) },
		"inc":    func(i int) int { return i + 1 },
	}).Parse(page)
	if err != nil {
		return err
	}
	return t.Execute(w, struct {
		*Result

		Phrase        string
		Budget        time.Duration
		Charts        []chart
		StandbyEvents []standbyEvent
	}{r, r.Verdict.phrase(), MonthlyErrorBudget, r.charts(), r.standbyEvents()})
}

func sentence(s string) string {
	first, size := utf8.DecodeRuneInString(s)
	if size == 0 {
		return ""
	}
	return string(unicode.ToUpper(first)) + s[size:]
}

func clock(d time.Duration) string {
	s := int(d.Round(time.Second).Seconds())
	return fmt.Sprintf("%d:%02d", s/60, s%60)
}

// The plot area of a chart, in the units of its SVG view box.
const (
	plotLeft, plotRight = 56.0, 950.0
	plotTop, plotBottom = 22.0, 200.0
	labelWidth          = 18.0 // of a fault's number
)

// chart is the geometry of one time series plot.
type chart struct {
	Title        string
	Lines        []line
	Faults       []band
	Unprotected  []band
	Failovers    []tick
	XAxis, YAxis []tick
}

type line struct{ Label, Class, Path string }

type band struct {
	X, Width      float64
	Number, Title string
}

type tick struct {
	At    float64
	Label string
}

func (r *Result) charts() []chart {
	if len(r.Series) == 0 {
		return nil
	}
	slowest, busiest := 10.0, 1.0
	for _, s := range r.Series {
		slowest, busiest = max(slowest, milliseconds(s.Max)), max(busiest, float64(max(s.Acked, s.Failed))/r.Step.Seconds())
	}
	return []chart{r.latencyChart(slowest), r.rateChart(busiest)}
}

func milliseconds(d time.Duration) float64 { return max(d.Seconds()*1000, 1) }

func (r *Result) latencyChart(slowest float64) chart {
	c, decades := r.newChart("Post latency, by the time a post was sent"), math.Ceil(math.Log10(slowest))
	y := func(ms float64) float64 { return plotBottom - (plotBottom-plotTop)*math.Log10(ms)/decades }
	for i := range int(decades) + 1 {
		ms := math.Pow10(i)
		c.YAxis = append(c.YAxis, tick{y(ms), strings.Replace(Duration(time.Duration(ms)*time.Millisecond), ".00", "", 1)})
	}
	c.Lines = []line{
		{"maximum", "second", r.path(func(s check.Sample) (float64, bool) { return y(milliseconds(s.Max)), s.Acked > 0 })},
		{"median", "first", r.path(func(s check.Sample) (float64, bool) { return y(milliseconds(s.P50)), s.Acked > 0 })},
	}
	return c
}

func (r *Result) rateChart(busiest float64) chart {
	c, step := r.newChart("Posts per second, by outcome"), roundUp(busiest/4)
	top := step * math.Ceil(busiest/step)
	y := func(rate float64) float64 { return plotBottom - (plotBottom-plotTop)*rate/top }
	for rate := 0.0; rate <= top; rate += step {
		c.YAxis = append(c.YAxis, tick{y(rate), fmt.Sprint(rate)})
	}
	c.Lines = []line{
		{"acknowledged", "first", r.path(func(s check.Sample) (float64, bool) { return y(float64(s.Acked) / r.Step.Seconds()), true })},
		{"failed", "bad", r.path(func(s check.Sample) (float64, bool) { return y(float64(s.Failed) / r.Step.Seconds()), true })},
	}
	return c
}

// roundUp returns the next of 1, 2, 5, 10, 20 and so on.
func roundUp(v float64) float64 {
	for unit := 1.0; ; unit *= 10 {
		for _, factor := range []float64{1, 2, 5} {
			if unit*factor >= v {
				return unit * factor
			}
		}
	}
}

func (r *Result) span() time.Duration { return max(r.Ended.Sub(r.Began), time.Second) }

func (r *Result) x(t time.Time) float64 {
	return math.Round(10*(plotLeft+(plotRight-plotLeft)*min(max(t.Sub(r.Began), 0).Seconds()/r.span().Seconds(), 1))) / 10
}

// newChart returns a chart with the time axis, the faults, the failovers and the unprotected periods.
func (r *Result) newChart(title string) chart {
	c := chart{Title: title}
	step := time.Duration(roundUp(r.span().Seconds()/10)) * time.Second
	if step > 30*time.Second {
		step = time.Duration(roundUp(r.span().Minutes()/10)) * time.Minute
	}
	for at := time.Duration(0); at <= r.span(); at += step {
		c.XAxis = append(c.XAxis, tick{r.x(r.Began.Add(at)), clock(at)})
	}
	free := 0.0 // where the next number fits
	for i, f := range r.Faults {
		b := r.band(f.Began, f.Ended, fmt.Sprintf("%d. %s", i+1, f.Label()))
		if b.X >= free {
			b.Number, free = strconv.Itoa(i+1), b.X+labelWidth
		}
		c.Faults = append(c.Faults, b)
	}
	for _, p := range r.Unprotected {
		c.Unprotected = append(c.Unprotected, r.band(p.Began, cmp.Or(p.Ended, r.Ended), p.label()))
	}
	for _, f := range r.Failovers {
		c.Failovers = append(c.Failovers, tick{r.x(f.At), f.label()})
	}
	return c
}

func (r *Result) band(began, ended time.Time, title string) band {
	return band{X: r.x(began), Width: max(r.x(ended)-r.x(began), 1.5), Title: title}
}

func (p Period) label() string { return p.Workspace + " had no ready standby" }

func (f Failover) label() string {
	return fmt.Sprintf("%s failed over from %s to %s", f.Workspace, f.From, f.To)
}

// standbyEvent is a row in the table of failovers and unprotected periods.
type standbyEvent struct {
	Began, Ended time.Time // a failover has no end
	Text         string
}

func (r *Result) standbyEvents() (events []standbyEvent) {
	for _, f := range r.Failovers {
		events = append(events, standbyEvent{Began: f.At, Text: f.label()})
	}
	for _, p := range r.Unprotected {
		events = append(events, standbyEvent{p.Began, cmp.Or(p.Ended, r.Ended), p.label()})
	}
	slices.SortStableFunc(events, func(a, b standbyEvent) int { return a.Began.Compare(b.Began) })
	return events
}

// path draws a level for each sample, and leaves a gap where there is no value.
func (r *Result) path(y func(check.Sample) (float64, bool)) string {
	var b strings.Builder
	pen := "M"
	for _, s := range r.Series {
		if s.At.Add(r.Step).After(r.Ended) && s.Failed == 0 { // an incomplete interval would look like a drop
			break
		}
		at, ok := y(s)
		if !ok {
			pen = "M"
			continue
		}
		fmt.Fprintf(&b, "%s%.1f %.1fH%.1f", pen, r.x(s.At), at, r.x(s.At.Add(r.Step)))
		pen = "L"
	}
	return b.String()
}
