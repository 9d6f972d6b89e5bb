package roles

import (
	"fmt"

	"parley/internal/network"
)

// linkBuffers is what quic-go asks for, for each socket of a link. Most systems give 208 KB, which
// a busy link fills within a millisecond; what comes then is lost, and sent again later.
const linkBuffers = 7 << 20

// udpBufferWarnings says if the system gives the links' sockets less than they want.
func udpBufferWarnings(want int) []string {
	receive, send, err := network.Buffers(want)
	if err != nil || receive >= want && send >= want {
		return nil
	}
	return []string{fmt.Sprintf("UDP buffers: the system gives %d KB, and the links between edges and cells want %d: bursts lose packets, and people wait for them. "+
		"As root: sysctl -w net.core.rmem_max=7500000 net.core.wmem_max=7500000, and the same in a file in /etc/sysctl.d; then start this again",
		min(receive, send)>>10, want>>10)}
}
