//go:build e2e && engines

package operations_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"

	"parley/internal/server/faults"
	"parley/internal/testkit/testutil"
	"parley/test/internal/guide"
	"parley/test/workload"
)

// starve stops a process again and again, until the returned function is called.
func starve(t *testing.T, p *guide.Terminal) (stop func()) {
	t.Helper()
	seed := rand.Uint64N(1_000_000)
	stalls := faults.NewStalls(seed)
	t.Logf("seed %d: %s", seed, stalls)
	send := func(s syscall.Signal) func() error { return func() error { p.Signal(s); return nil } }
	ctx, cancel := context.WithCancel(t.Context())
	var task sync.WaitGroup
	task.Go(func() { _ = stalls.Run(ctx, send(syscall.SIGSTOP), send(syscall.SIGCONT)) }) // a signal that fails ends the test
	stop = func() {
		cancel()
		task.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func TestGuide_ASlowReplicaOnEnginesIsEvacuated(t *testing.T) {
	l := newLargeInstallation(t)
	sh := l.operator
	l.joinBlock = "parley serve --data parley-data --join @join-token"
	sh.Run("parley cell create large --region main --stores stores.yaml --replicas 2")
	token := joinToken(sh.Run("parley node token --cell large --machines 2"))
	slow, _ := l.join(token), l.join(token)
	sh.Run("parley node wait --timeout 5m")
	sh.Run("parley workspace create --slug acme --name Acme --region main --pin large --standby none")
	sh.Repeat("parley user list --workspace acme")
	seeded := sh.Run("parley " + strings.Join(workload.SeedArgs("acme"), " ") + " -o json")
	users := workload.Start(t, []byte(seeded), fmt.Sprintf("http://%s.1:8080", l.subnet))

	stop := starve(t, slow)
	var listed struct{ Events []struct{ Summary string } }
	workload.Until(t, "a replica is evacuated", func() bool {
		testutil.Must(t, json.Unmarshal([]byte(sh.Run("parley events --kind evacuation -o json")), &listed))
		return len(listed.Events) > 0
	})
	if e := listed.Events; len(e) != 1 || e[0].Summary != "large-r1 is evacuated (cpu)" {
		t.Fatalf("evacuations: %+v", e)
	}
	if r := sh.Try("parley status"); r.Code != 1 || !strings.Contains(r.Output(), "replica large-r1 is degraded (cpu)") {
		t.Errorf("status exits with %d:\n%s", r.Code, r.Output())
	}
	slow.AwaitOutput("the process is evacuated")
	users.AwaitFastPosts()
	stop()
	t.Log(sh.Run("parley events"))
	users.Verify()
}
