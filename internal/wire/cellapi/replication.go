package cellapi

// Paths that a cell's processes call on the gateways of a partner cell.
const (
	// PathConfirmations takes a POST of changes for the standby to store, and streams a result for
	// each. Package standby defines the encoding.
	PathConfirmations = PathReplication + "/confirmations"
	// PathConfirmationStream takes a POST whose body carries any number of such requests. Earlier
	// releases do not serve it.
	PathConfirmationStream = PathConfirmations + "/stream"
	// PathHeartbeat returns a Heartbeat.
	PathHeartbeat = PathReplication + "/heartbeat"
)

// Heartbeat is a cell's response to a partner cell's health check.
type Heartbeat struct {
	Unwritable string `json:"unwritable,omitempty"` // as in ReplicationReport
}
