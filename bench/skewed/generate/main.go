// Command generate adds the large workspace to a running `parley serve`, and prints its description as JSON. The web
// client's benchmark runs it.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"

	"parley/bench/skewed"
	"parley/internal/testkit/testcluster"
)

func main() {
	binary := flag.String("parley", "bin/parley", "the server's binary")
	data := flag.String("data", "", "the server's data directory")
	url := flag.String("url", "", "the server's URL")
	flag.Parse()
	cli := testcluster.CLI{Binary: *binary, Flags: []string{"--data", *data}}
	if err := generate(context.Background(), cli, *url, flag.Arg(0)); err != nil {
		fmt.Fprintln(os.Stderr, "cannot generate the workspace:", err)
		os.Exit(1)
	}
}

func generate(ctx context.Context, cli testcluster.CLI, url, slug string) error {
	workspace, err := skewed.Create(ctx, cli, url, slug, skewed.Large(1), func(s string) { fmt.Fprintln(os.Stderr, s) })
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(workspace)
}
