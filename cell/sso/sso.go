// Package sso is a placeholder.
package sso

// Service is a placeholder.
type Service struct{}
