package failover_test

import (
	"testing"
	"time"

	"parley/controlplane/failover"
)

func TestAdaptiveTimeout(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	silence := func(k *cluster) { k.with(func() { k.cells["a"].down, k.cells["a"].silent = true, true }) }
	slowPolls := func(k *cluster) {
		k.with(func() { k.cells["a"].pollLatency = 1200 * ms })
		k.pause(10 * time.Second)
		k.with(func() { k.cells["a"].pollLatency = 0 })
	}
	for name, tc := range map[string]struct {
		fixed       bool
		fault       func(k *cluster)
		least, most time.Duration
	}{
		"a nearby primary is silent":        {fault: silence, least: 2500 * ms, most: 3100 * ms},
		"a nearby primary refuses requests": {fault: func(k *cluster) { k.setDown("a", true) }, least: 2500 * ms, most: 3100 * ms},
		"the timeout is fixed":              {fixed: true, fault: silence, least: failover.DefaultAfter, most: 11 * time.Second},
		"the standby is far away": {least: 4500 * ms, most: 5100 * ms, fault: func(k *cluster) {
			k.with(func() { k.cells["b"].lag = 200 * ms })
			silence(k)
		}},
		"a long lag does not extend the fixed timeout": {least: failover.DefaultAfter, most: 11 * time.Second, fault: func(k *cluster) {
			k.with(func() { k.cells["b"].lag = 5 * time.Second })
			silence(k)
		}},
		"the primary was overloaded": {least: 5500 * ms, most: 7 * time.Second, fault: func(k *cluster) {
			slowPolls(k)
			silence(k)
		}},
		"the overload is over": {least: 2500 * ms, most: 3100 * ms, fault: func(k *cluster) {
			slowPolls(k)
			k.pause(2 * time.Minute)
			silence(k)
		}},
		"the primary responds but cannot write": {least: failover.DefaultAfter, most: 11 * time.Second, fault: func(k *cluster) {
			k.with(func() { k.cells["a"].unwritable, k.cut[[2]string{"a", "b"}] = "the disk is slow", true })
		}},
		"a new leader waits only briefly": {least: time.Second, most: 1500 * ms, fault: func(k *cluster) {
			silence(k)
			k.stopLeader()
			k.pause(2 * time.Second)
			k.elect()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, failover.Config{Adaptive: !tc.fixed}, func(k *cluster, id string) {
				tc.fault(k)
				if took := k.await("the failover", tc.most, func() bool { return k.state.Workspaces[id].Cell == "b" }); took < tc.least {
					k.t.Errorf("failed over after %s, want at least %s", took, tc.least)
				}
			})
		})
	}
}

func TestAdaptiveTimeoutNeedsBothObservers(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(k *cluster){
		"the leader is cut off":  func(k *cluster) { k.with(func() { k.cut[[2]string{"leader", "a"}] = true }) },
		"the standby is cut off": func(k *cluster) { k.with(func() { k.cut[[2]string{"a", "b"}] = true }) },
		"a new leader is cut off": func(k *cluster) {
			k.with(func() { k.cells["a"].silent = true })
			k.elect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, 1, failover.Config{Adaptive: true}, func(k *cluster, id string) {
				fault(k)
				if _, moved := k.poll(time.Minute, func() bool { return k.state.Workspaces[id].Cell != "a" }); moved {
					k.t.Errorf("failed over\n%s", k.describe())
				}
			})
		})
	}
}
