//go:build e2e

package adoption_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"parley/test/internal/guide"
)

const chaosGuide = "../../docs/guides/chaos.md"

func TestGuide_BreakItOnPurpose(t *testing.T) {
	if testing.Short() { // the drills of the full test need the cores
		t.Parallel()
	}
	const page, inconclusive = chaosGuide, 6
	const onHosts = "it needs three hosts, on which TestGuide_DrillOnThreeHosts runs it"
	sh := guide.NewShell(t, "parley").With("parley dev", "parley dev --port-base 0")
	var dev, ann, bob *guide.Terminal
	guide.Follow(t, page, []guide.Step{
		{Block: "parley dev", Run: func(block string) {
			dev = sh.Start(block)
			dev.AwaitOutput("Press Ctrl-C")
		}},
		{Block: "parley chat", Run: func(block string) {
			commands := guide.Commands(block)
			ann, bob = sh.Start(commands[0]), sh.Start(commands[1])
			ann.Type("before the move")
			bob.AwaitOutput("before the move")
		}},
		{Block: "parley workspace move", Run: func(block string) {
			for _, command := range guide.Commands(block) {
				ann.Type("during " + command)
				sh.Run(command)
				bob.AwaitOutput("during " + command)
			}
			ann.Kill()
			bob.Kill()
			dev.Stop()
		}},
		{Block: "parley chaos run edge-kill", Slow: true, Run: func(block string) {
			sh.Run(block, ": ok")
			valueOf(os.Stat(filepath.Join(sh.Dir, "edge-kill/edge-kill.html")))
		}},
		{Block: "--throwaway", Slow: true, Run: func(block string) {
			// Only the latency limits are raised, for slow machines.
			sh.Save("drill.yaml", regexp.MustCompile(`(pause_max|max_latency): \w+`).ReplaceAllString(guide.Block(t, page, "name: first-drill"), "$1: 60s"))
			sh.Run(block, "drill first-drill passed")
		}},
		{Block: "--random", Slow: true, Run: func(block string) {
			commands := guide.Commands(block)
			sh.Run(commands[0] + "\nparley chaos validate random.yaml")
			// The page says that an overloaded machine makes the drill inconclusive.
			if r := sh.Try(commands[1]); r.Code != 0 && r.Code != inconclusive {
				t.Errorf("the random drill exited with code %d:\n%s", r.Code, r.Output())
			}
		}},
		{Block: "parley token create", Elsewhere: onHosts},
		{Block: "export PARLEY_CONTROL", Elsewhere: onHosts},
		{Block: "parley chaos stop", Elsewhere: onHosts},
	})
}
