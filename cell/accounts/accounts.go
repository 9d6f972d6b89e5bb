// Package accounts is a placeholder.
package accounts

// Service is a placeholder.
type Service struct{}
