package chat

import "time"

// The range of a workspace's maximum session age, in seconds.
const (
	SessionAgeSecondsMin = 60
	SessionAgeSecondsMax = 365 * 24 * 60 * 60
)

// MaxSessionAge returns the policy's maximum session age, or 0 if it has none.
func (p SignInPolicy) MaxSessionAge() time.Duration {
	if p.MaxSessionAgeSeconds == nil {
		return 0
	}
	return time.Duration(*p.MaxSessionAgeSeconds) * time.Second
}
