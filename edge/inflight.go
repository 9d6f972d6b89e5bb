package edge

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/admission"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// slotBytes is the memory that one slot of a request or a response stands for.
	slotBytes = 32 << 10
	// A request takes a slot from before its body is read until its response is sent. A workspace may not
	// use all of the 2,048 streams of a gateway's connection.
	requestSlots, requestSlotsPerWorkspace, requestSlotsPerUser = 4096, 1024, 256
	// requestsWaitingMax lets 5,000 users of one workspace reload at once.
	requestsWaitingMax = 1 << 16
	// A response of more than slotBytes also takes slots while it is sent. Those that wait are already in memory.
	responseSlots, responseSlotsPerUser, responsesWaitingMax = 4096, 1024, 4096
	// streamWindowBytes is the most that the transport buffers of a response that the edge is not reading.
	streamWindowBytes = 4 << 20
	// queueTimeout limits the wait for a slot.
	queueTimeout = 10 * time.Second
	// anonymous is the user whose turn all of a workspace's requests without a credential share.
	anonymous topology.UserID = "@anonymous"
)

// fairQueue is an admission.Queue that counts its refusals.
type fairQueue struct {
	queue   *admission.Queue
	refused prometheus.Counter
}

func newFairQueue(m *metrics, limit string, cfg admission.Config) fairQueue {
	return fairQueue{admission.NewQueue(cfg), m.limited.WithLabelValues(limit)}
}

// acquire waits for the user's turn. The caller must release the slot.
func (q fairQueue) acquire(ctx context.Context, user userKey, bytes int) (*admission.Slot, error) {
	slot, err := q.queue.Acquire(ctx, admission.Request{Workspace: user.workspace, User: user.user, Bytes: bytes})
	switch {
	case err == nil:
	case ctx.Err() != nil:
		err = problem.Wrap(err, problem.Unavailable, "the request timed out or was canceled while it was queued; try again")
	default:
		q.refused.Inc()
	}
	return slot, err
}

// inFlight limits the requests that the edge is proxying, and their memory. Slow clients hold their slots
// for long, so a workspace below its share never waits for those of another.
type inFlight struct{ requests, responses fairQueue }

func newInFlight(m *metrics) inFlight {
	return inFlight{
		requests: newFairQueue(m, "requests_in_flight", admission.Config{
			What: "requests", Slots: requestSlots, BytesPerSlot: slotBytes, WorkspaceSlots: requestSlotsPerWorkspace, UserSlots: requestSlotsPerUser,
			MinShare: 32, MaxWait: queueTimeout, MaxWaiting: requestsWaitingMax,
		}),
		responses: newFairQueue(m, "response_memory", admission.Config{
			What: "large responses", Slots: responseSlots, BytesPerSlot: slotBytes, UserSlots: responseSlotsPerUser,
			MinShare: 32, MaxWait: queueTimeout, MaxWaiting: responsesWaitingMax,
		}),
	}
}

// admitRequest waits until the edge may read and forward a request.
func (f inFlight) admitRequest(r *http.Request, user userKey) (*admission.Slot, error) {
	size := bodyMax(r.URL.Path)
	switch {
	case r.ContentLength > size: // readBody will discard it
		size = 0
	case r.ContentLength >= 0:
		size = r.ContentLength
	}
	return f.requests.acquire(r.Context(), user, int(size))
}

// admitResponse waits until the edge may hold a response for as long as the client takes to read it. The
// response to a write is always admitted, because a refusal would mean that the write was not applied.
func (f inFlight) admitResponse(r *http.Request, user userKey, res cellResponse) (release func(), err error) {
	size := len(res.head)
	if size <= slotBytes || r.Method != http.MethodGet {
		return func() {}, nil
	}
	if size == responseBufferBytes {
		size += streamWindowBytes
	}
	slot, err := f.responses.acquire(r.Context(), user, size)
	if err != nil {
		return nil, err
	}
	return slot.Release, nil
}

// sendInTurn sends a request that the edge makes for a client, and holds a slot until the response begins.
func (e *Edge) sendInTurn(ctx context.Context, user topology.UserID, req cellRequest) (cellResponse, error) {
	slot, err := e.inFlight.requests.acquire(ctx, userKey{req.workspace, user}, len(req.body))
	if err != nil && user == anonymous { // to a client that signs in, Exhausted means too many attempts
		err = &problem.Error{
			Kind: problem.Unavailable, Msg: "this edge is busy with other sign-ins; try again", RetryAfter: time.Duration(problem.RetryAfterSeconds(err)) * time.Second,
		}
	}
	if err != nil {
		return cellResponse{}, err
	}
	defer slot.Release()
	return e.cells.send(ctx, req)
}
