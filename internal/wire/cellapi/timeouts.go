package cellapi

import "time"

const (
	// HeaderTimeout is the time in milliseconds for which the edge will wait for the response. It is
	// relative, so clocks need not agree.
	HeaderTimeout = HeaderPrefix + "Timeout"
	// HeaderOverloaded marks a response in which admission control refuses the request. The edge does not
	// repeat such a request on another gateway.
	HeaderOverloaded = HeaderPrefix + "Overloaded"
)

// The timeouts of a post. Each step gives up before its caller does, so that the client learns that its post was
// refused instead of an unknown outcome.
const (
	// EdgeTimeout is how long an edge waits for the response to a request, including all retries.
	EdgeTimeout = 10 * time.Second
	// GatewayTimeout limits a call that a gateway makes for a session.
	GatewayTimeout = EdgeTimeout - 2*time.Second
)

// PathOpenDM is the route that opens a direct conversation. The first time, that takes about ten directory
// calls in sequence, so it has OpenDMTimeout in place of EdgeTimeout.
const (
	PathOpenDM    = "/api/v1/dms"
	OpenDMTimeout = 45 * time.Second
)
