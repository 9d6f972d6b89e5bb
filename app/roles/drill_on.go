//go:build failpoints

package roles

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"
	"time"

	"parley/cell/change"
	"parley/internal/topology"
)

// tap records confirmed changes in the format of parley/chaos/history. Each commit is one
// unbuffered write, so that every published change is on record even if the process is killed.
type tap struct {
	cell topology.CellID
	file *os.File
	mu   *sync.Mutex
}

// TapFile is the name of the append log in a cell's directory.
const TapFile = "append.jsonl"

func openTap(dir string, cell topology.CellID) (tap, error) {
	f, err := os.OpenFile(filepath.Join(dir, TapFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	return tap{cell, f, new(sync.Mutex)}, err
}

type appendRecord struct {
	AtUS      int64                `json:"at_us"`
	Kind      string               `json:"kind"`
	Workspace topology.WorkspaceID `json:"workspace"`
	Cell      topology.CellID      `json:"cell"`
	// Epoch holds the workspace generation, which belongs to exactly one cell.
	Epoch     topology.Generation `json:"epoch"`
	Channel   topology.ChannelID  `json:"channel"`
	Rev       topology.Rev        `json:"rev"`
	Token     topology.Token      `json:"token"`
	Server    topology.ServerID   `json:"server"`
	MessageID topology.MessageID  `json:"message_id,omitempty"`
	State     string              `json:"state,omitempty"`
}

func (t tap) forServer(id topology.ServerID) func(topology.ChannelRef, topology.Token, []change.Change, bool) {
	return func(ch topology.ChannelRef, token topology.Token, cs []change.Change, recovered bool) {
		state := ""
		if recovered {
			state = "recovered"
		}
		var out []byte
		for _, c := range cs {
			b, err := json.Marshal(appendRecord{
				AtUS: time.Now().UnixMicro(), Kind: "append", Workspace: ch.Workspace, Cell: t.cell, Epoch: ch.Generation, Channel: ch.Channel,
				Rev: c.Rev, Token: token, Server: id, MessageID: c.ID, State: state,
			})
			if err == nil {
				out = append(append(out, b...), '\n')
			}
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		_, _ = t.file.Write(out) // writes are expected to fail in the full-disk drill
	}
}

func (t tap) rewound(p topology.Place) {
	b, _ := json.Marshal(appendRecord{AtUS: time.Now().UnixMicro(), Kind: "rewound", Workspace: p.Workspace, Cell: t.cell, Epoch: p.Generation}) // cannot fail for this type
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = t.file.Write(append(b, '\n')) // as above
}

func (t tap) close() error { return t.file.Close() }
