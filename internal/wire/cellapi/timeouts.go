package cellapi

import "time"

const (
	// HeaderTimeout is the time in milliseconds for which the edge will wait for the response. It is
	// relative, so clocks need not agree. Older edges omit it, and older cells ignore it.
	HeaderTimeout = HeaderPrefix + "Timeout"
	// HeaderOverloaded marks a response in which admission control refuses the request. The edge does not
	// repeat such a request on another gateway.
	HeaderOverloaded = HeaderPrefix + "Overloaded"
)

// PathOpenDM is the route that opens a direct conversation. The first time, that takes about ten directory
// calls in sequence, so it has OpenDMTimeout in place of the usual 10 s.
const (
	PathOpenDM    = "/api/v1/dms"
	OpenDMTimeout = 45 * time.Second
)
