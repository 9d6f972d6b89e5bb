package command

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"parley/chaos/drill"
	"parley/chaos/scenario"
	"parley/internal/problem"
)

// Chaos returns the `parley chaos` command.
func Chaos() *cobra.Command {
	cmd := &cobra.Command{
		Use: "chaos", Short: "Inject faults under load, verify the guarantees and measure availability",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(chaosList(), chaosInit(), chaosValidate(), chaosRun(), chaosStop(), chaosRevert(), chaosProbe(), chaosEtcd())
	return cmd
}

// wantsJSON reports whether -o json was given.
func wantsJSON(cmd *cobra.Command) (bool, error) {
	switch format, _ := cmd.Flags().GetString("output"); format { // absent without the root command
	case "json":
		return true, nil
	case "table", "":
		return false, nil
	default:
		return false, problem.Field("--output", "must be table or json, not %q", format)
	}
}

// show prints v with -o json, and otherwise calls text.
func show(cmd *cobra.Command, v any, text func(io.Writer)) error {
	asJSON, err := wantsJSON(cmd)
	switch {
	case err != nil:
		return err
	case !asJSON:
		text(cmd.OutOrStdout())
		return nil
	}
	e := json.NewEncoder(cmd.OutOrStdout())
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// listedDrill is an element of `chaos list -o json`.
type listedDrill struct {
	Name        string   `json:"name"`
	Description string   `json:"description"`
	Needs       []string `json:"needs"`
	HasFile     bool     `json:"has_file"`
}

func listed(d drill.Drill) listedDrill {
	out := listedDrill{Name: d.Name, Description: d.Title, Needs: []string{}, HasFile: d.File != nil}
	for i, needed := range []bool{d.Failpoints, d.Engines, d.Name == drill.UpgradeDrill, d.NeedsRoot()} {
		if needed {
			out.Needs = append(out.Needs, []string{"failpoints", "--engines", "--old-binary", "root"}[i])
		}
	}
	return out
}

func chaosList() *cobra.Command {
	cmd := &cobra.Command{
		Use: "list", Short: "List the built-in drills", Args: cobra.NoArgs, Example: "  parley chaos list",
		Long: "List the built-in drills. [needs failpoints] marks those that run only in a build with -tags failpoints,\n" +
			"and [file] those that `parley chaos init DRILL` prints.",
	}
	short := cmd.Flags().Bool("short", false, "list only the drills that run with --short on external databases")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var all []listedDrill
		for _, d := range drill.Drills() {
			if d.Short || !*short {
				all = append(all, listed(d))
			}
		}
		return show(cmd, all, func(w io.Writer) {
			for _, d := range all {
				if len(d.Needs) > 0 {
					d.Description += " [needs " + strings.Join(d.Needs, ", ") + "]"
				} else if d.HasFile {
					d.Description += " [file]"
				}
				fmt.Fprintf(w, "%-23s %s\n", d.Name, d.Description)
			}
		})
	}
	return cmd
}

func chaosInit() *cobra.Command {
	return &cobra.Command{
		Use: "init [DRILL]", Short: "Print a drill file to start from", Args: cobra.MaximumNArgs(1),
		Long:    "Print a commented example of a drill file, or the file of a built-in drill.",
		Example: "  parley chaos init > drill.yaml\n  parley chaos init edge-kill > edge-kill.yaml",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			source := []byte(scenario.Example)
			if len(args) > 0 {
				source, err = drill.Source(args[0])
			}
			if err == nil {
				_, err = cmd.OutOrStdout().Write(source)
			}
			return err
		},
	}
}

// validated is an element of `chaos validate -o json`.
type validated struct {
	File     string             `json:"file"`
	Drill    string             `json:"drill,omitempty"`
	Problems []scenario.Problem `json:"problems"`

	summary string
}

func chaosValidate() *cobra.Command {
	return &cobra.Command{
		Use: "validate FILE…", Short: "Check drill files for errors", Args: cobra.MinimumNArgs(1),
		Long: "Check drill files without contacting a cluster, and print each error with its line and column. Exits with\n" +
			"code 2 if a file is invalid. `parley chaos run FILE --dry-run` also checks the targets.",
		Example: "  parley chaos validate drill.yaml",
		RunE: func(cmd *cobra.Command, files []string) error {
			all, errs := make([]validated, len(files)), make([]error, len(files))
			for i, file := range files {
				d, err := scenario.Read(file)
				all[i], errs[i] = validated{File: file, Problems: append([]scenario.Problem{}, scenario.Problems(err)...)}, err
				if err == nil {
					all[i].Drill, all[i].summary = d.Name, fmt.Sprintf("%s: drill %s is valid; faults: %d, timeline: at least %s\n", file, d.Name, len(d.Faults), d.Planned())
				} else if len(all[i].Problems) == 0 {
					all[i].Problems = []scenario.Problem{{Message: problem.Show(err)}}
				}
			}
			return errors.Join(errors.Join(errs...), show(cmd, all, func(w io.Writer) {
				for _, v := range all {
					fmt.Fprint(w, v.summary)
				}
			}))
		},
	}
}

// chaosEtcd returns the command that a throwaway cluster runs for each etcd member.
func chaosEtcd() *cobra.Command {
	cmd := &cobra.Command{
		Use: drill.EtcdCommand, Short: "Run an etcd member of a throwaway cluster", Hidden: true, Args: cobra.NoArgs,
		Example: "  parley chaos etcd --config-file etcd.yaml",
	}
	file := cmd.Flags().String("config-file", "", "etcd config file (required)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return drill.ServeEtcd(cmd.Context(), *file) }
	return cmd
}
