package cli

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"parley/app/devcluster"
	"parley/internal/topology"
)

func devCommand() *cobra.Command {
	c := devcluster.Default()
	cmd := &cobra.Command{
		Use: "dev", Short: "Run a local development cluster in one process", Args: exactArgs(),
		Long: "Run a complete cluster on this machine for development and evaluation. It runs the same roles as\n" +
			"production, uses embedded stores, and communicates over TLS and QUIC on the loopback interface.\n" +
			"Restart with the same --data directory to keep your data.",
	}
	f := cmd.Flags()
	regions := f.StringSlice("regions", regionNames(c.Regions), "comma-separated region names")
	f.IntVar(&c.Cells, "cells", c.Cells, "cells per region")
	f.IntVar(&c.Edges, "edges", c.Edges, "edges per region")
	f.IntVar(&c.Gateways, "gateways", c.Gateways, "gateways per cell")
	f.IntVar(&c.Servers, "servers", c.Servers, "channel servers per cell")
	f.StringVar(&c.Data, "data", c.Data, "data directory")
	f.IntVar(&c.PortBase, "port-base", c.PortBase, "first port to assign (edges, then control nodes, then the rest), or 0 for any free ports; ports are reused until this flag changes, and Raft and etcd ports never change")
	f.BoolVar(&c.TLS, "tls", c.TLS, "serve clients over TLS, using the development CA in DATA/ca/ca.pem")
	f.BoolVar(&c.Admin, "admin", c.Admin, "serve health checks, metrics and profiles on a separate port per role (listed in dev.json)")
	f.DurationVar(&c.RoundTrip, "round-trip", c.RoundTrip, "simulated round-trip time between regions, e.g. 90ms for a transatlantic link")
	ephemeral := f.Bool("ephemeral", false, "use a temporary data directory and remove it on exit")
	level := f.String("log", "warn", "log level: debug, info, warn or error")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.Regions = nil
		for _, r := range *regions {
			c.Regions = append(c.Regions, topology.RegionID(r))
		}
		c.PortBaseGiven = f.Changed("port-base")
		if *ephemeral {
			dir, err := os.MkdirTemp("", "parley-dev-")
			if err != nil {
				return err
			}
			defer func() { _ = os.RemoveAll(dir) }() // best effort; the OS cleans up leftovers
			c.Data = filepath.Join(dir, "data")
		}
		log, err := newLog(cmd.ErrOrStderr(), *level, "text")
		if err != nil {
			return err
		}
		startGCTuner(cmd.Context())
		return devcluster.Run(cmd.Context(), c, log, func(info devcluster.Info) { info.Print(cmd.OutOrStdout(), programName(cmd), c.Data) })
	}
	return cmd
}

func regionNames(rs []topology.RegionID) []string {
	out := make([]string, len(rs))
	for i, r := range rs {
		out[i] = string(r)
	}
	return out
}

func newLog(w io.Writer, level, format string) (*slog.Logger, error) {
	var at slog.Level
	if err := at.UnmarshalText([]byte(level)); err != nil {
		return nil, usage("--log: must be debug, info, warn or error, not %q", level)
	}
	o := &slog.HandlerOptions{Level: at}
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, o)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, o)), nil
	default:
		return nil, usage("--log-format: must be text or json, not %q", format)
	}
}
