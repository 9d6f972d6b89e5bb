package roles

import (
	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/disk"
)

// registerHostMetrics adds what somebody has to look after before it ends: the disk and the certificates.
func (p Process) registerHostMetrics(r *prometheus.Registry, certs []certificate) {
	r.MustRegister(&diskCollector{
		dir:  p.Dir,
		free: prometheus.NewDesc("parley_disk_free_bytes", "What can still be written to the disk that the role's directory is on.", nil, nil),
		size: prometheus.NewDesc("parley_disk_size_bytes", "The size of that disk.", nil, nil),
	})
	registerExpiryMetrics(r, certs)
}

// diskCollector is the disk as it is when somebody asks.
type diskCollector struct {
	dir        string
	free, size *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (r *diskCollector) Describe(to chan<- *prometheus.Desc) {
	to <- r.free
	to <- r.size
}

// Collect implements prometheus.Collector. A disk that can't be asked is left out.
func (r *diskCollector) Collect(to chan<- prometheus.Metric) {
	free, size, err := disk.Room(r.dir)
	if err != nil {
		return
	}
	to <- prometheus.MustNewConstMetric(r.free, prometheus.GaugeValue, float64(free))
	to <- prometheus.MustNewConstMetric(r.size, prometheus.GaugeValue, float64(size))
}
