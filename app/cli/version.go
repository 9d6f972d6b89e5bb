package cli

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"strconv"

	"github.com/spf13/cobra"

	"parley/cell/change"
	"parley/cell/channelnet"
	"parley/controlplane/state"
	"parley/internal/wire/frame"
)

// The latest migrations in cell/directory and cell/cassandra.
const (
	directoryFormat = 7
	cassandraFormat = 1
)

// release is the version where git can't tell it: make package VERSION=1.2.3.
var release string //nolint:gochecknoglobals // set by the linker

// version is what this build is, and what it can talk to and read.
type version struct {
	Version  string          `json:"version"`
	Commit   string          `json:"commit"`   // "" = built outside of a git clone
	Time     string          `json:"time"`     // of the commit
	Modified bool            `json:"modified"` // built from a tree with changes that no commit has
	Go       string          `json:"go"`
	Platform string          `json:"platform"`
	Wire     wireVersions    `json:"wire"`
	Storage  storageVersions `json:"storage"`
}

// wireVersions are protocols whose two ends must have the same version.
type wireVersions struct {
	Link int `json:"link"` // between an edge and a gateway
	Cell int `json:"cell"` // between the processes of a cell
}

// storageVersions are formats that this build writes. It reads earlier ones; an earlier build may
// refuse these.
type storageVersions struct {
	ControlLog      int `json:"control_log"`
	ControlSnapshot int `json:"control_snapshot"`
	Change          int `json:"change"` // in logs of channels
	Directory       int `json:"directory"`
	Cassandra       int `json:"cassandra"`
}

func buildVersion() version {
	v := version{
		Version: "unknown", Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH,
		Wire: wireVersions{Link: frame.Version, Cell: channelnet.Version},
		Storage: storageVersions{
			ControlLog: state.Version, ControlSnapshot: state.SnapshotVersion, Change: int(change.Change{}.Append(nil)[0]),
			Directory: directoryFormat, Cassandra: cassandraFormat,
		},
	}
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	v.Version = cmp.Or(release, build.Main.Version)
	for _, s := range build.Settings {
		switch s.Key {
		case "vcs.revision":
			v.Commit = s.Value
		case "vcs.time":
			v.Time = s.Value
		case "vcs.modified":
			v.Modified = s.Value == "true"
		}
	}
	return v
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Say which build this is, and which protocols and formats it has", Args: exactArgs(),
		Long: "version says which build this is.\n\nThe ends of a wire need the same version of its protocol. A build reads data in its own formats and in earlier ones.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := buildVersion()
			commit := orDash(v.Commit)
			if v.Modified {
				commit += ", with changes"
			}
			t := table{rows: [][]string{{"parley", v.Version}, {"commit", commit}, {"of", orDash(v.Time)}, {"built with", v.Go + " for " + v.Platform}}}
			for _, f := range []struct {
				name   string
				number int
			}{
				{"wire: link of edge and gateway", v.Wire.Link},
				{"wire: processes of a cell", v.Wire.Cell},
				{"storage: control plane's log", v.Storage.ControlLog},
				{"storage: control plane's snapshot", v.Storage.ControlSnapshot},
				{"storage: changes of channels", v.Storage.Change},
				{"storage: directory", v.Storage.Directory},
				{"storage: tables in Cassandra", v.Storage.Cassandra},
			} {
				t.add(f.name, strconv.Itoa(f.number))
			}
			return showJSON(cmd, v, t)
		},
	}
}

// short is what --version says.
func (v version) short() string {
	return fmt.Sprintf("parley %s (%s, %s)\n", v.Version, v.Go, v.Platform)
}
