package serve

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"parley/app/devcluster"
	"parley/app/oneprocess"
	"parley/internal/problem"
	"parley/internal/server/datadir"
)

// Files in the data directory.
const (
	stateFile = "serve.json"
	setupFile = "setup.json"
	// OperatorFile holds the addresses and the token for operator commands, as a devcluster.Info.
	OperatorFile = "operator.json"
)

// PackagedData is the data directory of the packaged systemd unit.
const PackagedData = "/var/lib/parley/serve"

// state is what an installation remembers from its previous run.
type state struct {
	URL       string    `json:"url"`
	Addresses addresses `json:"addresses"`
}

// checkDataDir refuses a directory that belongs to another kind of Parley process, or that this user must not or cannot use.
func checkDataDir(dir string) error {
	for file, user := range map[string]string{devcluster.InfoFile: "`parley dev`", "owner": "a single role"} {
		if _, err := os.Stat(filepath.Join(dir, file)); err == nil {
			return problem.Field("data", "%s is the data directory of %s; use an empty directory", dir, user)
		}
	}
	return errors.Join(datadir.CheckRoot("data", dir), datadir.Check("data", dir))
}

// readJSON decodes a file of the data directory into v. It leaves v unchanged if there is no file.
func (c Config) readJSON(name string, v any) error {
	file := filepath.Join(c.Data, name)
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if errors.Is(err, fs.ErrPermission) {
		if cause := datadir.Check("data", c.Data); cause != nil {
			return cause
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return problem.Wrap(err, problem.Invalid, "cannot read %s: %v; check its owner, or delete it to have it created again", file, err)
	}
	return nil
}

func (c Config) writeJSON(name string, v any) error {
	file := filepath.Join(c.Data, name)
	var stored bytes.Buffer
	content, _ := os.ReadFile(file) // it may not exist yet
	if next, err := json.Marshal(v); err == nil && json.Compact(&stored, content) == nil && bytes.Equal(stored.Bytes(), next) {
		return nil // a new modification time would make its spare copy useless until the next check
	}
	return oneprocess.WriteJSON(file, v, 0o600)
}
