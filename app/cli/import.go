package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/app/importer"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/wire/chat"
)

func importCommand() *cobra.Command {
	return group("import", "Bring in conversations from elsewhere", importSlackCommand(), importCheckCommand(), importListCommand(), importDropCommand())
}

// importJob is what importing and checking have in common.
type importJob struct {
	workspace, mappingFile, report string
	dry                            bool
	options                        importer.Options

	export *slack.Export
	began  time.Time
	out    *os.File // of the report; may be nil
}

func (t *importJob) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&t.workspace, "workspace", "", "slug or id of the workspace (required)")
	f.StringVar(&t.options.Prefix, "prefix", "", "what the imported channels' names begin with")
	f.StringVar(&t.options.Team, "team", "", "which Slack workspace it is, if the export doesn't say; files of one team go on from each other")
	f.StringVar(&t.report, "report", "", "write all that there is to tell into this file, as JSON")
	f.BoolVar(&t.dry, "dry-run", false, "change nothing: read the file, and with --workspace say what would become of it")
}

const importLong = `slack brings in the channels, messages and people of a Slack workspace export (a ZIP file).

Run it again if it was cut off, or with a newer export: it adds what is new. Where people have posted
since, that goes into a channel beside, such as plans-2.

People are known by their ids in Slack, and by their addresses; the same name proves nothing. To say
yourself who is who, let

  parley import slack FILE --workspace W --dry-run --people people.csv

write a file, put names or ids of people who are here into its column "parley" (or "new" for somebody
who isn't), look at it by the same command, and import with --people people.csv.`

func importSlackCommand() *cobra.Command {
	t := &importJob{}
	cmd := &cobra.Command{
		Use: "slack FILE", Short: "Import a Slack workspace export; run it again if it was cut off, or with a newer one",
		Long: importLong, Args: exactArgs("FILE"),
	}
	t.addFlags(cmd)
	cmd.Flags().StringVar(&t.mappingFile, "people", "", "who is who: a CSV file, of which --dry-run writes a draft")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if t.workspace == "" && (!t.dry || t.mappingFile != "") {
			return usage("--workspace: is missing")
		}
		return t.run(cmd, args[0], func(im *importer.Importer) error {
			if t.dry {
				return t.dryRun(cmd, im)
			}
			results, err := t.withProgress(cmd, im, "messages imported", im.Run)
			if err != nil {
				return err
			}
			return t.printResults(cmd, im, results, "imported")
		})
	}
	return cmd
}

func importCheckCommand() *cobra.Command {
	t := &importJob{}
	cmd := &cobra.Command{
		Use: "check FILE", Short: "Compare what the API gives, page by page, with an export that was imported", Args: exactArgs("FILE"),
	}
	t.addFlags(cmd)
	for _, name := range []string{"prefix", "dry-run"} { // of earlier versions: channels are found by where they came from
		cmd.Flags().Lookup(name).Hidden = true
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if t.workspace == "" && !t.dry {
			return usage("--workspace: is missing")
		}
		if t.dry {
			t.workspace = ""
		}
		return t.run(cmd, args[0], func(im *importer.Importer) error {
			results, err := t.withProgress(cmd, im, "messages compared", im.Check)
			if err != nil {
				return err
			}
			return t.printResults(cmd, im, results, "compared")
		})
	}
	return cmd
}

// run reads the export and hands an importer to do. Without a workspace the file is all
// that is looked at.
func (t *importJob) run(cmd *cobra.Command, file string, do func(*importer.Importer) error) (err error) {
	if _, err := asJSON(cmd); err != nil {
		return err
	}
	draft := false
	if t.mappingFile != "" {
		if _, err := os.Stat(t.mappingFile); errors.Is(err, os.ErrNotExist) {
			if !t.dry {
				return usage("--people: there is no %s; --dry-run writes a draft of it", t.mappingFile)
			}
			draft = true
		}
	}
	if t.report != "" { // before anything is changed
		if t.out, err = os.Create(t.report); err != nil {
			return usage("--report: %v", err)
		}
		defer func() { err = errors.Join(err, t.out.Close()) }()
	}
	t.began = time.Now()
	if t.export, err = slack.Open(file, time.Now()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.export.Close()) }()
	if err := importer.Fits(t.export, t.options.Prefix); err != nil {
		return err
	}
	if t.workspace == "" {
		return t.reportExportOnly(cmd)
	}
	c, err := newAdminClient(cmd, t.workspace)
	switch {
	case err != nil && t.dry && t.mappingFile == "" && !problem.Is(err, problem.NotFound):
		fmt.Fprintf(cmd.ErrOrStderr(), "only the file was looked at, not the workspace: %v\n", err)
		return t.reportExportOnly(cmd)
	case err != nil:
		return err
	}
	defer c.Close()
	if t.mappingFile != "" && !draft {
		if t.options.Mapping, err = importer.ReadMapping(cmd.Context(), c, t.mappingFile, t.export); err != nil {
			return err
		}
	}
	return do(importer.New(c, t.export, t.options))
}

// reportExportOnly tells of the file without a workspace.
func (t *importJob) reportExportOnly(cmd *cobra.Command) error {
	im := importer.New(nil, t.export, t.options)
	showNotes(cmd.ErrOrStderr(), im.Notes())
	fmt.Fprintf(cmd.ErrOrStderr(), "the file is good: %d users, %d channels\n", len(t.export.Users), len(t.export.Channels))
	return t.writeReport(im, nil)
}

// newAdminClient is a client with the rights of a workspace's admin.
func newAdminClient(cmd *cobra.Command, workspace string) (*client.Client, error) {
	s, err := loadSession(cmd)
	if err != nil {
		return nil, err
	}
	c, _, err := s.adminClient(cmd.Context(), workspace)
	return c, err
}

// withProgress does it under a bar.
func (t *importJob) withProgress(cmd *cobra.Command, im *importer.Importer, label string, do func(context.Context) ([]importer.Result, error)) ([]importer.Result, error) {
	bar := watchProgress(cmd.ErrOrStderr(), label, im.Progress().Total, im.Progress().Done)
	defer bar.stop()
	return do(cmd.Context())
}

// dryRun says what an import would do, and writes a draft of who is who if there is none.
func (t *importJob) dryRun(cmd *cobra.Command, im *importer.Importer) error {
	results, err := im.Plan(cmd.Context())
	if err != nil {
		return err
	}
	if t.mappingFile != "" && t.options.Mapping == nil {
		conflicts, err := im.Draft(cmd.Context(), t.mappingFile)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "%s says who is who: %d people of the export have a name that somebody else has here. "+
			"Put who they are into its last column, and look at it by the same command\n", t.mappingFile, conflicts)
	}
	return t.printResults(cmd, im, results, "would be imported")
}

// report is all that there is to tell. The notes are in a file of their own, because -o
// json prints an array of channels, and scripts count on that.
type report struct {
	Source   string            `json:"source"`
	Channels []importer.Result `json:"channels"`
	People   []importer.Person `json:"people"`
	Notes    []slack.Note      `json:"notes"`
}

func (t *importJob) writeReport(im *importer.Importer, results []importer.Result) error {
	if t.out == nil {
		return nil
	}
	e := json.NewEncoder(t.out)
	e.SetIndent("", "  ")
	return e.Encode(report{im.Source(), append([]importer.Result{}, results...), im.People(), im.Notes()})
}

func (t *importJob) printResults(cmd *cobra.Command, im *importer.Importer, results []importer.Result, verb string) error {
	table := table{head: []string{"CHANNEL", "ID", "MESSAGES", "NEW", "THREADS", "REPLIES", "MEMBERS"}}
	var sum importer.Result
	for _, r := range results {
		table.add(r.Channel, orDash(string(r.ID)), strconv.Itoa(r.Messages), strconv.Itoa(r.Added), strconv.Itoa(r.Threads), strconv.Itoa(r.Replies), strconv.Itoa(r.Members))
		sum.Messages += r.Messages
		sum.Added += r.Added
		sum.Threads += r.Threads
		sum.Replies += r.Replies
	}
	table.add("all", "", strconv.Itoa(sum.Messages), strconv.Itoa(sum.Added), strconv.Itoa(sum.Threads), strconv.Itoa(sum.Replies), "")
	errs := cmd.ErrOrStderr()
	showNotes(errs, im.Notes())
	if slices.ContainsFunc(im.Notes(), func(n slack.Note) bool { return n.Kind == importer.NoteNamesake }) {
		fmt.Fprintln(errs, "if some of them are the same people, say so with --people: see `"+cmd.CommandPath()+" --help`")
	}
	outcomes := map[string]int{}
	for _, p := range im.People() {
		outcomes[p.Outcome]++
	}
	fmt.Fprintf(errs, "people: %d known by an earlier import, %d by their address or by --people, %d new\n",
		outcomes[chat.UserFound], outcomes[chat.UserJoined], outcomes[chat.UserAdded])
	took := time.Since(t.began).Round(100 * time.Millisecond)
	switch before := sum.Messages - sum.Added; {
	case verb == "compared", before == 0:
		fmt.Fprintf(errs, "%d messages %s in %s\n", sum.Messages, verb, took)
	case sum.Added == 0:
		fmt.Fprintf(errs, "all %d messages were here before: nothing is changed\n", before)
	default:
		fmt.Fprintf(errs, "%d new messages %s in %s, %d were here before\n", sum.Added, verb, took, before)
	}
	if err := t.writeReport(im, results); err != nil {
		return err
	}
	return showJSON(cmd, results, table)
}

const (
	// maxNotes is how many kinds of oddities are told on a terminal.
	maxNotes = 8
	// maxExampleLen is how much of a text is told there, in characters.
	maxExampleLen = 60
)

// firstOccurrence is where the first one is, and what.
func firstOccurrence(n slack.Note) string {
	where := n.File
	if n.Line > 0 {
		where += ":" + strconv.Itoa(n.Line)
	}
	if n.Example == "" || n.Example == where {
		return where
	}
	example := strings.Join(strings.Fields(n.Example), " ")
	if r := []rune(example); len(r) > maxExampleLen {
		example = string(r[:maxExampleLen]) + "…"
	}
	if where == "" {
		return example
	}
	return where + ": " + example
}

func showNotes(w io.Writer, notes []slack.Note) {
	for _, n := range notes[:min(len(notes), maxNotes)] {
		how := "read otherwise"
		if n.Left {
			how = "left out"
		}
		fmt.Fprintf(w, "%s: %d × %s (%s)\n", how, n.Count, n.What, firstOccurrence(n))
	}
	if more := len(notes) - maxNotes; more > 0 {
		fmt.Fprintf(w, "and %d more kinds of such things: --report FILE has all\n", more)
	}
}
