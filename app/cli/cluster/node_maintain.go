package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/app/serve"
)

func nodeAddresses() *cobra.Command {
	cmd := &cobra.Command{
		Use: "addresses [MACHINE=ADDRESS]...", Short: "Tell a machine where the control machines have moved",
		Long: "A machine finds its cluster by itself while one of the two still has its address. If both have moved, run\n" +
			"this command on the machine, as `parley status` prints it. If most control machines have moved, run it\n" +
			"with the same arguments on each. A machine with the control role must be stopped for it.\n\n" +
			"ADDRESS is an IP address or a DNS name, followed by :PORT if cluster_port has changed. Without\n" +
			"arguments, the command lists the addresses that this machine knows.",
		Example: "  parley node addresses\n  parley node addresses main-1=10.1.0.1 main-2=10.1.0.2 main-3=chat3.example.com",
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "show the result without changing anything")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := cmdutil.AsJSON(cmd); err != nil {
			return err
		}
		moved := map[string]string{}
		for _, arg := range args {
			name, address, ok := strings.Cut(arg, "=")
			if moved[name] = address; !ok {
				return cmdutil.Usagef("%q must be MACHINE=ADDRESS, such as main-2=10.1.0.2", arg)
			}
		}
		dir, err := machineDataDir(cmd)
		if err != nil {
			return err
		}
		all, err := serve.SetPeerAddresses(dir, moved, *dryRun)
		if err != nil {
			return err
		}
		t := cmdutil.Table{Head: []string{"MACHINE", "ADDRESS"}}
		for _, name := range slices.Sorted(maps.Keys(all)) {
			t.Add(name, all[name])
		}
		return cmdutil.ShowJSON(cmd, all, t)
	}
	return cmd
}

func nodeRotateCA() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rotate-ca", Short: "Replace the cluster's internal CA while it serves", Args: cmdutil.ExactArgs(),
		Long: "Replace the CA whose key the control machines have. Run the command on one of them while all of them are\n" +
			"running. Any other machine that is down gets the new CA when it returns.\n\n" +
			"No machine restarts, and the cluster finishes the rotation even if the command is interrupted.\n" +
			"`parley node remove` rotates the CA by itself if the machine cannot delete its keys.\n\n" +
			"If cells or edges run as separate processes, the old CA stays trusted until you have issued new\n" +
			"certificates for them and run the command again.",
		Example: "  parley node rotate-ca --dry-run\n  parley node rotate-ca",
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "check that all machines can take part, without changing anything")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if _, err := cmdutil.AsJSON(cmd); err != nil {
			return err
		}
		local, err := openLocal(cmd)
		if err != nil {
			return err
		}
		defer local.Close()
		say := func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), cmdutil.WithProgramName(cmd, text)) }
		if *dryRun {
			separate, err := local.PlanRotation(cmd.Context())
			if err != nil {
				return err
			}
			if say("all machines would get certificates from a new CA, without a restart"); len(separate) > 0 {
				say("the old CA would stay trusted until you have issued new certificates for " + strings.Join(separate, ", "))
			}
		} else {
			if err := local.RotateCA(cmd.Context(), say); err != nil {
				return err
			}
			say("the cluster uses the new CA, and no longer trusts the old one; give its clients and separate processes the new ca/ca.pem")
		}
		return cmdutil.ShowJSON(cmd, map[string]bool{"applied": !*dryRun})
	}
	return cmd
}
