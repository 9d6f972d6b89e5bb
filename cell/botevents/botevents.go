// Package botevents is a placeholder.
package botevents

// Service is a placeholder.
type Service struct{}
