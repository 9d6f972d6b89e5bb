// Command parley is the single binary for all server roles, the development cluster, and the
// operator and user tools. Run `parley --help` for a list of commands.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"parley/app/cli"
	bench "parley/bench/command"
	chaos "parley/chaos/command"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal terminates the process immediately
	code := cli.RunAs(ctx, os.Args[0], os.Args[1:], os.Stdin, os.Stdout, os.Stderr, testingCommands()...)
	stop()
	os.Exit(code)
}

// testingCommands returns the benchmark, chaos and check commands.
func testingCommands() []*cobra.Command {
	benchCmd := bench.Command()
	benchCmd.AddCommand(chaos.Replay())
	return []*cobra.Command{benchCmd, chaos.Chaos(), chaos.Check()}
}
