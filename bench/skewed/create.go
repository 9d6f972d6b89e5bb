package skewed

import (
	"context"
	"time"

	"parley/client"
	"parley/internal/testkit/testcluster"
	"parley/internal/topology"
)

// TokenLifetime is how long the tokens from Create are valid.
const TokenLifetime = 30 * 24 * time.Hour

// Create adds a workspace to the `parley serve` at a URL, and generates its content. cli must have an operator's access.
func Create(ctx context.Context, cli testcluster.CLI, url, slug string, size Size, say func(string)) (*Workspace, error) {
	if _, err := cli.Run(ctx, "workspace", "create", "--slug", slug, "--name", slug, "--region", "main"); err != nil {
		return nil, err
	}
	if _, err := cli.Retry(ctx, "user", "list", "--workspace", slug); err != nil {
		return nil, err
	}
	issue := func(ctx context.Context, u topology.UserID, admin bool) (string, error) {
		role := "member"
		if admin {
			role = "admin"
		}
		var issued struct{ Token string }
		err := cli.JSON(ctx, &issued, "workspace", "token", slug, "--user", string(u), "--role", role, "--ttl", TokenLifetime.String())
		return issued.Token, err
	}
	token, err := issue(ctx, "", true)
	if err != nil {
		return nil, err
	}
	return Generate(ctx, Config{Size: size, Seed: 1, Edge: client.Config{URL: url, Token: token}, IssueToken: issue, Say: say})
}
