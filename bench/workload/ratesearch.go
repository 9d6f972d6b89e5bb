package workload

import "math"

// Limits of a search for the highest rate.
const (
	firstRate = 500
	minRate   = 10
	maxRate   = 1 << 20
	// Short trials double the rate until one fails, and then bisect to within shortPrecision.
	shortPrecision = 1.1
	// Sustained trials lower the rate by sustainedStep until one passes, and then bisect to within
	// sustainedPrecision. The search gives up if none of the first maxSustainedRates rates passes,
	// which also limits the bisection to about three more rates.
	sustainedStep      = 0.8
	sustainedPrecision = 1.15
	maxSustainedRates  = 6
)

// rateSearch finds the highest rate that a server sustains. Short trials find an upper bound, and
// only a sustained trial can establish the result. The caller runs the trial that rate and
// sustained describe and reports its outcome.
type rateSearch struct {
	rate      int
	sustained bool
	done      bool

	passed, failed int // highest passed and lowest failed rate of this phase; 0 = none
	retrying       bool
	sustainedRates int // rates decided by sustained trials
}

func newRateSearch() *rateSearch { return &rateSearch{rate: firstRate} }

// result returns the highest rate that passed a sustained trial, or 0 if none did.
func (s *rateSearch) result() int { return s.passed }

// record takes the outcome of a trial and chooses the next one. A failed short trial is repeated once unless it
// overloaded the server, because one stall of the machine can decide its p99. A sustained trial is never
// repeated, because the result would be the better of two.
func (s *rateSearch) record(passed, overloaded bool) {
	if s.retrying = !passed && !s.retrying && !s.sustained && !overloaded; s.retrying {
		return
	}
	if passed {
		s.passed = s.rate
	} else {
		s.failed = s.rate
	}
	if s.sustained {
		s.nextSustained()
	} else {
		s.nextShort()
	}
}

func (s *rateSearch) nextShort() {
	switch {
	case s.passed == 0:
		s.rate /= 2
		s.done = s.rate < minRate
	case s.failed == 0 && s.rate < maxRate:
		s.rate *= 2
	case s.failed == 0 || s.within(shortPrecision):
		*s = rateSearch{rate: s.passed, sustained: true}
	default:
		s.bisect()
	}
}

func (s *rateSearch) nextSustained() {
	s.sustainedRates++
	switch {
	case s.failed == 0 || s.passed > 0 && s.within(sustainedPrecision):
		s.done = true
	case s.passed == 0: // the steps grow, because short trials can overestimate a server severalfold
		s.rate = int(float64(s.rate) * math.Pow(sustainedStep, float64(s.sustainedRates)))
		s.done = s.rate < minRate || s.sustainedRates == maxSustainedRates
	default:
		s.bisect()
	}
}

func (s *rateSearch) within(precision float64) bool {
	return float64(s.failed) <= float64(s.passed)*precision+1
}

func (s *rateSearch) bisect() {
	s.rate = int(math.Round(math.Sqrt(float64(s.passed) * float64(s.failed))))
}
