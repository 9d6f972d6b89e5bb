package controlplane

import (
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"

	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/pki"
	"parley/internal/problem"
)

// forwardedFor reports whether another node sent a request on, and for whom: only a
// node's word counts.
func forwardedFor(r *http.Request) (from string, ok bool) {
	from = r.Header.Get(headerFrom)
	return from, from != "" && fromControlNode(r)
}

// fromControlNode reports whether another node of the control plane asks.
func fromControlNode(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return false
	}
	id, err := pki.PeerIdentity(*r.TLS)
	return err == nil && id.Role == pki.RoleControl
}

// clientAddr is the caller's address.
func clientAddr(r *http.Request) string {
	if addr, ok := forwardedFor(r); ok {
		return addr
	}
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	return host
}

// forwardToLeader passes on to the leader what this node can't answer itself.
func (a *api) forwardToLeader(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, id := a.n.raft.LeaderWithID()
		if a.n.stall.active() && !servedLocally(r) {
			a.writeError(w, r, problem.New(problem.Unavailable, "this node's disk stalls; ask another"))
			return
		}
		if servedLocally(r) || string(id) == a.n.cfg.ID {
			next.ServeHTTP(w, r)
			return
		}
		p, ok := a.n.cfg.peer(string(id))
		target, err := url.Parse(p.APIURL)
		_, forwarded := forwardedFor(r) // two nodes that take each other for the leader
		if !ok || err != nil || forwarded {
			a.writeError(w, r, problem.New(problem.Unavailable, "there is no leader now; try again"))
			return
		}
		proxy := httputil.ReverseProxy{
			Transport: a.proxy, FlushInterval: -1,
			Rewrite: func(p *httputil.ProxyRequest) {
				p.SetURL(target)
				p.Out.Header.Set(headerFrom, clientAddr(p.In))
				p.Out.Header.Del("Origin") // who was asked has answered for it
				p.Out.Header.Set(operator.HeaderRequest, requestID(p.In.Context()))
			},
			ModifyResponse: func(r *http.Response) error {
				r.Header.Del(operator.HeaderRequest) // it is in the answer already
				return nil
			},
			ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
				a.n.log.Warn("a call could not be passed on", "call", path.Base(r.URL.Path), "request", requestID(r.Context()), "leader", p.ID, "err", err)
				a.writeError(w, r, proxyError(err))
			},
		}
		proxy.ServeHTTP(w, r)
	})
}

func proxyError(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" { // no byte was sent
		return problem.Wrap(err, problem.Unavailable, "the leader can't be reached; try again")
	}
	return problem.Wrap(err, problem.Unknown, "the leader did not answer; look whether the change is there")
}

// servedLocally reports whether a call needs no leader.
func servedLocally(r *http.Request) bool {
	switch r.URL.Path {
	case controlv1connect.ControlServiceGetStatusProcedure, controlv1connect.ControlServiceWatchProcedure,
		controlv1connect.ControlServiceListPeersProcedure:
		return true
	}
	return r.Header.Get(HeaderConsistency) == "stale" && isReadOnly(r.URL.Path)
}

// isReadOnly reports whether a call changes nothing: its name says so.
func isReadOnly(procedure string) bool {
	name := procedure[strings.LastIndexByte(procedure, '/')+1:]
	for _, verb := range []string{"Get", "List", "Explain"} {
		if strings.HasPrefix(name, verb) {
			return true
		}
	}
	return false
}
