package regions

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"parley/internal/token"
	"parley/internal/topology"
)

// Key layout of a region's etcd. Routes sort last, so that a reader can skip them with a single
// range.
const (
	prefix          = "/parley/v1/"
	keyMeta         = "meta"
	keyEdges        = "edges-all"
	keyProof        = "proof"
	cellsPrefix     = "cells/"
	keysPrefix      = "keys/"
	gatewaysPrefix  = "live/gateways/"
	serversPrefix   = "live/servers/"
	liveEdgesPrefix = "live/edges/"
	loadsPrefix     = "live/cells/"
	livePrefix      = "live/"
	routesPrefix    = "routes/"
)

// meta is the value of the meta key. Its encoding starts with the index, zero-padded to 20 digits,
// so that an etcd transaction can compare indexes as strings.
type meta struct {
	Index    uint64 `json:"-"`
	Complete bool   `json:"complete"` // false until the first full sync finishes
	Routes   int    `json:"routes"`
	Cells    int    `json:"cells"`
}

const indexDigits = 20

func indexText(index uint64) string { return fmt.Sprintf("%0*d", indexDigits, index) }

func (m meta) text() string {
	b, _ := json.Marshal(m) // two ints and a bool: cannot fail
	return indexText(m.Index) + " " + string(b)
}

func parseMeta(b []byte) (meta, error) {
	if len(b) < indexDigits {
		return meta{}, errors.New("meta value is too short to contain an index")
	}
	index, err := strconv.ParseUint(string(b[:indexDigits]), 10, 64)
	if err != nil {
		return meta{}, err
	}
	m := meta{}
	if err := json.Unmarshal(b[indexDigits:], &m); err != nil {
		return meta{}, err
	}
	m.Index = index
	return m, nil
}

func routeText(r topology.Route) string {
	return strconv.FormatUint(uint64(r.Epoch), 10) + " " + string(r.Cell)
}

func parseRoute(ws string, b []byte) (topology.Route, error) {
	epoch, cell, ok := strings.Cut(string(b), " ")
	if !ok || cell == "" || ws == "" {
		return topology.Route{}, errors.New(`route value must have the form "epoch cell"`)
	}
	n, err := strconv.ParseUint(epoch, 10, 64)
	if err != nil {
		return topology.Route{}, err
	}
	return topology.Route{Workspace: topology.WorkspaceID(ws), Cell: topology.CellID(cell), Epoch: topology.Epoch(n)}, nil
}

// publicKey is the published form of a signing key, without the private key.
type publicKey struct {
	KID       string    `json:"kid"`
	Public    []byte    `json:"public"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	Signer    []byte    `json:"signer,omitempty"`
	Signature []byte    `json:"signature,omitempty"`
}

func publicOf(k token.Key) publicKey {
	return publicKey{KID: k.KID, Public: k.Public, NotBefore: k.NotBefore.UTC(), NotAfter: k.NotAfter.UTC(), Signer: k.Signer, Signature: k.Signature}
}

func (k publicKey) key() (token.Key, error) {
	if k.KID == "" || len(k.Public) != ed25519.PublicKeySize {
		return token.Key{}, errors.New("signing key has no ID or an invalid length")
	}
	return token.Key{KID: k.KID, Public: ed25519.PublicKey(k.Public), NotBefore: k.NotBefore, NotAfter: k.NotAfter, Signer: k.Signer, Signature: k.Signature}, nil
}

// leaveMarker is the value that a process writes before revoking its lease, so that readers can
// distinguish a graceful shutdown from a lease expiry.
const leaveMarker = `{"left":true}`

func isLeaveMarker(key string, value []byte) bool {
	return strings.HasPrefix(key, livePrefix) && string(value) == leaveMarker
}

func gatewayKey(g Gateway) string { return gatewaysPrefix + string(g.Cell) + "/" + string(g.ID) }
func serverKey(s Server) string   { return serversPrefix + string(s.Cell) + "/" + string(s.ID) }

func loadKey(l Load) string {
	if l.Process == "" {
		return loadsPrefix + string(l.Cell)
	}
	return loadsPrefix + string(l.Cell) + "/" + l.Process
}

// parseRecord decodes the value of a non-route key, given without the prefix. It returns nil for an
// unknown key, which a newer version may have written.
func parseRecord(key string, b []byte) (any, error) {
	switch {
	case key == keyMeta:
		return parseMeta(b)
	case key == keyEdges:
		return parseJSON[[]Edge](b)
	case strings.HasPrefix(key, cellsPrefix):
		return parseJSON[Cell](b)
	case strings.HasPrefix(key, keysPrefix):
		k, err := parseJSON[publicKey](b)
		if err != nil {
			return nil, err
		}
		return k.(publicKey).key()
	case strings.HasPrefix(key, gatewaysPrefix):
		return parseJSON[Gateway](b)
	case strings.HasPrefix(key, serversPrefix):
		return parseJSON[Server](b)
	case strings.HasPrefix(key, liveEdgesPrefix):
		return parseJSON[Edge](b)
	case strings.HasPrefix(key, loadsPrefix):
		return parseJSON[Load](b)
	default:
		return nil, nil //nolint:nilnil // nil means an unknown key
	}
}

func parseJSON[T any](b []byte) (any, error) {
	var v T
	if err := json.Unmarshal(b, &v); err != nil {
		return nil, err
	}
	return v, nil
}
