package cli

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"parley/app/importer"
	"parley/internal/problem"
)

func importListCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "List the channels that imports made, by where they came from", Args: exactArgs()}
	workspace := cmd.Flags().String("workspace", "", "slug or id of the workspace (required)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return withAdmin(cmd, *workspace, func(c importer.Channels) error {
			all, err := importer.Sources(cmd.Context(), c)
			if err != nil {
				return err
			}
			t := table{head: []string{"SOURCE", "CHANNEL", "ID", "TOP-LEVEL", "FINISHED", "POSTED SINCE"}}
			for _, s := range all {
				for _, ch := range s.Channels {
					t.add(s.Source, ch.Channel, string(ch.ID), strconv.FormatUint(uint64(ch.TopLevel), 10), yesNo(ch.Finished), yesNo(ch.Posted))
				}
			}
			return showJSON(cmd, all, t)
		})
	}
	return cmd
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// dropResult is what became of a channel that was to be dropped.
type dropResult struct {
	importer.Made

	Dropped bool `json:"dropped"`
}

func importDropCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "drop SOURCE|CHANNEL", Short: "Delete what an import made, where nobody has posted since", Args: exactArgs("SOURCE|CHANNEL"),
		Long: "drop deletes the channels of a source that `parley import list` names, or one channel, with all messages in them.\n" +
			"A channel in which somebody has posted since is left. So are the people.",
	}
	workspace := cmd.Flags().String("workspace", "", "slug or id of the workspace (required)")
	dry := cmd.Flags().Bool("dry-run", false, "only say what would be deleted")
	yes := cmd.Flags().Bool("yes", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return withAdmin(cmd, *workspace, func(c importer.Channels) error {
			all, err := importer.Sources(cmd.Context(), c)
			if err != nil {
				return err
			}
			found, err := importer.Find(all, args[0])
			if err != nil {
				return err
			}
			if !*dry && !*yes {
				err = confirmDrop(cmd, found)
			}
			if err != nil {
				return err
			}
			return drop(cmd, c, found, *dry)
		})
	}
	return cmd
}

func confirmDrop(cmd *cobra.Command, found []importer.Made) error {
	deletable := 0
	for _, ch := range found {
		if !ch.Posted {
			deletable++
		}
	}
	if deletable == 0 {
		return nil
	}
	return confirm(cmd, fmt.Sprintf("Delete %d channels with all messages in them?", deletable))
}

func drop(cmd *cobra.Command, c importer.Channels, found []importer.Made, dry bool) error {
	out := make([]dropResult, 0, len(found))
	t := table{head: []string{"CHANNEL", "ID", "TOP-LEVEL", "DROPPED"}}
	var left []string
	for _, ch := range found {
		gone := !ch.Posted
		if !dry {
			var err error
			if gone, err = importer.Drop(cmd.Context(), c, ch); err != nil {
				return err
			}
		}
		if !gone {
			left = append(left, ch.Channel)
		}
		out = append(out, dropResult{ch, gone})
		t.add(ch.Channel, string(ch.ID), strconv.FormatUint(uint64(ch.TopLevel), 10), yesNo(gone))
	}
	errs, done := cmd.ErrOrStderr(), "dropped"
	if dry {
		done = "would be dropped"
	}
	fmt.Fprintf(errs, "%d channels %s; the people who came with them stay\n", len(found)-len(left), done)
	if err := showJSON(cmd, out, t); err != nil {
		return err
	}
	if len(left) == 0 {
		return nil
	}
	why := "somebody has posted there since, or is about to: " + strings.Join(left, ", ")
	if len(left) == len(found) {
		return problem.New(problem.Conflict, "nothing is dropped; %s", why)
	}
	fmt.Fprintf(errs, "%d are left: %s\n", len(left), why)
	return nil
}

// confirm asks on a terminal; elsewhere --yes is the answer.
func confirm(cmd *cobra.Command, prompt string) error {
	in, ok := cmd.InOrStdin().(*os.File)
	if !ok || !term.IsTerminal(int(in.Fd())) {
		return usage("--yes: is needed where nobody can be asked")
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", prompt)
	line, _ := bufio.NewReader(in).ReadString('\n') // no answer is no
	if a := strings.ToLower(strings.TrimSpace(line)); a != "y" && a != "yes" {
		return problem.New(problem.Conflict, "nothing is changed")
	}
	return nil
}

// withAdmin does something as a tool of a workspace's admins.
func withAdmin(cmd *cobra.Command, workspace string, do func(importer.Channels) error) error {
	if workspace == "" {
		return usage("--workspace: is missing")
	}
	c, err := newAdminClient(cmd, workspace)
	if err != nil {
		return err
	}
	defer c.Close()
	return do(c)
}
