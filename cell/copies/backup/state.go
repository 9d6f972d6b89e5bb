package backup

import (
	"context"
	"encoding/json"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

// chainState is what a writer needs to add an increment to a point. It is stored without encryption,
// because a cell has no private key, so it must hold only IDs, counters and hashes.
type chainState struct {
	Base       string `json:"base,omitempty"` // name of the first point; empty in format 1
	Last       Link   `json:"last"`
	Recipients string `json:"recipients"` // fingerprint; one key must decrypt the whole chain
	DataFormat int    `json:"data_format"`
	// Amended means that the chain has changes from after the base's first pass, so it may hold text
	// or files that have been erased since.
	Amended bool `json:"amended,omitempty"`

	Position   directory.Position                  `json:"position"`
	ToolsSince int64                               `json:"tools_since,omitempty"`
	Heads      map[topology.ChannelID]topology.Rev `json:"heads"`
	UsersSum   uint64                              `json:"users_sum"` // see userHashes
	// Tokens let the next process ask only for what has changed since Last. A continuous writer does not store them.
	Tokens tokens `json:"tokens,omitzero"`

	// Objects and Bytes count the manifests and segments that Last depends on.
	Objects    int64 `json:"objects"`
	Bytes      int64 `json:"bytes"`
	LostChunks int64 `json:"lost_chunks,omitempty"`
}

// tokens are opaque positions in the cell's lists of changes. The cell lists everything for a token that it does not know,
// as after a restart.
type tokens struct {
	Heads   []byte `json:"heads,omitempty"`
	Marks   string `json:"marks,omitempty"`
	Records string `json:"records,omitempty"`
}

func (l *Location) putState(ctx context.Context, p chainPath, s chainState) error {
	plain, err := json.Marshal(s)
	if err != nil {
		return err
	}
	body, err := compress(ctx, nil, plain)
	if err != nil {
		return err
	}
	return l.put(ctx, p.state(), wrap(body))
}

// state returns a chain's state, or NotFound if it has none.
func (l *Location) state(ctx context.Context, p chainPath) (chainState, error) {
	object, err := l.get(ctx, p.state(), segmentBytesMax)
	if err != nil {
		return chainState{}, err
	}
	return parseState(p.state(), object)
}

func parseState(key string, object []byte) (s chainState, _ error) {
	body, _, err := unwrap(key, object)
	if err != nil {
		return s, err
	}
	plain, err := decompress(body)
	if err != nil || json.Unmarshal(plain, &s) != nil || s.Heads == nil {
		return s, damaged(key, "is not a chain's state")
	}
	if _, _, ok := parseName(s.Last.Point); !ok {
		return s, damaged(key, "names an invalid restore point")
	}
	return s, nil
}

// verifyFormat1 returns an error if objects that s depends on are evidently missing or truncated.
// Without the private key, format 1 reveals only their number, their size and the last manifest's checksum.
func (l *Location) verifyFormat1(ctx context.Context, p chainPath, s chainState) error {
	key := p.point(s.Last.Point)
	switch object, err := l.get(ctx, key, manifestBytesMax); {
	case problem.Is(err, problem.NotFound):
		return damaged(key, "is missing")
	case err != nil:
		return err
	case checksum(object) != s.Last.SHA256:
		return damaged(key, "is truncated or altered")
	}
	var objects, bytes int64
	err := l.each(ctx, p.root(), func(name string, size int64) {
		if p.root()+name != p.state() {
			objects, bytes = objects+1, bytes+size
		}
	})
	if err == nil && (objects < s.Objects || bytes < s.Bytes) {
		return damaged(p.root(), "has missing or truncated objects")
	}
	return err
}
