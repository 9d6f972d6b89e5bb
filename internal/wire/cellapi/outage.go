package cellapi

import "time"

// OutageRetry is the retry delay with which a gateway refuses sessions during an outage that only an
// operator can end. An edge passes the reason for such a refusal on to the client.
const OutageRetry = 10 * time.Second
