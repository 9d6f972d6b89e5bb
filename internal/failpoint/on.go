//go:build failpoints

package failpoint

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"time"

	"parley/internal/problem"
)

// Enabled reports whether this build supports fault injection.
const Enabled = true

type rule struct {
	Order
	wait    time.Duration
	hits    int
	removed chan struct{} // closed when the rule is removed
}

var (
	mu     sync.Mutex
	rules  []*rule
	clocks = map[string]*clock{}
)

// match returns the first active rule for the failpoint that has one of the given actions, and
// counts a hit. It returns nil if there is none.
func match(name, instance string, actions ...string) *rule {
	mu.Lock()
	defer mu.Unlock()
	for _, o := range rules {
		if (o.Name != name && o.Name != Everywhere) || (o.Of != "" && o.Of != instance) || (o.Count > 0 && o.hits >= o.Count) {
			continue
		}
		if slices.Contains(actions, o.Do) {
			o.hits++
			return o
		}
	}
	return nil
}

// At evaluates a failpoint, which may block, sleep, kill the process or return an injected error.
func At(ctx context.Context, name, instance string) error {
	o := match(name, instance, "block", "delay", "error", "crash")
	if o == nil {
		return nil
	}
	switch o.Do {
	case "crash":
		_ = syscall.Kill(syscall.Getpid(), syscall.SIGKILL)
		select {}
	case "error":
		return problem.New(problem.Unavailable, "error injected at failpoint %s", name)
	case "delay":
		t := time.NewTimer(o.wait)
		defer t.Stop()
		select {
		case <-t.C:
		case <-o.removed:
		}
		return nil
	}
	select {
	case <-o.removed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Hang is like At but ignores deadlines, to simulate an operation that runs late after a long
// process pause.
func Hang(name, instance string) error { return At(context.Background(), name, instance) }

// Drop reports whether the caller should drop the message it is about to send.
func Drop(name, instance string) bool { return match(name, instance, "drop") != nil }

// Mutant reports whether the named deliberate bug is enabled.
func Mutant(name string) bool { return match(name, "", "mutate") != nil }

// Set activates a rule until undo is called.
func Set(o Order) (undo func(), err error) {
	a, err := arm(o)
	if err != nil {
		return nil, err
	}
	return func() { disarm(a) }, nil
}

// Crashed reports whether ctx was canceled with ErrCrash.
func Crashed(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrCrash) }

// clock is a component's clock, which a drill can shift or freeze.
type clock struct {
	shift  time.Duration
	frozen time.Time // zero while the clock is running
}

// Clock returns the clock of the given component.
func Clock(instance string) func() time.Time {
	mu.Lock()
	defer mu.Unlock()
	c := clocks[instance]
	if c == nil {
		c = &clock{}
		clocks[instance] = c
	}
	return func() time.Time {
		mu.Lock()
		defer mu.Unlock()
		if !c.frozen.IsZero() {
			return c.frozen
		}
		return time.Now().Add(c.shift)
	}
}

// Handler returns the failpoint HTTP handler: POST adds a rule, GET lists the rules and DELETE
// removes them all.
func Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodGet:
			list(w)
		case http.MethodDelete:
			reset()
			w.WriteHeader(http.StatusNoContent)
		case http.MethodPost:
			var o Order
			d := json.NewDecoder(http.MaxBytesReader(w, r.Body, 64<<10))
			d.DisallowUnknownFields()
			if err := d.Decode(&o); err != nil {
				problem.Write(w, problem.Wrap(err, problem.Invalid, "invalid failpoint in request body: %v", err))
				return
			}
			if _, err := arm(o); err != nil {
				problem.Write(w, err)
				return
			}
			w.WriteHeader(http.StatusNoContent)
		default:
			problem.Write(w, problem.New(problem.Method, "method must be GET, POST or DELETE"))
		}
	})
}

func arm(o Order) (*rule, error) {
	a := &rule{Order: o, removed: make(chan struct{})}
	if o.For != "" {
		var err error
		if a.wait, err = time.ParseDuration(o.For); err != nil {
			return nil, problem.Field("for", "%v", err)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if o.Name == ClockName {
		c := clocks[o.Of]
		switch {
		case c == nil:
			return nil, problem.Field("of", "no clock is registered for %q", o.Of)
		case o.Do == "freeze":
			c.frozen = time.Now().Add(c.shift)
		case o.Do == "shift":
			c.shift, c.frozen = a.wait, time.Time{}
		default:
			return nil, problem.Field("do", "must be shift or freeze for a clock")
		}
		return a, nil
	}
	switch o.Do {
	case "block", "delay", "error", "drop", "crash", "mutate":
		rules = append(rules, a)
		return a, nil
	default:
		return nil, problem.Field("do", "must be block, delay, error, drop, crash or mutate")
	}
}

// disarm removes one rule.
func disarm(a *rule) {
	mu.Lock()
	defer mu.Unlock()
	if c := clocks[a.Of]; a.Name == ClockName && c != nil {
		c.shift, c.frozen = 0, time.Time{}
	}
	if i := slices.Index(rules, a); i >= 0 {
		rules = slices.Delete(rules, i, i+1)
		close(a.removed)
	}
}

func reset() {
	mu.Lock()
	defer mu.Unlock()
	for _, o := range rules {
		close(o.removed)
	}
	rules = nil
	for _, c := range clocks {
		c.shift, c.frozen = 0, time.Time{}
	}
}

func list(w http.ResponseWriter) {
	type line struct {
		Order
		Hits int `json:"hits"`
	}
	mu.Lock()
	out := []line{}
	for _, o := range rules {
		out = append(out, line{o.Order, o.hits})
	}
	mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(out) // the client may have disconnected
}
