package fault

import (
	"errors"
	"syscall"
)

// isRefused reports whether err was caused by an ICMP "port unreachable" message.
func isRefused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }
