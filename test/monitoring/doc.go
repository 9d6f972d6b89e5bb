// Package monitoring checks deploy/monitoring and docs/runbooks against a running cluster, which
// must export every metric that the alert rules and dashboards query.
package monitoring
