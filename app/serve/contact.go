package serve

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	machinev1 "parley/internal/gen/parley/machine/v1"
)

const (
	// controlAddrsFile has further addresses of control nodes by machine name, until the agent has reached one.
	controlAddrsFile = "control-addresses.json"
	// noContactAfter is how long an agent must reach no control node before it reports that.
	noContactAfter = 10 * time.Second
)

// controlNodes is an agent's contact with its cluster. One request, which proves the agent's key, returns the current addresses
// and any certificates that are due. It goes to one control node, and to the next when that fails.
type controlNodes struct {
	server *server
	// certified holds the CAs of the control node that has issued the certificates at the time renewed. Only describe uses them.
	certified []byte
	renewed   time.Time

	mu       sync.Mutex
	current  string
	caller   string // the control node that has called the agent since the last failure
	failures int
	reached  time.Time
	failure  string // of the last request
}

func newControlNodes(s *server) *controlNodes {
	c := &controlNodes{server: s, certified: s.certs.bundles[agentCertDir].CAPEM(), reached: time.Now()}
	if all := c.candidates(); len(all) > 0 {
		c.current = all[0]
	}
	return c
}

// candidates returns all addresses that may have a control node. Those in the agent's region come first.
func (c *controlNodes) candidates() []string {
	var near, far []string
	for _, p := range c.server.current().Peers {
		if p.Nearby {
			near = append(near, p.ControlAddr)
		} else {
			far = append(far, p.ControlAddr)
		}
	}
	token, _ := c.server.joinToken() // it is optional after the join
	return withoutRepeats(slices.Concat(c.server.givenControlAddrs(), near, far, token.Addrs))
}

// givenControlAddrs returns the addresses in controlAddrsFile.
func (c Config) givenControlAddrs() []string {
	var given map[string]string
	_ = c.readJSON(controlAddrsFile, &given) // `parley node addresses` reports a file that cannot be read
	return slices.Sorted(maps.Values(given))
}

func withoutRepeats(addrs []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(addrs, func(addr string) bool {
		defer func() { seen[addr] = true }()
		return seen[addr]
	})
}

func (c *controlNodes) addr() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current
}

// calledBy records the address of a control node that has called the agent, and so is the first to try after a failure.
func (c *controlNodes) calledBy(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.caller = addr
}

// Do implements connect.HTTPClient.
func (c *controlNodes) Do(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Host, r.Host = c.addr(), ""
	return c.server.web.Do(r) //nolint:gosec // the address is a member's, and the server must have a control node's certificate
}

// describe returns the view of the control node in use, and installs the certificates in it. It moves on from a node that cannot
// reach a leader.
func (c *controlNodes) describe(ctx context.Context) *machinev1.DescribeResponse {
	s, addr := c.server, c.addr()
	request := s.describeRequest()
	if request.Certificates = s.certificateRequest(s.key); time.Since(c.renewed) < s.certs.interval() || !s.certs.due() {
		request.Authorities = c.certified
	}
	view, _, err := s.callDescribe(ctx, addr, request)
	if issued := view.GetCertificates(); issued != nil {
		c.install(issued, view.GetAuthorities())
	}
	if view.GetHasLeader() && recordOf(view, s.id.Name) != nil {
		c.record(nil, addr, false)
	} else {
		c.record(err, addr, true)
	}
	return view
}

func (c *controlNodes) install(issued *machinev1.Certificates, authorities []byte) {
	s := c.server
	if err := s.certs.install(func() error { return s.storeCertificates(s.id, issued) }); err != nil {
		s.log.Error("failed to renew the internal certificates; retrying", "err", err)
		return
	}
	if !bytes.Equal(c.certified, authorities) {
		s.log.Info("received the cluster's current CAs")
	}
	c.certified, c.renewed = authorities, time.Now()
}

// record notes the outcome of a request, and logs the beginning and the end of a long loss of contact.
func (c *controlNodes) record(err error, addr string, moveOn bool) {
	var all []string
	if moveOn {
		all = c.candidates()
	}
	was := c.noContact()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(all) > 0 && c.caller == "" {
		c.failures++
	}
	if len(all) > 0 {
		c.current, c.caller = cmp.Or(c.caller, all[c.failures%len(all)]), ""
	}
	switch {
	case err == nil && was != "":
		c.server.log.Info("reached a control machine again", "addr", addr)
		fallthrough
	case err == nil:
		c.reached, c.failure = time.Now(), ""
	case time.Since(c.reached) >= noContactAfter:
		if c.failure = fmt.Sprintf("%s (%s)", addr, describeFailure(err)); was == "" {
			c.server.log.Warn("cannot reach any control machine; if they have moved and cannot reach this one either, run the "+
				"`parley node addresses` command that `parley status` prints", "addrs", strings.Join(all, ", "), "err", c.failure)
		}
	}
}

// noContact returns why the agent has reached no control node for a while, or "".
func (c *controlNodes) noContact() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// deleteGivenAddrs deletes controlAddrsFile, once the agent has stored the cluster's own list.
func (c Config) deleteGivenAddrs() {
	_ = os.Remove(filepath.Join(c.Data, controlAddrsFile)) // it rarely exists, and an outdated one does no harm
}
