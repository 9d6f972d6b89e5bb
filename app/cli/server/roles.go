package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/roles"
	"parley/internal/problem"
	"parley/internal/server/gctune"
	"parley/internal/server/settings"
)

// config is implemented by the configuration of every role.
type config interface {
	Validate() error
	Risks() []string // warnings about valid but potentially unsafe settings
	AllowsCoreDumps() bool
}

// checker is a configuration that can verify the files and servers it refers to.
type checker interface {
	Check(ctx context.Context) error
}

// inspector is like checker, but also returns warnings about the servers.
type inspector interface {
	Inspect(ctx context.Context) (warnings []string, err error)
}

// role describes the command that runs one server role.
type role[C config] struct {
	use, short, example string
	logLevel, logFormat string // defaults of the flags; empty selects info and json
	defaults            C
	run                 func(ctx context.Context, ready func(), c C, log *slog.Logger) error
}

func controlCommand() *cobra.Command {
	cmd := role[roles.Control]{
		use: "control", short: "Run a control plane node", defaults: roles.DefaultControl(), run: roles.RunControl,
		example: "id: control-1\ndir: /var/lib/parley/control\ncert_dir: /etc/parley/control-1\nraft_addr: 10.0.0.1:8402\napi_addr: 10.0.0.1:8403\n" +
			"admin: 127.0.0.1:9400\npeers:\n  - {id: control-1, raft_addr: 10.0.0.1:8402, api_url: https://10.0.0.1:8403}\n  - …",
	}.command()
	cmd.Example = `  # Start a control node
  parley control --config /etc/parley/control.yaml

  # Validate its configuration
  parley control --config /etc/parley/control.yaml --check-config`
	return cmd
}

// EdgeCommand returns the command that runs an edge. The caller adds the subcommands that manage edges.
func EdgeCommand() *cobra.Command {
	cmd := role[roles.Edge]{
		use: "edge", short: "Run an edge proxy, or drain one", defaults: roles.DefaultEdge(), run: roles.RunEdge,
		example: "id: eu-edge-1\nregion: eu\ndir: /var/lib/parley/edge\ncert_dir: /etc/parley/eu-edge-1\nlisten: 0.0.0.0:443\nurl: https://eu.chat.example\n" +
			"etcd: [10.0.1.1:2379, 10.0.1.2:2379, 10.0.1.3:2379]\nadmin: 127.0.0.1:9420",
	}.command()
	cmd.Example = `  # Start an edge
  parley edge --config /etc/parley/edge.yaml

  # Override a setting from the file
  parley edge --config /etc/parley/edge.yaml --listen 127.0.0.1:8443`
	return cmd
}

// CellCommand returns the command that runs a cell. The caller adds the subcommands that manage cells.
func CellCommand() *cobra.Command {
	cmd := role[roles.Cell]{
		use: "cell", short: "Run a cell, or manage cells", defaults: roles.DefaultCell(), run: roles.RunCell,
		example: "id: eu-1\nregion: eu\ndir: /var/lib/parley/eu-1\ncert_dir: /etc/parley/eu-1\netcd: [10.0.1.1:2379, 10.0.1.2:2379, 10.0.1.3:2379]\n" +
			"servers: [eu-1-cs-1, eu-1-cs-2]\nadmin: 127.0.0.1:9410\ngateways:\n  - {id: eu-1-gw-1, link_addr: 10.0.2.1:8500, api_addr: 10.0.2.1:8501}\n  - …",
	}.command()
	cmd.Example = `  # Start a cell process
  parley cell --config /etc/parley/cell.yaml

  # Check its configuration and databases
  parley cell --config /etc/parley/cell.yaml --check-config`
	cmd.AddCommand(cellRequirementsCommand())
	return cmd
}

func (r role[C]) command() *cobra.Command {
	c := r.defaults
	cmd := &cobra.Command{
		Use: r.use + " --config FILE", Short: r.short, Args: cmdutil.RejectUnknownCommand,
		Long: r.short + ".\n\nFlags override environment variables (PARLEY_*), which override the configuration file.\n\nExample configuration file:\n\n    " + strings.ReplaceAll(r.example, "\n", "\n    "), // indent so that man pages preserve the line breaks
	}
	f := cmd.Flags()
	file := f.String("config", "", "path to the YAML configuration file ($PARLEY_CONFIG)")
	check := f.Bool("check-config", false, "validate the configuration and the files and servers it refers to, report all errors, and exit")
	var options checkOptions
	f.BoolVar(&options.offline, "offline", false, "with --check-config, validate only the keys and values, not the files and servers")
	if r.use == "cell" {
		f.StringVar(&options.replaces, "replaces", "", "with --check-config, the configuration file of the running process; "+
			"an unavailable Kafka, Redis or Elasticsearch is only a warning if its settings are unchanged")
	}
	level := f.String("log", cmp.Or(r.logLevel, "info"), "log level: debug, info, warn or error")
	format := f.String("log-format", cmp.Or(r.logFormat, "json"), "log format: text or json")
	settings.AddExpandFlag(f)
	settings.AddFlags(f, &c)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		name := *file
		name = cmp.Or(name, os.Getenv("PARLEY_CONFIG"))
		if name == "" && !anyChanged(cmd) && !settings.Given(&c, os.Getenv) {
			return cmd.Help()
		}
		log, err := newLog(cmd.ErrOrStderr(), *level, *format)
		if err = cmp.Or(err, options.validate(*check)); err != nil {
			return err
		}
		if err := settings.Load(name, &c, f, os.Getenv); err != nil {
			return roleResult(cmd.Context(), err, false)
		}
		if err = c.Validate(); err == nil && *check {
			err = checkConfig(cmd, c, options)
		}
		if err != nil || *check {
			return settings.Locate(err, name, &c, f, os.Getenv)
		}
		return r.serve(cmd.Context(), c, log)
	}
	return cmd
}

// serve applies the process-wide settings and runs the role until ctx is done.
func (r role[C]) serve(ctx context.Context, c C, log *slog.Logger) error {
	abortOnCrash(c.AllowsCoreDumps(), log)
	for _, risk := range c.Risks() {
		log.Warn("potentially unsafe configuration", "risk", risk)
	}
	defer startWatchdog(log)()
	defer context.AfterFunc(ctx, func() { notifySystemd(daemon.SdNotifyStopping, log) })()
	gctune.Start(ctx)
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	var wasReady atomic.Bool
	err := r.run(roles.WithReload(ctx, reload), func() {
		wasReady.Store(true)
		notifySystemd(daemon.SdNotifyReady, log)
		log.Info("ready", "role", r.use)
	}, c, log)
	return roleResult(ctx, err, wasReady.Load())
}

// checkOptions holds the flags that modify --check-config.
type checkOptions struct {
	offline  bool
	replaces string // the config file of the running process; only a cell has this flag
}

func (o checkOptions) validate(check bool) error {
	switch {
	case o.offline && !check:
		return problem.Field("offline", "requires --check-config")
	case o.replaces != "" && !check:
		return problem.Field("replaces", "requires --check-config")
	default:
		return nil
	}
}

// checkConfig prints the warnings for a validated configuration and checks its files and servers.
func checkConfig(cmd *cobra.Command, c config, o checkOptions) (err error) {
	var warnings []string
	switch cell, isCell := c.(roles.Cell); {
	case o.offline:
	case isCell && o.replaces != "":
		warnings, err = checkReplacement(cmd, cell, o.replaces)
	default:
		warnings, err = inspect(cmd.Context(), c)
	}
	for _, warning := range append(c.Risks(), warnings...) {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", cmdutil.Printable(warning))
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(cmd.OutOrStdout(), "configuration is valid")
	return nil
}

func inspect(ctx context.Context, c config) (warnings []string, err error) {
	switch with := c.(type) {
	case inspector:
		return with.Inspect(ctx)
	case checker:
		return nil, with.Check(ctx)
	default:
		return nil, nil
	}
}

// checkReplacement checks a cell that replaces the one which runs with the given file. If Inspect fails, CheckChange
// decides, except about the settings that it does not cover.
func checkReplacement(cmd *cobra.Command, c roles.Cell, file string) (warnings []string, err error) {
	if warnings, err = c.Inspect(cmd.Context()); err == nil {
		return warnings, nil
	}
	running := roles.DefaultCell()
	if loadErr := settings.Load(file, &running, cmd.Flags(), os.Getenv); loadErr != nil {
		return append(warnings, "cannot compare with "+file+": "+problem.Show(loadErr)), err
	}
	warnings, changeErr := c.CheckChange(cmd.Context(), running)
	return warnings, errors.Join(errorsAbout(err, "cert_dir", "etcd", "dir"), changeErr)
}

// errorsAbout returns the errors joined in err whose messages start with one of the config keys.
func errorsAbout(err error, keys ...string) (found error) {
	if many, ok := err.(interface{ Unwrap() []error }); ok {
		for _, one := range many.Unwrap() {
			found = errors.Join(found, errorsAbout(one, keys...))
		}
		return found
	}
	if err != nil && slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(problem.Show(err), key) }) {
		return err
	}
	return nil
}

func anyChanged(cmd *cobra.Command) bool {
	n := cmd.LocalNonPersistentFlags().NFlag()
	return n > 0 || cmd.Flags().NFlag() > 0
}
