package operator

// AuditStopFaults is the audit log's action for a request to end all faults. A running drill aborts when it sees one.
const AuditStopFaults = "fault.stop"
