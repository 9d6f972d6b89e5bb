// Command parley is all of Parley: every role, the development cluster, and the
// tools of operators and users. `parley --help` lists it.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"parley/app/cli"
	bench "parley/bench/command"
	chaos "parley/chaos/command"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	benchCmd := bench.Command()
	benchCmd.AddCommand(chaos.Replay())
	code := cli.RunAs(ctx, os.Args[0], os.Args[1:], os.Stdin, os.Stdout, os.Stderr, benchCmd, chaos.Chaos(), chaos.Check())
	stop()
	os.Exit(code)
}
