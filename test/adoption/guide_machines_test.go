//go:build e2e

package adoption_test

import (
	"net/http"
	"strings"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/test/internal/guide"
	"parley/test/workload"
)

const availabilityGuide = "../../docs/guides/high-availability.md"

// createFirstWorkspace starts a cluster's first machine, and creates acme with its link. The user ann then posts a greeting.
func createFirstWorkspace(t *testing.T, sh *guide.Shell, block, url, data string) *installation {
	t.Helper()
	s := &installation{t: t, url: url}
	s.serveFrom(sh, block)
	s.callSetup(&http.Client{}, "", s.setupLink, "Acme")
	sh.Run("parley user create ann --workspace acme --channel general --data " + data)
	chatAsAnn(sh.With("parley chat", "parley chat --data "+data), "hello from ann")
	return s
}

// chatAsAnn posts a message with the terminal client, and waits until it shows that message and the earlier ones.
func chatAsAnn(sh *guide.Shell, text string, earlier ...string) {
	ann := sh.Start("parley chat --workspace acme --user ann")
	ann.Type(text)
	for _, want := range append(earlier, text) {
		ann.AwaitOutput(want)
	}
	ann.Kill()
}

// awaitFailover repeats a command that lists the workspaces until acme's cell is no longer main-1.
func awaitFailover(t *testing.T, sh *guide.Shell, list string) {
	t.Helper()
	workload.Until(t, "acme has another cell", func() bool {
		r := sh.Try(list)
		return r.Code == 0 && printedText(t, r.Stdout, `main-\d`) != "main-1"
	})
}

func TestGuide_HighAvailability(t *testing.T) {
	t.Parallel()
	subnet := valueOf(testcluster.LoopbackSubnet(t.Context())) + "."
	url := "http://" + subnet + "1:8080"
	// The machines share a host, so each listens only on its own address.
	machine := func(host string) *guide.Shell {
		sh := guide.NewShell(t, "parley").With("https://chat.example.com", url, "10.0.0.1", subnet+host, "10.0.0.2", subnet+host)
		sh.Run("export PARLEY_LISTEN=" + subnet + host + ":8080")
		return sh
	}
	a, b, c := machine("1"), machine("2"), machine("3")
	var first *installation
	var tokenBlock, joinBlock string
	var others []*guide.Terminal
	join := func(via, sh *guide.Shell) {
		p := sh.With("TOKEN", strings.TrimSpace(via.Run(tokenBlock))).Start(joinBlock)
		p.AwaitOutput("Parley is up")
		others = append(others, p)
	}
	protected := guide.Block(t, availabilityGuide, "can be lost")
	guide.Follow(t, availabilityGuide, []guide.Step{
		{Block: "--advertise 10.0.0.1", Run: func(block string) { first = createFirstWorkspace(t, a, block, url, "parley-data") }},
		{Block: "parley node token", Run: func(block string) { tokenBlock = block }},
		{Block: "--join TOKEN", Run: func(block string) {
			joinBlock = block
			join(a, b)
			join(b, c)
		}},
		{Block: "parley node wait", Run: func(block string) { c.Run(block, protected) }},
		{Block: "parley workspace list", Run: func(block string) {
			first.Kill()
			awaitFailover(t, c, block)
			chatAsAnn(c, "after the failover", "hello from ann")
		}},
		{Block: "parley node remove main-1", Run: func(block string) {
			c.Repeat(block) // refused until the leader has seen that the machine is down
			join(c, machine("1"))
			c.Run("parley node wait", protected)
		}},
		{Block: "--cluster-port", Slow: true, Run: func(block string) { tryOnOneMachine(t, block, subnet+"4", protected) }},
		{Block: "parley node settings", Run: func(block string) { c.Run(block, url) }},
		{Block: "apt install", Elsewhere: "it needs systemd; make test-package upgrades three machines"},
		{Block: "parley node drain main-2", Slow: true, Run: func(block string) {
			c.Repeat(block) // refused while a standby or a vote is changing machines
			others[0].Wait()
			chatAsAnn(c, "after the removal", "after the failover")
		}},
		{Block: "parley node recover", Elsewhere: "it needs a cluster without a quorum, which TestMachines_RecoverOnTheSurvivorOfTwo has"},
	})
}

// tryOnOneMachine runs three machines on one address, and loses the first.
func tryOnOneMachine(t *testing.T, block, host, protected string) {
	t.Helper()
	sh, commands := guide.NewShell(t, "parley").With("127.0.0.1", host), guide.Commands(block)
	sh.Run("export PARLEY_ADVERTISE=127.0.0.1") // without it, a machine would detect the address that other tests share
	first := createFirstWorkspace(t, sh, commands[0], "http://"+host+":8080", "a")
	for _, command := range commands[1:] {
		p := sh.Start(command)
		defer p.Kill()
		p.AwaitOutput("Parley is up")
	}
	sh.Run("export PARLEY_DATA=c\nparley node wait", protected)
	first.Kill()
	awaitFailover(t, sh, "parley workspace list")
	chatAsAnn(sh, "after the failover", "hello from ann")
}
