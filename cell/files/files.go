// Package files stores uploaded files and attaches them to messages.
package files

// Service manages a cell's files.
type Service struct{}
