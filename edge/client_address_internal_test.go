package edge

import (
	"net/http"
	"net/netip"
	"testing"
)

func TestClientIP(t *testing.T) {
	e := &Edge{cfg: Config{Proxies: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fe80::/64")}}}
	check := func(peer, want string, lines ...string) {
		t.Helper()
		if got := e.clientIP(&http.Request{RemoteAddr: peer, Header: http.Header{"X-Forwarded-For": lines}}); got != want {
			t.Errorf("from %s with %q: got %s, want %s", peer, lines, got, want)
		}
	}
	clients := map[string][]string{
		"192.0.2.1": {
			"192.0.2.1", "192.0.2.1:51234", `"192.0.2.1:80"`, "::ffff:192.0.2.1", "[::ffff:c000:201]:80", "::ffff:192.0.2.1:51234",
		},
		"2001:db8::1": {
			"2001:db8::1", "2001:DB8:0::1", "[2001:db8::1]", `"[2001:db8::1]:80"`, "2001:db8::1%eth0", "2001:db8::1:51234",
			"2001:db8:0:0:0:0:0:1:80",
		},
	}
	proxies := []string{"10.0.0.2", "10.0.0.2:443", `"10.0.0.2"`, "::ffff:10.0.0.2", "[fe80::2]", "fe80::2%eth0", "[fe80::2%25eth0]:443"}
	forgeries := []string{"", "203.0.113.9", `"203.0.113.9`, "203.0.113.9, 10.0.0.3", "[", "unknown"}
	for want, spellings := range clients {
		for _, client := range spellings {
			for _, forged := range forgeries {
				check("10.0.0.1:1", want, forged+", "+client)
				for _, proxy := range proxies {
					check("[::ffff:10.0.0.1]:1", want, forged, client, "", proxy)
					for _, separator := range []string{",", ", ", " ,\t", ",, ,", " "} {
						check("[fe80::1%eth0]:1", want, forged+separator+client+separator+proxy+separator)
					}
				}
			}
		}
	}
	check("10.0.0.1:1", "192.0.2.1", `"192.0.2.1, 10.0.0.2"`)
	check("10.0.0.1:1", "10.0.0.1")
	check("10.0.0.1:1", "10.0.0.3", "10.0.0.3, 10.0.0.2")
	check("192.0.2.1:1", "192.0.2.1", "203.0.113.9")
	for _, hidden := range []string{"unknown", "unix:", "-", `""`, "proxy.example.com:80", "192.0.2.1:http"} {
		check("10.0.0.1:1", "10.0.0.2", "203.0.113.9, "+hidden+", 10.0.0.2")
	}
}
