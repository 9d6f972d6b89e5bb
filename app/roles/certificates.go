package roles

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/lifecycle"
	"parley/internal/pki"
)

const (
	// certReloadInterval is how soon new files count.
	certReloadInterval = time.Minute
	// expiryWarnPeriod is when the log begins to tell of a certificate's end, once a day.
	expiryWarnPeriod   = 30 * 24 * time.Hour
	expiryWarnInterval = 24 * time.Hour
)

// certificate is one that a process uses, and can take anew.
type certificate struct {
	kind    string // role, authority or clients
	setting string // where its files are
	expiry  func() time.Time
	reload  func() (renewed bool, err error)
}

// certificatesOf are a role's own, and its authority's.
func certificatesOf(b *pki.Bundle) []certificate {
	roleExpiry := func() time.Time { t, _ := b.Ends(); return t }
	caExpiry := func() time.Time { _, t := b.Ends(); return t }
	out := []certificate{{"role", "cert_dir", roleExpiry, b.Renew}}
	if !caExpiry().IsZero() {
		out = append(out, certificate{"authority", "cert_dir", caExpiry, nil}) // its file is read with the role's
	}
	return out
}

// registerExpiryMetrics adds until when certificates are good to the metrics.
func registerExpiryMetrics(r *prometheus.Registry, all []certificate) {
	for _, c := range all {
		r.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "parley_certificate_end_timestamp_seconds", Help: "Until when a certificate is good that the process uses: the role's, its authority's, or the one for clients.",
			ConstLabels: prometheus.Labels{"certificate": c.kind},
		}, func() float64 { return float64(c.expiry().Unix()) }))
	}
}

// certReloader takes certificates anew when their files change, and says in time when one ends. What is
// connected stays so: only new connections see the new ones.
func certReloader(all []certificate, log *slog.Logger) lifecycle.Part {
	return lifecycle.Part{Name: "certificates", Run: func(ctx context.Context, ready func()) error {
		ready()
		lastErrs, warned := make([]string, len(all)), make([]time.Time, len(all))
		for t := time.NewTicker(certReloadInterval); ; {
			for i, c := range all {
				lastErrs[i] = c.tryReload(log, lastErrs[i])
				if now := time.Now(); c.expiry().Sub(now) < expiryWarnPeriod && now.Sub(warned[i]) >= expiryWarnInterval {
					warned[i] = now
					log.Warn("a certificate ends soon, and nobody connects to this process then: put a new one in place", "certificate", c.kind, "setting", c.setting, "ends", c.expiry())
				}
			}
			select {
			case <-t.C:
			case <-ctx.Done():
				t.Stop()
				return nil
			}
		}
	}}
}

// tryReload takes a certificate anew if it can. It returns the fault that it has told of, so that each is told once.
func (c certificate) tryReload(log *slog.Logger, lastErr string) string {
	if c.reload == nil {
		return ""
	}
	renewed, err := c.reload()
	switch {
	case err != nil && err.Error() != lastErr:
		log.Warn("a new certificate can't be used; the old one counts", "certificate", c.kind, "setting", c.setting, "err", err)
	case renewed:
		log.Info("a new certificate counts from now on", "certificate", c.kind, "ends", c.expiry())
	}
	if err != nil {
		return err.Error()
	}
	return ""
}
