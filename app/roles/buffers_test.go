package roles

import (
	"strings"
	"testing"
)

// TestSmallBuffers asks for what each system gives, and for more than any does.
func TestSmallBuffers(t *testing.T) {
	if said := udpBufferWarnings(4 << 10); said != nil {
		t.Errorf("with enough: %v", said)
	}
	if said := udpBufferWarnings(1 << 40); len(said) != 1 || !strings.Contains(said[0], "sysctl -w net.core.rmem_max=7500000") {
		t.Errorf("with too little: %v", said)
	}
}
