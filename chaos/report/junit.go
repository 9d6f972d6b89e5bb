package report

import (
	"encoding/xml"
	"io"
	"time"

	"parley/chaos/check"
)

type junitSuite struct {
	XMLName   xml.Name    `xml:"testsuite"`
	Name      string      `xml:"name,attr"`
	Tests     int         `xml:"tests,attr"`
	Failures  int         `xml:"failures,attr"`
	Errors    int         `xml:"errors,attr"`
	Time      float64     `xml:"time,attr"`
	Timestamp string      `xml:"timestamp,attr"`
	Cases     []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// WriteJUnit writes one test case for the verdict and one per guarantee. An inconclusive one is an error, so
// that CI does not count it as passed.
func (r *Result) WriteJUnit(w io.Writer) error {
	suite := junitSuite{Name: r.Drill, Time: r.Ended.Sub(r.Began).Round(time.Millisecond).Seconds(), Timestamp: r.Began.UTC().Format("2006-01-02T15:04:05")}
	add := func(name string, failed, inconclusive bool, m junitMessage) {
		c := junitCase{Name: name, Class: r.Drill}
		switch {
		case failed:
			c.Failure = &m
			suite.Failures++
		case inconclusive:
			c.Error = &m
			suite.Errors++
		}
		suite.Tests++
		suite.Cases = append(suite.Cases, c)
	}
	add("verdict", r.Verdict == Failed || r.Verdict == Aborted, r.Verdict == Inconclusive, junitMessage{r.Reason, Statement(r.Broken, r.Remedy)})
	for _, g := range r.Guarantees {
		add(g.Name, g.Verdict == check.Violated, g.Verdict == check.Inconclusive, junitMessage{g.First, g.Description})
	}
	b, err := xml.MarshalIndent(struct {
		XMLName xml.Name `xml:"testsuites"`
		Suite   junitSuite
	}{Suite: suite}, "", "  ")
	if err == nil {
		_, err = io.WriteString(w, xml.Header+string(b)+"\n")
	}
	return err
}
