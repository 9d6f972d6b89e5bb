package upgrade

import (
	"cmp"
	"fmt"
	"time"

	"parley/controlplane/state"
	machinev1 "parley/internal/gen/parley/machine/v1"
)

// maxSilence is how long a restarting machine may not respond at all. It responds during its handover and while it migrates
// data, so a longer silence means that it has crashed.
const maxSilence = time.Minute

// Step is what the leader does next about the machine that is restarting.
type Step int

// The steps.
const (
	Wait          Step = iota
	Request            // ask the old process to restart
	RecordProcess      // store the ID of the new process
	CheckCluster       // the machine is done, once the cluster has settled
	Fail
)

// Watch follows the restart of one machine. A new leader begins with the zero value, and so only waits longer.
type Watch struct {
	silentSince, healthySince time.Time
}

// Next returns the next step and its reason, given the machine's response, which is nil if there was none. A drained machine
// fails its readiness check on purpose.
func (w *Watch) Next(u state.Upgrade, p *machinev1.GetProcessResponse, drained bool, now time.Time) (_ Step, reason string) {
	was, name := *w, u.Current.Machine
	*w = Watch{}
	switch {
	case p == nil:
		if w.silentSince = cmp.Or(was.silentSince, now); now.Sub(w.silentSince) > maxSilence {
			return Fail, fmt.Sprintf("%s has not responded for %s after its restart; see its log", name, maxSilence)
		}
		return Wait, name + " does not respond"
	case p.GetId() == u.Current.OldProcess && p.GetStopping():
		return Wait, name + " is handing over its work"
	case p.GetId() == u.Current.OldProcess:
		return Request, name + " is about to restart"
	case p.GetVersion() != u.Version:
		return Fail, fmt.Sprintf("%s runs %s after its restart, not %s; see its log", name, p.GetVersion(), u.Version)
	case u.Current.NewProcess == "":
		return RecordProcess, name + " is starting"
	case p.GetId() != u.Current.NewProcess:
		return Fail, name + " has restarted a second time, so it has probably crashed; see its log"
	case p.GetStarting():
		return Wait, name + " is starting"
	case p.GetStopping(), p.GetNotReady() != "" && !drained:
		return Wait, name + " is not ready: " + p.GetNotReady()
	}
	minHealthy := time.Duration(u.MinHealthyTime) * time.Microsecond
	if w.healthySince = cmp.Or(was.healthySince, now); now.Sub(w.healthySince) < minHealthy {
		return Wait, fmt.Sprintf("%s must stay healthy for %s", name, minHealthy)
	}
	return CheckCluster, ""
}
