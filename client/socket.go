package client

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/gorilla/websocket"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Socket is a WebSocket connection to /connect. Read must be called from one goroutine. Send is
// safe for concurrent use.
type Socket struct {
	ws          *websocket.Conn
	conn        *conn
	to          route
	nearerFound <-chan struct{} // see endpoints.nearer
	machineURL  string          // of the edge that accepted the socket, if it has one
	readTimeout time.Duration   // owned by the reading goroutine
	peeked      *peeked         // the next result of Read; owned by the reading goroutine
	writeMu     sync.Mutex      // gorilla allows one writer at a time
}

// peeked is an event that has been read ahead.
type peeked struct {
	raw []byte
	chat.Envelope
}

const (
	handshakeTimeout = 15 * time.Second
	writeTimeout     = 10 * time.Second
	// idleTimeout is how long a socket may receive nothing. The edge sends a ping or a pong every
	// 10 s.
	idleTimeout = 25 * time.Second
	// eventBytesMax limits the size of an event. A hello with 10,000 channels is about 1 MB.
	eventBytesMax = 4 << 20
)

// Dial opens a socket. If resume is true, the caller must call Resume before sending anything else,
// and receives only the hello until then.
func (c *Client) Dial(ctx context.Context, resume bool) (*Socket, error) {
	first, _ := c.endpoints.first()
	return route{c, first}.dial(ctx, url.Values{}, resume)
}

// route is one of a client's endpoints.
type route struct {
	*Client
	endpoint *endpoint
}

// dial opens a socket, and avoids the endpoint later if it fails.
func (r route) dial(ctx context.Context, query url.Values, resume bool) (*Socket, error) {
	u := *r.endpoint.url
	u.Scheme = map[string]string{"http": "ws", "https": "wss"}[u.Scheme]
	u.Path += "/connect"
	if resume {
		query.Set("resume", "1")
	}
	u.RawQuery = query.Encode()
	nearerFound := r.endpoints.nearerFound()
	s, err := r.dialURL(ctx, &u)
	if err != nil {
		if problem.Is(err, problem.Unavailable) && !errors.Is(ctx.Err(), context.Canceled) {
			r.endpoints.avoid(r.endpoint, "")
		}
		return nil, err
	}
	s.to, s.nearerFound = r, nearerFound
	return s, nil
}

func (c *Client) dialURL(ctx context.Context, u *url.URL) (*Socket, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	stop := func() bool { return true }
	var raw *conn
	connect := func(dialCtx context.Context, network, addr string) (_ net.Conn, err error) {
		if raw, err = c.dialer.dial(dialCtx, network, addr); err != nil {
			return nil, err
		}
		stop = context.AfterFunc(ctx, func() { _ = raw.Close() }) // after the dial, gorilla honors ctx's deadline but not its cancellation
		return raw, nil
	}
	d := websocket.Dialer{NetDialContext: connect, TLSClientConfig: c.tls, HandshakeTimeout: handshakeTimeout, ReadBufferSize: 16 << 10}
	ws, res, err := d.DialContext(ctx, u.String(), http.Header{"Authorization": {"Bearer " + c.token}})
	if !stop() && err == nil {
		err = ctx.Err() // cancellation has just closed the connection
	}
	if err != nil {
		if res != nil && errors.Is(err, websocket.ErrBadHandshake) {
			defer func() { _ = res.Body.Close() }()              // gorilla has already buffered the body
			if res.StatusCode == http.StatusServiceUnavailable { // the edge may be draining
				raw.avoid()
			}
			return nil, decodeProblem(res)
		}
		return nil, problem.Wrap(err, problem.Unavailable, "cannot open a WebSocket to %s", u.Host)
	}
	ws.SetReadLimit(eventBytesMax)
	c.noticeMachine(res.Header)
	s := &Socket{ws: ws, conn: raw, machineURL: res.Header.Get(chat.HeaderMachineURL), readTimeout: idleTimeout}
	pong := ws.PingHandler()
	ws.SetPingHandler(func(data string) error {
		_ = ws.SetReadDeadline(time.Now().Add(s.readTimeout)) // fails only on a closed socket, which the next read reports
		return pong(data)
	})
	return s, nil
}

// Read returns the next event's raw JSON and its decoded envelope.
func (s *Socket) Read() ([]byte, chat.Envelope, error) {
	if p := s.peeked; p != nil {
		s.peeked = nil
		return p.raw, p.Envelope, nil
	}
	var e chat.Envelope
	if err := s.ws.SetReadDeadline(time.Now().Add(s.readTimeout)); err != nil {
		return nil, e, problem.Wrap(err, problem.Unavailable, "the socket is closed")
	}
	_, b, err := s.ws.ReadMessage()
	if err != nil {
		if closed, ok := errors.AsType[*websocket.CloseError](err); ok {
			return nil, e, problem.Wrap(err, problem.Unavailable, "the edge closed the socket: %d %s", closed.Code, closed.Text)
		}
		if timedOut(err) {
			return nil, e, problem.Wrap(err, problem.Unavailable, "received no data from the edge for %v", s.readTimeout.Round(time.Millisecond))
		}
		return nil, e, problem.Wrap(err, problem.Unavailable, "the WebSocket connection was lost")
	}
	if err := json.Unmarshal(b, &e); err != nil {
		return nil, e, problem.Wrap(err, problem.Internal, "the edge sent an event that is not JSON")
	}
	return b, e, nil
}

// avoid makes later connections try the socket's machine last.
func (s *Socket) avoid() {
	s.conn.avoid()
	s.to.endpoints.avoid(s.to.endpoint, s.machineURL)
}

// readFirst returns the first event that is not a waiting event. After each of those, it calls onWaiting and allows
// initialOpenTimeout for the next, up to maxOpenTimeout in all.
func (s *Socket) readFirst(onWaiting func()) ([]byte, chat.Envelope, error) {
	for limit := time.Now().Add(maxOpenTimeout); ; {
		raw, e, err := s.Read()
		if err != nil || e.Type != chat.TypeWaiting {
			return raw, e, err
		}
		onWaiting()
		s.readTimeout = max(min(initialOpenTimeout, time.Until(limit)), time.Millisecond)
	}
}

// timedOut reports whether err is a network timeout.
func timedOut(err error) bool {
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout()
}

// Send sends a client frame.
func (s *Socket) Send(f chat.ClientFrame) error {
	b, err := json.Marshal(f)
	if err != nil {
		return problem.Wrap(err, problem.Invalid, "cannot encode the frame")
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	if err := s.ws.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return problem.Wrap(err, problem.Unavailable, "the socket is closed")
	}
	if err := s.ws.WriteMessage(websocket.TextMessage, b); err != nil {
		return problem.Wrap(err, problem.Unavailable, "the WebSocket connection was lost")
	}
	return nil
}

// ping asks the edge for a response that Read does not return.
func (s *Socket) ping() {
	_ = s.ws.WriteControl(websocket.PingMessage, nil, time.Now().Add(writeTimeout)) // the reader will also see a failure
}

// Resume sends the cursors: the last rev received for each channel and, under chat.UserCursor, for
// the channel list.
func (s *Socket) Resume(cursors map[topology.ChannelID]topology.Rev) error {
	if cursors == nil {
		cursors = map[topology.ChannelID]topology.Rev{}
	}
	return s.Send(chat.ClientFrame{Type: chat.TypeResume, Cursors: cursors})
}

// Close closes the socket and unblocks any pending Read.
func (s *Socket) Close() error {
	_ = s.ws.WriteControl(websocket.CloseMessage, // best effort: the peer may have disconnected
		websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Now().Add(time.Second))
	if err := s.ws.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
