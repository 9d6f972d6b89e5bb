package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/serve"
)

func serveCommand(version string) *cobra.Command {
	var cmd *cobra.Command
	cmd = role[serve.Config]{
		use: "serve", short: "Run a complete installation in one process", defaults: serve.Default(), logLevel: "warn", logFormat: "text",
		example: "data: /var/lib/parley/serve\nurl: https://chat.example.com\nacme_email: ops@example.com\n" +
			"smtp: mail.example.com:587\nsmtp_user: parley\nsmtp_password_file: /etc/parley/smtp-password",
		run: func(ctx context.Context, ready func(), c serve.Config, log *slog.Logger) error {
			c.Build, c.JoinInArguments = version, cmd.Flags().Changed("join")
			if err := serve.EnsureTempDir(c.Data); err != nil {
				return err
			}
			return serve.Run(ctx, c, log, func(s serve.Started) {
				ready()
				printStarted(cmd.OutOrStdout(), cmdutil.ProgramName(cmd), c.Data, s)
			})
		},
	}.command()
	cmd.Use = "serve --data DIR [--url URL] [--join TOKEN]"
	cmd.Long = "Run Parley for production, with one process per machine: a control node, etcd, one cell and an edge.\n" +
		"The first start prints a link at which you create the workspace. For an https URL, Parley gets its\n" +
		"certificate from Let's Encrypt, unless you set --public-cert-dir or --plain-http. An http URL serves\n" +
		"only this machine, unless you set --plain-http.\n\n" +
		"With three machines, any one can be lost. Give the first one --advertise, and start each other one\n" +
		"with --join and a token from `parley node token`. To grow further, join machines with fewer --roles." + strings.TrimPrefix(cmd.Long, cmd.Short+".")
	cmd.Example = `  # Try Parley on this machine
  parley serve --data parley-data --url http://127.0.0.1:8080

  # Serve ports 80 and 443 with a certificate from Let's Encrypt
  parley serve --data /srv/parley --url https://chat.example.com

  # Run behind a proxy that terminates TLS
  parley serve --data /srv/parley --url https://chat.example.com --plain-http --listen 127.0.0.1:8080

  # Add a machine to a cluster
  parley serve --data /srv/parley --join @join-token --advertise 10.0.0.2

  # Add a machine in another availability zone
  parley serve --data /srv/parley --join @join-token --zone us-east-1b

  # Add an edge in another region, and a replica of a cell on engines
  parley serve --data /srv/parley --join @join-token --roles edge --region us
  parley serve --data /srv/parley --join @join-token --cell large`
	return cmd
}

// printStarted prints the banner in one write, so that log lines cannot split it.
func printStarted(w io.Writer, program, data string, s serve.Started) {
	var b strings.Builder
	flag := " --data " + shellWord(data)
	if filepath.Clean(data) == serve.PackagedData {
		flag = ""
	}
	if s.Witness {
		fmt.Fprintf(w, "This machine is %s, which only votes.\nTo check the cluster, run: %s status%s\nParley is up at %s\n", s.Machine, program, flag, s.URL)
		return
	}
	if s.Roles != "" {
		roles := "the roles " + s.Roles
		if s.Cell != "" {
			roles += ", as a replica of cell " + s.Cell
		}
		fmt.Fprintf(w, "This machine is %s, with %s.\nTo check the cluster, run `%s status` on a machine with the control role.\nParley is up at %s\n",
			s.Machine, roles, program, s.URL)
		return
	}
	if s.SetupLink != "" {
		fmt.Fprintf(&b, "Create your workspace with this one-time link:\n\n  %s\n\n", s.SetupLink)
	}
	if !s.Mail {
		b.WriteString("No mail server is set (--smtp), so admins pass invitation links on themselves.\n")
	}
	switch {
	case s.BackupTo == "" && s.Machine != "":
		b.WriteString("No backups are made (--backup-to, --backup-key). A standby does not replace them.\n")
	case s.BackupTo == "":
		b.WriteString("No backups are made (--backup-to, --backup-key), so losing this disk loses all data.\n")
	case s.SetupLink != "":
		fmt.Fprintf(&b, "Backups go to %s. To restore one you need the private key from `%s backup keygen`\n"+
			"and access to that location. Keep both, and your configuration, away from this machine.\n", s.BackupTo, program)
	default:
		fmt.Fprintf(&b, "Backups go to %s.\n", s.BackupTo)
	}
	if s.Machine != "" {
		fmt.Fprintf(&b, "This machine is %s.\n", s.Machine)
	}
	fmt.Fprintf(&b, "To check the installation, run: %s status%s\nParley is up at %s\n", program, flag, s.URL)
	fmt.Fprint(w, b.String())
}

// shellWord quotes s for a POSIX shell if necessary.
func shellWord(s string) string {
	if !strings.ContainsAny(s, " \t\n\"'\\$`&|;<>()*?[]#~!{}") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
