package notify

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// A delivery takes about 250 bytes. Beyond these limits new ones fail, because waiting for room would
// let a dead provider delay the others.
const (
	workspaceBacklogMax = 250_000 // for one workspace and provider
	totalBacklogMax     = 1_000_000
	// backlogReserve is what a workspace can always queue for a provider.
	backlogReserve = 1000
)

// kindPlanner labels the posts whose recipients are not resolved yet.
const kindPlanner = "planner"

func metricKinds() []string {
	return []string{chat.DeviceWebPush, chat.DeviceAPNs, chat.DeviceFCM, kindEmail, kindPlanner}
}

// ticket is an item's place in the backlog.
type ticket struct {
	place    topology.Place
	provider provider
	incident bool // counted separately, so that other messages leave room for it
	due      time.Time
}

// backlog counts the unfinished items, to bound them and to report them as metrics.
type backlog struct {
	size, age *prometheus.Desc

	mu      sync.Mutex
	total   int
	byOwner map[ticket]int // due is zero
	byDue   map[dueKey]int
}

type dueKey struct {
	kind   string
	second int64
}

func newBacklog() *backlog {
	labels := []string{"provider"}
	return &backlog{
		size:    prometheus.NewDesc("parley_notifications_backlog", "Notifications that are due and not finished, including retries.", labels, nil),
		age:     prometheus.NewDesc("parley_notifications_backlog_age_seconds", "How long the oldest unfinished notification has been due.", labels, nil),
		byOwner: map[ticket]int{}, byDue: map[dueKey]int{},
	}
}

// add counts an item, which the caller must remove later, and reports whether it exceeds a limit.
func (b *backlog) add(t ticket) (full bool) {
	own, total := b.change(t, 1)
	return own > workspaceBacklogMax || total > totalBacklogMax && own > backlogReserve
}

func (b *backlog) remove(t ticket) { b.change(t, -1) }

func (b *backlog) change(t ticket, delta int) (own, total int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total += delta
	addCount(b.byDue, dueKey{t.provider.kind, t.due.Unix() + 1}, delta) // rounded up
	return addCount(b.byOwner, ticket{place: t.place, provider: t.provider, incident: t.incident}, delta), b.total
}

func addCount[K comparable](counts map[K]int, key K, delta int) int {
	n := counts[key] + delta
	if counts[key] = n; n == 0 {
		delete(counts, key)
	}
	return n
}

// Describe implements prometheus.Collector.
func (b *backlog) Describe(to chan<- *prometheus.Desc) {
	to <- b.size
	to <- b.age
}

// Collect implements prometheus.Collector.
func (b *backlog) Collect(to chan<- prometheus.Metric) {
	now, sizes, ages := time.Now().Unix(), map[string]int{}, map[string]int64{}
	b.mu.Lock()
	for key, n := range b.byDue {
		if key.second <= now {
			sizes[key.kind] += n
			ages[key.kind] = max(ages[key.kind], now-key.second)
		}
	}
	b.mu.Unlock()
	for _, kind := range metricKinds() {
		to <- prometheus.MustNewConstMetric(b.size, prometheus.GaugeValue, float64(sizes[kind]), kind)
		to <- prometheus.MustNewConstMetric(b.age, prometheus.GaugeValue, float64(ages[kind]), kind)
	}
}
