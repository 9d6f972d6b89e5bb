package edge

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// clientIP returns the client's address in its canonical form. It starts from the connection's peer, which a PROXY
// protocol header may have named, and follows X-Forwarded-For from the right through trusted proxies.
func (e *Edge) clientIP(r *http.Request) string {
	client, ok := parseHop(r.RemoteAddr)
	if !ok {
		return r.RemoteAddr
	}
	if !inRanges(e.cfg.Proxies, client) {
		return client.String()
	}
	// Quotes do not group elements, because a client could open one to hide the address that a proxy appends.
	hops := strings.FieldsFunc(strings.Join(r.Header.Values("X-Forwarded-For"), ","), func(c rune) bool {
		return c == ',' || c == ' ' || c == '\t'
	})
	for _, hop := range slices.Backward(hops) {
		ip, ok := parseHop(hop)
		if !ok { // such as "unknown"; the client may have written everything to its left
			break
		}
		if client = ip; !inRanges(e.cfg.Proxies, client) {
			break
		}
	}
	return client.String()
}

// parseHop parses an IP address with optional quotes, brackets, zone and port. It converts an IPv4-mapped address to IPv4.
func parseHop(hop string) (netip.Addr, bool) {
	hop = strings.Trim(hop, `"`)
	ip, err := netip.ParseAddr(withoutBrackets(hop))
	if host, port, found := strings.CutLast(hop, ":"); err != nil && found {
		if _, err = strconv.ParseUint(port, 10, 16); err == nil {
			ip, err = netip.ParseAddr(withoutBrackets(host)) // some proxies omit the brackets of an IPv6 address
		}
	}
	return ip.Unmap().WithZone(""), err == nil
}

func withoutBrackets(host string) string {
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		return host[1 : len(host)-1]
	}
	return host
}

// inRanges reports whether one of the ranges contains ip.
func inRanges(ranges []netip.Prefix, ip netip.Addr) bool {
	ip = ip.Unmap().WithZone("")
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(ip) })
}
