package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"
)

// Kill and Terminate replace the process with a new one, by execve(2). Like SIGKILL, that ends all threads and closes all files and
// connections at once. The new process keeps the PID, so it needs no supervisor, and waits until the fault ends.

// envDowntime passes a downtime to the new process.
const envDowntime = "PARLEY_FAULT_DOWNTIME"

type downtime struct {
	ID      string    `json:"id"`
	EndAddr string    `json:"end_addr"`
	Began   time.Time `json:"began"`
	Until   time.Time `json:"until"`
}

// Restart replaces the process for the current fault. It returns only if that fails.
func (in *Injector) Restart() error {
	in.mu.Lock()
	j := in.active
	in.mu.Unlock()
	d := downtime{ID: j.ID, EndAddr: j.listener.Addr().String(), Began: time.Now(), Until: time.Now().Add(j.For)}
	select {
	case <-j.ended:
		d.Until = d.Began
	default:
	}
	encoded, _ := json.Marshal(d) // cannot fail for this type
	return in.exec(envDowntime + "=" + string(encoded))
}

// AwaitDowntime waits until the fault that has started this process ends, if one has.
func (in *Injector) AwaitDowntime(ctx context.Context) {
	var d downtime
	if json.Unmarshal([]byte(os.Getenv(envDowntime)), &d) != nil || os.Unsetenv(envDowntime) != nil {
		return
	}
	ctx, end := context.WithTimeout(ctx, min(time.Until(d.Until), d.Until.Sub(d.Began))) // the clock may have been set back
	defer end()
	if ctx.Err() == nil {
		in.log.Warn("waiting until a fault ends", "fault", d.ID, "until", d.Until)
		// Without the listener, the fault could not be ended, so it ends now.
		if l, err := listenForEnd(ctx, d.EndAddr); err == nil {
			l.serve(d.ID, end)
			<-ctx.Done()
			l.close()
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	in.last = Result{ID: d.ID, Effect: fmt.Sprintf("was down for %d ms", time.Since(d.Began).Milliseconds())}
}
