package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"parley/internal/failpoint"
	"parley/internal/sleep"
)

// targetCell returns the cell that faults are injected into.
func (w *cluster) targetCell() cell { return w.regions[0].cell }

// host returns the process of the target cell that hosts a gateway or channel server.
func (w *cluster) host(part string) (cellProcess, error) {
	for _, u := range w.targetCell().processes {
		if u.hosts(part) {
			return u, nil
		}
	}
	return cellProcess{}, fmt.Errorf("no process of the cell hosts %s", part)
}

// dedicated reports whether the process hosts a single component. Faults then apply to the whole
// process.
func (u cellProcess) dedicated() bool { return len(u.gateways)+len(u.servers) == 1 }

// controlPart stops, starts or crashes a gateway or channel server of the target cell.
func (w *cluster) controlPart(ctx context.Context, part, action string) error {
	u, err := w.host(part)
	if err != nil {
		return err
	}
	if !u.dedicated() {
		_, err := w.call(ctx, http.MethodPost, u.name, "/parts/"+part+"/"+action, nil)
		return err
	}
	p, err := w.proc(u.name)
	if err != nil {
		return err
	}
	switch action {
	case "crash":
		return p.Kill()
	case "stop":
		return p.Stop()
	default:
		return w.start(ctx, u.name)
	}
}

// failpointProcesses returns the process that hosts part or, if there is none, all processes of the
// target cell.
func (w *cluster) failpointProcesses(part string) []string {
	if u, err := w.host(part); err == nil {
		return []string{u.name}
	}
	return w.targetCell().names()
}

// setFailpoint sets a failpoint in the target cell.
func (w *cluster) setFailpoint(ctx context.Context, o failpoint.Order) error {
	for _, name := range w.failpointProcesses(o.Of) {
		if err := w.setFailpointIn(ctx, name, o); err != nil {
			return err
		}
	}
	return nil
}

// setFailpointIn sets a failpoint in the named process.
func (w *cluster) setFailpointIn(ctx context.Context, name string, o failpoint.Order) error {
	_, err := w.call(ctx, http.MethodPost, name, "/failpoints", o)
	return err
}

// clearFailpoints clears all failpoints in the named processes, by default those of the target
// cell.
func (w *cluster) clearFailpoints(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		names = w.targetCell().names()
	}
	for _, name := range names {
		if _, err := w.call(ctx, http.MethodDelete, name, "/failpoints", nil); err != nil {
			return err
		}
	}
	return nil
}

// waitForFailpointHit waits until a failpoint has fired in one of the named processes, by default
// those of the target cell. A drill whose fault never fires proves nothing.
func (w *cluster) waitForFailpointHit(ctx context.Context, names ...string) error {
	if len(names) == 0 {
		names = w.targetCell().names()
	}
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	for {
		for _, name := range names {
			b, err := w.call(ctx, http.MethodGet, name, "/failpoints", nil)
			if err != nil {
				return err
			}
			if n, err := countHits(b); err != nil || n > 0 {
				return err
			}
		}
		if err := sleep.For(ctx, 2*time.Millisecond); err != nil {
			return err
		}
	}
}

// serverPauseDuration is how long a channel server is suspended. It exceeds the failure detection
// time.
const serverPauseDuration = 7 * time.Second

// pauseServer temporarily suspends a channel server and optionally freezes its clock.
func (w *cluster) pauseServer(ctx context.Context, freezeClock bool) error {
	u, err := w.host(serverOne)
	if err != nil {
		return err
	}
	if freezeClock {
		if err := w.setFailpoint(ctx, failpoint.Order{Name: failpoint.ClockName, Of: serverOne, Do: "freeze"}); err != nil {
			return err
		}
	}
	if u.dedicated() {
		return errors.Join(w.pauseProcess(ctx, u.name, serverPauseDuration), w.clearFailpoints(ctx, u.name))
	}
	if err := w.setFailpoint(ctx, failpoint.Order{Name: failpoint.Everywhere, Of: serverOne, Do: "block"}); err != nil {
		return err
	}
	if err := w.experiment.Wait(ctx, serverPauseDuration); err != nil {
		return err
	}
	return errors.Join(w.waitForFailpointHit(ctx), w.clearFailpoints(ctx))
}

// pauseProcess suspends a process for d and then resumes it.
func (w *cluster) pauseProcess(ctx context.Context, name string, d time.Duration) error {
	p, err := w.proc(name)
	if err != nil {
		return err
	}
	if err := p.Pause(); err != nil {
		return err
	}
	err = sleep.For(ctx, d)
	return errors.Join(err, p.Continue())
}
