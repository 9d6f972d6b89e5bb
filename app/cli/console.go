package cli

import (
	"fmt"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
)

const defaultConsoleLinkTTL = 10 * time.Minute

func consoleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "console", Short: "Print a link that opens the operators' console in a browser", Args: exactArgs(),
		Long: "console prints a link that opens the operators' console once, in a browser, with the rights of your operator token. " +
			"The session ends after 8 hours, or with the token: parley token revoke.\n\n" +
			"Control nodes serve the console. The browser has to trust the authority of their certificates (--ca), as this command does.",
	}
	ttl := cmd.Flags().Duration("for", defaultConsoleLinkTTL, "how long the link is good: up to 24h")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *ttl < time.Second {
			return usage("--for: must be 1s to 24h")
		}
		s, err := loadSession(cmd)
		if err != nil {
			return err
		}
		if _, err := s.control(); err != nil { // says what is missing
			return err
		}
		for _, url := range s.info.Control { // the link is to lead to a node that answers
			c, e := operator.New(operator.Config{URLs: []string{url}, Token: s.token, TLS: s.tls})
			if e != nil {
				return e
			}
			var r *connect.Response[controlv1.CreateConsoleLinkResponse]
			r, err = c.CreateConsoleLink(cmd.Context(), connect.NewRequest(&controlv1.CreateConsoleLinkRequest{TtlSeconds: int64(ttl.Seconds())}))
			if kind := operator.KindOf(err); kind == problem.Unavailable || kind == problem.Unknown {
				continue
			}
			if err != nil {
				return err
			}
			return showLink(cmd, s.info.ConsoleURL(url, r.Msg.GetSecret()), r.Msg.GetExpiresUs())
		}
		return err
	}
	return cmd
}

func showLink(cmd *cobra.Command, link string, expiresUs int64) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "this opens the console once, until %s:\n", formatTime(expiresUs))
	return showJSON(cmd, map[string]any{"url": link, "expires_us": expiresUs}, table{rows: [][]string{{link}}})
}
