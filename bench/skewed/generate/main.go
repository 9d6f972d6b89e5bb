// Command generate adds the large workspace to a running `parley serve`, and prints its description as JSON. The web
// client's benchmark runs it.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"os"

	"parley/bench/skewed"
	"parley/client"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
)

func main() {
	binary := flag.String("parley", "bin/parley", "the server's binary")
	data := flag.String("data", "", "the server's data directory")
	url := flag.String("url", "", "the server's URL")
	flag.Parse()
	cli := testcluster.CLI{Binary: *binary, Flags: []string{"--data", *data}}
	if err := generate(context.Background(), cli, *url, flag.Arg(0)); err != nil {
		log.Fatalf("cannot generate the workspace: %v", err)
	}
}

func generate(ctx context.Context, cli testcluster.CLI, url, slug string) error {
	if _, err := cli.Run(ctx, "workspace", "create", "--slug", slug, "--name", slug, "--region", "main"); err != nil {
		return err
	}
	if _, err := cli.Retry(ctx, "user", "list", "--workspace", slug); err != nil {
		return err
	}
	issue := func(ctx context.Context, u topology.UserID, admin bool) (string, error) {
		role := "member"
		if admin {
			role = "admin"
		}
		var issued struct{ Token string }
		err := cli.JSON(ctx, &issued, "workspace", "token", slug, "--user", string(u), "--role", role, "--ttl", "720h")
		return issued.Token, err
	}
	token, err := issue(ctx, "", true)
	if err != nil {
		return err
	}
	workspace, err := skewed.Generate(ctx, skewed.Config{
		Size: skewed.Large(1), Seed: 1, Edge: client.Config{URL: url, Token: token}, IssueToken: issue, Say: func(s string) { log.Print(s) },
	})
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(workspace)
}
