package roles

import (
	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/disk"
)

// registerHostMetrics exports disk space and certificate expiry, which operators must monitor.
func (p Process) registerHostMetrics(r *prometheus.Registry, certs []certificate) {
	r.MustRegister(&diskCollector{
		dir:  p.Dir,
		free: prometheus.NewDesc("parley_disk_free_bytes", "Available space on the file system of the data directory, in bytes.", nil, nil),
		size: prometheus.NewDesc("parley_disk_size_bytes", "Total size of the file system of the data directory, in bytes.", nil, nil),
	})
	registerExpiryMetrics(r, certs)
}

// diskCollector reads disk usage on every scrape.
type diskCollector struct {
	dir        string
	free, size *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (r *diskCollector) Describe(to chan<- *prometheus.Desc) {
	to <- r.free
	to <- r.size
}

// Collect implements prometheus.Collector. It emits nothing if disk usage cannot be read.
func (r *diskCollector) Collect(to chan<- prometheus.Metric) {
	free, size, err := disk.Room(r.dir)
	if err != nil {
		return
	}
	to <- prometheus.MustNewConstMetric(r.free, prometheus.GaugeValue, float64(free))
	to <- prometheus.MustNewConstMetric(r.size, prometheus.GaugeValue, float64(size))
}
