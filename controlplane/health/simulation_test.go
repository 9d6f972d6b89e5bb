package health_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"parley/controlplane/health"
	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

var seeds = flag.Int("seeds", 3, "number of seeds for each simulated fault")

// simulate runs a scenario for each seed, on one machine per region name.
func simulate(t *testing.T, regions []string, scenario func(c *cluster)) {
	t.Helper()
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { scenario(startCluster(t, seed, regions...)) })
		})
	}
}

func three() []string { return []string{"eu", "eu", "eu"} }

// detectionLimit leaves the evacuation a few of the 15 s in which users must be served quickly again.
const detectionLimit = 12 * time.Second

func TestSimulation_TheSickMachineIsEvacuatedAndReturns(t *testing.T) {
	kinds := map[string]func(rhythm) (faults, string){
		"disk":     func(r rhythm) (faults, string) { return faults{disk: r}, health.Disk },
		"cpu":      func(r rhythm) (faults, string) { return faults{cpu: r}, health.CPU },
		"link":     func(r rhythm) (faults, string) { return faults{inbound: r, outbound: r}, health.Network },
		"inbound":  func(r rhythm) (faults, string) { return faults{inbound: r}, health.Network },
		"outbound": func(r rhythm) (faults, string) { return faults{outbound: r}, health.Network },
	}
	for kind, fault := range kinds {
		for role, sick := range map[string]string{"leader": "m1", "observer": "m2"} {
			t.Run(kind+"/"+role, func(t *testing.T) {
				simulate(t, three(), func(c *cluster) {
					f, cause := fault(c.stalls(time.Minute))
					c.inject(sick, f)
					c.run(detectionLimit)
					c.expectEvacuations(sick + " " + cause)
					c.run(2*time.Minute - detectionLimit)
					if returns := c.events(state.EventReturn); len(returns) > 0 {
						c.t.Fatalf("it returned within a minute of its last stall: %+v", returns)
					}
					c.run(20 * time.Second)
					if len(c.events(state.EventReturn)) != 1 || len(c.events(state.EventVerdict)) != 2 {
						c.t.Fatalf("want one return and two verdicts: %+v", c.events(state.EventVerdict))
					}
					c.expectEvacuations(sick + " " + cause)
					c.expectBlamed(sick)
				})
			})
		}
	}
}

func TestSimulation_ABadPathBlamesNeitherEnd(t *testing.T) {
	for name, fault := range map[string]func(*cluster) rhythm{
		"stalls": func(c *cluster) rhythm { return c.stalls(time.Minute) },
		"cut":    func(*cluster) rhythm { return outage(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, three(), func(c *cluster) {
				from := c.rng.IntN(3)
				c.injectLink(c.machines[from].name, c.machines[(from+1)%3].name, fault(c))
				c.run(50 * time.Second)
				c.expectBlamed()
				c.expectWarning("no single machine is the cause")
			})
		})
	}
}

func TestSimulation_PacketLossIsEvacuatedOnceUsersFeelIt(t *testing.T) {
	for role, primary := range map[string]string{"primary": "m2", "standby": "m3"} {
		t.Run(role, func(t *testing.T) {
			simulate(t, three(), func(c *cluster) {
				lossy := faults{loss: 0.25 + 0.25*c.rng.Float64()}
				c.inject("m2", lossy)
				c.run(time.Minute)
				c.expectBlamed()
				c.expectWarning("packets to m2 are being lost")

				slow := c.faultsOf(c.machine(primary))
				slow.slowPosts = true
				c.inject(primary, slow)
				c.run(detectionLimit)
				c.expectEvacuations("m2 network")

				c.inject(primary, faults{})
				c.inject("m2", lossy)
				if c.run(3 * time.Minute); len(c.events(state.EventReturn)) > 0 {
					c.t.Error("it returned while it was still losing packets")
				}
				c.expectBlamed("m2")
			})
		})
	}
}

func TestSimulation_SlowPostsAloneBlameNobody(t *testing.T) {
	for name, fault := range map[string]func(name string) faults{
		"loss everywhere": func(string) faults { return faults{loss: 0.03} },
		"one outage": func(name string) faults {
			return map[string]faults{"m2": {inbound: outage(2 * time.Second), outbound: outage(2 * time.Second)}}[name]
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, three(), func(c *cluster) {
				for _, m := range c.machines {
					f := fault(m.name)
					f.slowPosts = true
					c.inject(m.name, f)
				}
				c.run(10 * time.Minute)
				c.expectBlamed()
			})
		})
	}
}

func TestSimulation_ADistantRegionIsNotBlamed(t *testing.T) {
	simulate(t, []string{"eu", "eu", "us"}, func(c *cluster) {
		c.mu.Lock()
		c.distance = 150*time.Millisecond + time.Duration(c.rng.IntN(200))*time.Millisecond
		c.mu.Unlock()
		c.run(time.Minute)
		between := c.stalls(time.Minute)
		c.injectLink("m1", "m3", between)
		c.injectLink("m2", "m3", between)
		c.run(90 * time.Second)
		c.expectBlamed()
		c.inject("m3", faults{disk: c.stalls(time.Minute)})
		c.run(detectionLimit)
		c.expectEvacuations("m3 disk")
	})
}

func TestSimulation_OwnWorkIsNotEvacuated(t *testing.T) {
	for name, fault := range map[string]func(rhythm) faults{
		"cpu":  func(r rhythm) faults { return faults{cpu: r, busy: true} },
		"disk": func(r rhythm) faults { return faults{disk: r, writing: true} },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, three(), func(c *cluster) {
				c.inject("m2", fault(c.stalls(time.Minute)))
				c.run(50 * time.Second)
				if s := c.status("m2"); !s.Overloaded {
					c.t.Errorf("it does not count as overloaded: %+v", s.Verdict)
				}
				c.run(10 * time.Second)
				c.inject("m2", faults{})
				c.run(time.Minute)
				c.expectBlamed()
			})
		})
	}
}

func TestSimulation_AStallOfAllMachinesMovesNothing(t *testing.T) {
	for name, fault := range map[string]func(*cluster) faults{
		"once": func(c *cluster) faults { return faults{cpu: outage(time.Duration(1+c.rng.IntN(20)) * time.Second)} },
		"cpu":  func(c *cluster) faults { return faults{cpu: c.stalls(time.Minute)} },
		"disk": func(c *cluster) faults { return faults{disk: c.stalls(time.Minute)} },
		"link": func(c *cluster) faults { return faults{inbound: c.stalls(time.Minute)} },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, three(), func(c *cluster) {
				f := fault(c)
				for _, m := range c.machines {
					c.inject(m.name, f)
				}
				c.run(2 * time.Minute)
				if c.expectEvacuations(); name == "once" {
					c.expectBlamed()
				}
			})
		})
	}
}

func TestSimulation_AnEarlierStallOfTheHostDoesNotExplainAFlood(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		for _, m := range c.machines {
			c.inject(m.name, faults{cpu: outage(9 * time.Second)})
		}
		c.run(25 * time.Second)
		c.inject("m2", faults{cpu: c.stalls(15 * time.Second), busy: true})
		c.run(27 * time.Second)
		c.inject("m2", faults{cpu: outage(time.Second)})
		c.run(time.Minute)
		c.expectEvacuations()
	})
}

// On a host with too few processors, every handoff waits a little, and no process notices a stall.
func TestSimulation_SlowPathsEverywherePreventAnEvacuation(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		everywhere := c.stalls(time.Minute)
		c.injectLink("m1", "m3", everywhere)
		c.injectLink("m3", "m2", everywhere)
		c.injectLink("m2", "m1", everywhere)
		c.run(20 * time.Second)
		c.inject("m2", faults{cpu: c.stalls(20 * time.Second)})
		c.run(30 * time.Second)
		c.expectEvacuations()
	})
}

func TestSimulation_AVerdictEndsWithItsCause(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		c.inject("m2", faults{cpu: c.stalls(time.Minute)})
		c.run(detectionLimit)
		c.inject("m2", faults{cpu: c.stalls(time.Minute), busy: true})
		c.run(40 * time.Second)
		if s := c.status("m2"); s.State != state.Healthy || !s.Overloaded {
			c.t.Errorf("m2 is %+v", s.Verdict)
		}
	})
}

func TestSimulation_OneOutageIsDownButNotSlow(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		c.inject("m3", faults{cpu: outage(time.Duration(6+c.rng.IntN(30)) * time.Second)})
		c.run(5 * time.Second)
		if s := c.status("m3"); s.State != state.Down {
			c.t.Errorf("it is %s", s.State)
		}
		c.run(time.Minute)
		if s := c.status("m3"); s.State != state.Healthy {
			c.t.Errorf("after the outage it is %s", s.State)
		}
		c.expectEvacuations()
		c.expectBlamed("m3")
	})
}

func TestSimulation_TwoSickMachines(t *testing.T) {
	t.Run("of three", func(t *testing.T) {
		simulate(t, three(), func(c *cluster) {
			c.inject("m2", faults{disk: c.stalls(time.Minute)})
			c.inject("m3", faults{cpu: c.stalls(time.Minute)})
			c.run(30 * time.Second)
			if why := c.status("m2").NotEvacuated + c.status("m3").NotEvacuated; !strings.Contains(why, "most machines look slow") {
				c.t.Errorf("they are not evacuated because %q", why)
			}
			c.run(time.Minute)
			if evacuations := c.events(state.EventEvacuation); len(evacuations) > 1 { // one may be found well before the other
				c.t.Errorf("evacuations: %+v", evacuations)
			}
			c.expectBlamed("m2", "m3")
		})
	})
	t.Run("of five", func(t *testing.T) {
		simulate(t, slices.Repeat([]string{"eu"}, 5), func(c *cluster) {
			c.inject("m2", faults{inbound: c.stalls(time.Minute)})
			c.run(detectionLimit)
			c.inject("m4", faults{inbound: c.stalls(3 * time.Minute)})
			c.run(45 * time.Second)
			c.expectEvacuations("m2 network")
			if s := c.status("m4"); !strings.Contains(s.NotEvacuated, "only one machine or zone is evacuated at a time") {
				c.t.Errorf("m4 is %s, and not evacuated because %q", s.State, s.NotEvacuated)
			}
			c.run(time.Minute)
			c.expectEvacuations("m2 network", "m4 network")
			c.expectBlamed("m2", "m4")
		})
	})
}

func TestSimulation_TheSickMachinesOfOneZoneAreOneFault(t *testing.T) {
	for cause, fault := range map[string]func(rhythm) faults{
		health.Disk:    func(r rhythm) faults { return faults{disk: r} },
		health.Network: func(r rhythm) faults { return faults{inbound: r} },
	} {
		t.Run(cause, func(t *testing.T) {
			simulate(t, slices.Repeat([]string{"eu"}, 6), func(c *cluster) {
				c.setZones("a", "a", "b", "b", "c", "c")
				stalls := c.stalls(2 * time.Minute)
				c.inject("m3", fault(stalls))
				c.inject("m4", fault(stalls))
				c.run(detectionLimit)
				if n := len(c.events(state.EventEvacuation)); n != 2 || len(c.events(state.EventReturn)) > 0 {
					c.t.Fatalf("%d machines are evacuated; verdicts: %+v", n, c.events(state.EventVerdict))
				}
				c.inject("m5", faults{disk: c.stalls(time.Minute)})
				c.run(45 * time.Second)
				if n := len(c.events(state.EventEvacuation)); n != 2 {
					c.t.Errorf("a machine of another zone was evacuated too")
				}
				c.expectBlamed("m3", "m4", "m5")
			})
		})
	}
}

func TestSimulation_AFaultThatComesAndGoesDoublesTheHold(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		for range 6 {
			c.inject("m2", faults{disk: c.stalls(20 * time.Second)})
			c.run(3 * time.Minute)
		}
		// It returns after one and two minutes of health, and then needs four.
		c.expectEvacuations("m2 disk", "m2 disk", "m2 disk")
		if returns := c.events(state.EventReturn); len(returns) != 2 {
			c.t.Errorf("returns: %+v", returns)
		}
		c.run(2 * time.Minute)
		if returns := c.events(state.EventReturn); len(returns) != 3 {
			c.t.Errorf("returns after the fault has ended: %+v", returns)
		}
	})
}

func TestSimulation_APauseEndsAndPreventsEvacuation(t *testing.T) {
	simulate(t, three(), func(c *cluster) {
		pause := func(paused bool) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.apply(state.PauseEvacuation, state.PauseBody{Paused: paused, Actor: "ann"})
		}
		c.inject("m2", faults{cpu: c.stalls(time.Minute)})
		c.run(detectionLimit)
		pause(true)
		c.run(20 * time.Second)
		if s := c.status("m2"); s.NotEvacuated != "evacuation is paused" || len(c.events(state.EventReturn)) != 1 {
			c.t.Errorf("m2 is %s, and not evacuated because %q", s.State, s.NotEvacuated)
		}
		pause(false)
		c.run(time.Second)
		c.expectEvacuations("m2 cpu", "m2 cpu")
	})
}

func TestJudge_BlamesTheNetworkOnlyIfPacketsAreLost(t *testing.T) {
	waits := cellapi.Slowness{Short: 4 * time.Second, Long: 10 * time.Second}
	late := &cellapi.ProcessReport{Uptime: time.Hour, Starved: cellapi.Slowness{Short: time.Second, Long: time.Second}}
	for loss, want := range map[float64]string{0: "", 0.2: health.Network} {
		verdicts, _ := health.Judge(health.Observations{
			Nodes: []health.Node{{Name: "cell", Report: late}, {Name: "edge", Report: late}, {Name: "leader", Report: late}},
			Paths: []health.Path{{From: "edge", To: "cell", Slow: waits, Loss: loss}, {From: "leader", To: "cell", Slow: waits}},
		}, nil)
		if got := verdicts["cell"].Cause; got != want {
			t.Errorf("with a loss of %v, the cause is %q, want %q", loss, got, want)
		}
	}
}

func TestJudge_AFloodedMachineOnASharedHostIsOverloaded(t *testing.T) {
	waits := cellapi.Slowness{Short: 5500 * time.Millisecond}
	idle := &cellapi.ProcessReport{Uptime: time.Hour}
	for starved, want := range map[time.Duration]string{3 * time.Second: "", 5 * time.Second: health.CPU} {
		flooded := &cellapi.ProcessReport{Uptime: time.Hour, Starved: cellapi.Slowness{Short: starved}}
		verdicts, _ := health.Judge(health.Observations{
			Nodes: []health.Node{{Name: "a", Report: flooded}, {Name: "b", Report: idle}, {Name: "c", Report: idle}},
			Paths: []health.Path{{From: "a", To: "a", Slow: waits}, {From: "b", To: "a", Slow: waits}, {From: "c", To: "a", Slow: waits}},
		}, nil)
		if v := verdicts["a"]; v.Cause != want || v.Overloaded != (want == "") {
			t.Errorf("starved for %s: %+v", starved, v)
		}
	}
}

func TestJudge_WeakEvidenceKeepsAVerdictButCausesNoEvacuation(t *testing.T) {
	waits := func(ms int) cellapi.Slowness { return cellapi.Slowness{Short: time.Duration(ms) * time.Millisecond} }
	idle := &cellapi.ProcessReport{Uptime: time.Hour}
	verdicts, _ := health.Judge(health.Observations{
		Nodes: []health.Node{{Name: "a", Report: &cellapi.ProcessReport{Uptime: time.Hour, Starved: waits(1600)}}, {Name: "b", Report: idle}},
		Paths: []health.Path{{From: "a", To: "b", Slow: waits(5400)}, {From: "b", To: "a", Slow: waits(2000)}},
	}, map[string]health.Verdict{"a": {State: state.Degraded, Cause: health.CPU, Slow: true}})
	if v := verdicts["a"]; !v.Slow || v.Active {
		t.Errorf("%+v", v)
	}
}

func TestJudge_AWriteDuringAStallDoesNotAccuseTheDisk(t *testing.T) {
	waits := cellapi.Slowness{Short: 3 * time.Second}
	idle, stalled := &cellapi.ProcessReport{Uptime: time.Hour}, &cellapi.ProcessReport{Uptime: time.Hour}
	stalled.Starved.Short, stalled.Store.Short = 1900*time.Millisecond, 2*time.Second
	verdicts, _ := health.Judge(health.Observations{
		Nodes: []health.Node{{Name: "a", Report: stalled}, {Name: "b", Report: idle}, {Name: "c", Report: idle}},
		Paths: []health.Path{{From: "b", To: "a", Slow: waits}, {From: "c", To: "a", Slow: waits}},
	}, nil)
	if v := verdicts["a"]; v.Cause == health.Disk {
		t.Errorf("%+v", v)
	}
}

func TestJudge_TheLeaderAloneNeedsLongerToFindANodeDown(t *testing.T) {
	for unresponsive, want := range map[time.Duration]string{4 * time.Second: state.Healthy, 11 * time.Second: state.Down} {
		verdicts, _ := health.Judge(health.Observations{Nodes: []health.Node{{Name: "edge", Unresponsive: unresponsive}}}, nil)
		if got := verdicts["edge"].State; got != want {
			t.Errorf("after %s it is %s, want %s", unresponsive, got, want)
		}
	}
}
