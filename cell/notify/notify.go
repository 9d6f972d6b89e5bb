// Package notify sends push and email notifications to users who are away.
package notify

// Service manages notification settings and devices.
type Service struct{}
