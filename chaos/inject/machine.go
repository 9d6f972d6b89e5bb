package inject

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"

	"parley/chaos/scenario"
	"parley/internal/server/settings"
	"parley/internal/textfile"
)

// A machine runs all of its nodes in one `parley serve` process.
const (
	serveCommand = "serve"
	// identityFile is in a machine's data directory, and names the machine and its nodes.
	identityFile = "machine.json"
)

type machineIdentity struct {
	Name    string `json:"name"` // also of its cell and its etcd
	Control string `json:"control_id"`
	Edge    string `json:"edge_id"`
}

func (id machineIdentity) nameOf(role string) string {
	switch role {
	case scenario.RoleControl:
		return id.Control
	case scenario.RoleEdge:
		return id.Edge
	default:
		return id.Name
	}
}

func (p Process) isMachine() bool { return len(p.Args) > 1 && p.Args[1] == serveCommand }

// dataSetting returns the data directory that a flag or the environment gives a process, or "".
func (p Process) dataSetting() string {
	return cmp.Or(flagValue(p.Args, "--data"), flagValue(procList(p.PID, "environ"), "PARLEY_DATA"))
}

// identity returns the identity and the data directory of a machine.
func (p Process) identity() (id machineIdentity, dir string, _ error) {
	if dir = p.dataSetting(); dir == "" {
		var config struct{ Data string }
		if b, err := textfile.Read(p.Config); err != nil || settings.Unmarshal("config", string(b), &config) != nil { // the error could quote a secret
			return id, "", fmt.Errorf("%s is not a readable config file", p.Config)
		}
		dir = config.Data
	}
	if !filepath.IsAbs(dir) {
		dir = procFile(p.PID, "cwd") + "/" + dir // Join would resolve ".." before the link
	}
	b, err := textfile.Read(dir + "/" + identityFile)
	return id, dir, cmp.Or(err, json.Unmarshal(b, &id))
}

// Runs reports whether the process is the `parley serve` of a node's machine.
func (p Process) Runs(n Node) bool {
	id, _, err := p.identity()
	return p.isMachine() && err == nil && id.nameOf(n.Role) == n.Name
}

// machineCellDir returns the directory of a machine's cell.
func (p Process) machineCellDir() (string, error) {
	id, dir, err := p.identity()
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir + "/" + id.Name)
}
