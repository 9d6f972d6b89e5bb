package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"parley/internal/pki"
	"parley/regions"
)

func regionGuard() *cobra.Command {
	cmd := &cobra.Command{
		Use: "guard-etcd", Short: "Let each process write only what is its own into a region's etcd", Args: exactArgs(),
		Long: "guard-etcd switches etcd's authentication on, with a user for each certificate: the control plane may write everything, a cell and an edge only what registers them.\n\n" +
			"Give it all certificates of the region's processes and of the control nodes. If something is registered whose certificate is missing, it says so and changes nothing. " +
			"For new processes call it again before they start; --off lets every certificate write everything, as before.",
	}
	f := cmd.Flags()
	etcd := f.StringSlice("etcd", nil, "the region's etcd: host:port, comma-separated (required)")
	certDir := f.String("as", "", "cert_dir of a control node, which this acts as (required)")
	certs := f.StringSlice("certs", nil, "directories below which the processes' cert.pem are")
	disable := f.Bool("off", false, "switch it off again")
	dry := f.Bool("dry-run", false, "only say who would get which rights")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*etcd) == 0 || *certDir == "" {
			return usage("--etcd and --as are needed; see `%s --help`", cmd.CommandPath())
		}
		own, err := pki.LoadBundle(*certDir)
		if err != nil {
			return err
		}
		if own.Identity().Role != pki.RoleControl {
			return usage("--as: the certificate in %s is a %s's, and not a control node's", *certDir, own.Identity().Role)
		}
		tls := own.Client(pki.RoleEtcd)
		if *disable {
			return printOnSuccess(cmd, regions.Unguard(cmd.Context(), *etcd, tls), "every certificate may write everything again")
		}
		holders, err := loadCertHolders(append([]string{*certDir}, *certs...))
		if err != nil {
			return err
		}
		t := table{head: []string{"CERTIFICATE", "ROLE", "CELL"}}
		for _, h := range holders {
			t.add(h.CommonName, string(h.Role), orDash(string(h.Cell)))
		}
		if !*dry {
			if err := printOnSuccess(cmd, regions.Guard(cmd.Context(), *etcd, tls, holders), "each writes only what is its own"); err != nil {
				return err
			}
		}
		return showJSON(cmd, map[string]any{"certificates": holders}, t)
	}
	return cmd
}

// printOnSuccess tells what was done, unless it failed.
func printOnSuccess(cmd *cobra.Command, err error, msg string) error {
	if err == nil {
		fmt.Fprintln(cmd.ErrOrStderr(), msg)
	}
	return err
}

// loadCertHolders reads every cert.pem below some directories. Certificates of etcd itself write nothing.
func loadCertHolders(dirs []string) (out []regions.Holder, err error) {
	seen := map[string]bool{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.Name() != "cert.pem" {
				return err
			}
			text, err := os.ReadFile(path) //nolint:gosec // the operator names the directory
			if err != nil {
				return err
			}
			h, err := regions.HolderOf(text)
			if err != nil {
				return usage("%s: %v", path, formatError(err))
			}
			if h.Role != pki.RoleEtcd && !seen[h.CommonName] {
				seen[h.CommonName] = true
				out = append(out, h)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}
