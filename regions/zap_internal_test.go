package regions

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"go.uber.org/zap"
)

// A fatal log entry must stop only the goroutine, not the process, and be reported to the callback.
func TestZap_FatalIsReportedToTheCallback(t *testing.T) {
	heard := make(chan error, 1)
	log := newZap(slog.New(slog.DiscardHandler), func(err error) { heard <- err })
	cause := errors.New("no space left on device")
	ended, went := make(chan struct{}), false
	go func() {
		defer close(ended)
		log.Fatal("failed to commit tx", zap.Error(cause))
		went = true
	}()
	<-ended
	if err := <-heard; !errors.Is(err, cause) || !strings.Contains(err.Error(), "failed to commit tx") {
		t.Errorf("callback received %v", err)
	}
	if went {
		t.Error("the goroutine continued after Fatal")
	}
}
