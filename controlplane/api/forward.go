package api

import (
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"

	"parley/internal/auth/pki"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/operator"
	"parley/internal/problem"
)

// forwardedFor returns the original client address of a forwarded request. The header is trusted
// only from control nodes.
func forwardedFor(r *http.Request) (from string, ok bool) {
	from = r.Header.Get(headerFrom)
	return from, from != "" && fromControlNode(r)
}

// fromControlNode reports whether the request was sent with a control node's certificate.
func fromControlNode(r *http.Request) bool {
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return false
	}
	id, err := pki.PeerIdentity(*r.TLS)
	return err == nil && id.Role == pki.RoleControl
}

// clientAddr returns the address of the original client.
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

// forwardToLeader proxies the requests that this node cannot serve to the leader.
func (a *Server) forwardToLeader(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		describes := r.URL.Path == machinev1connect.MachineServiceDescribeProcedure         // that is how a machine learns of its removal
		if err := a.n.Local.Check(); err != nil && (!describes || !a.n.Local.IsRemoved()) { // its state is empty or out of date
			a.writeError(w, r, problem.New(problem.Unavailable, "node %s cannot serve requests: %s", a.n.Config.ID, problem.Show(err)))
			return
		}
		members := a.n.Members()
		if _, ok := members.Find(a.n.Config.ID); !ok && !describes {
			a.writeError(w, r, problem.New(problem.Unavailable, "node %s is not a member of the cluster; try another node", a.n.Config.ID))
			return
		}
		_, id := a.n.Raft.LeaderWithID()
		// A fault may be why there is no leader, or why the disk is stalled.
		local := servedLocally(r) || r.URL.Path == controlv1connect.ControlServiceEndFaultsProcedure && (id == "" || a.n.Stall.Active())
		if a.n.Stall.Active() && !local {
			a.writeError(w, r, problem.New(problem.Unavailable, "this node's disk is stalled; try another node"))
			return
		}
		if local || string(id) == a.n.Config.ID {
			next.ServeHTTP(w, r)
			return
		}
		p, ok := members.Find(string(id))
		target, err := url.Parse(p.APIURL)
		_, forwarded := forwardedFor(r) // prevents a loop between two nodes that each consider the other the leader
		if !ok || p.APIURL == "" || err != nil || forwarded {
			a.writeError(w, r, problem.New(problem.Unavailable, "there is no leader at the moment; try again"))
			return
		}
		proxy := httputil.ReverseProxy{
			Transport: a.n.PeerHTTP, FlushInterval: -1,
			Rewrite: func(p *httputil.ProxyRequest) {
				p.SetURL(target)
				p.Out.Header.Set(headerFrom, clientAddr(p.In))
				p.Out.Header.Del("Origin") // this node has already handled CORS
				p.Out.Header.Set(operator.HeaderRequest, requestID(p.In.Context()))
			},
			ModifyResponse: func(r *http.Response) error {
				r.Header.Del(operator.HeaderRequest) // this node has already set it on the response
				return nil
			},
			ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
				a.n.Log.Warn("failed to forward request to leader", "call", path.Base(r.URL.Path), "request", requestID(r.Context()), "leader", p.ID, "err", err)
				a.writeError(w, r, proxyError(err))
			},
		}
		proxy.ServeHTTP(w, r)
	})
}

func proxyError(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" { // no byte was sent
		return problem.Wrap(err, problem.Unavailable, "cannot reach the leader; try again")
	}
	return problem.Wrap(err, problem.Unknown, "the leader did not respond; the change may have been applied, so check before retrying")
}

// servedLocally reports whether a request can be served without the leader.
func servedLocally(r *http.Request) bool {
	switch r.URL.Path {
	case controlv1connect.ControlServiceGetStatusProcedure, controlv1connect.ControlServiceWatchProcedure,
		controlv1connect.ControlServiceListPeersProcedure, machinev1connect.MachineServiceDescribeProcedure,
		machinev1connect.MachineServiceRecoverProcedure, machinev1connect.JoinServiceGetAuthorityProcedure, machinev1connect.MachineServiceSetAuthorityProcedure:
		return true
	}
	return r.Header.Get(HeaderConsistency) == "stale" && isReadOnly(r.URL.Path)
}

// isReadOnly reports whether an RPC is read-only, based on its name.
func isReadOnly(procedure string) bool {
	name := procedure[strings.LastIndexByte(procedure, '/')+1:]
	for _, verb := range []string{"Get", "List", "Explain"} {
		if strings.HasPrefix(name, verb) {
			return true
		}
	}
	return false
}
