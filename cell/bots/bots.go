// Package bots is a placeholder.
package bots

// Service is a placeholder.
type Service struct{}
