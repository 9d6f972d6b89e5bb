package regions

import (
	"encoding/json"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Sign signs a statement; signer is the certificate by which others know who did.
type Sign func(statement []byte) (signer, signature []byte, err error)

// Verify says why a signature is not the control plane's, or nil.
type Verify func(statement, signer, signature []byte) error

// proof is the control plane's signature of the routes that one transaction changed. Each such
// transaction writes it anew: whoever watches gets all that a transaction did in one piece, so that
// a million routes need no signature each.
type proof struct {
	Signer    []byte `json:"signer"`
	Signature []byte `json:"signature"`
}

// statement is what a proof signs: the changed routes, in the order in which they were written.
func statement(region topology.RegionID, changes []update) []byte {
	b := []byte("parley routes 1\n" + region + "\n")
	for _, u := range changes {
		if !strings.HasPrefix(u.key, routesPrefix) {
			continue
		}
		b = append(b, u.key...)
		if !u.deleted {
			b = append(append(b, ' '), u.value...)
		}
		b = append(b, '\n')
	}
	return b
}

// proofOf is the write that proves a transaction's routes.
func (p *Publisher) proofOf(changes []Change) (clientv3.Op, error) {
	us := make([]update, len(changes))
	for i, c := range changes {
		us[i] = update{key: c.key, value: []byte(c.value), deleted: c.delete}
	}
	var sig proof
	var err error
	if sig.Signer, sig.Signature, err = p.sign(statement(p.region, us)); err != nil {
		return clientv3.Op{}, err
	}
	b, err := json.Marshal(sig)
	return clientv3.OpPut(prefix+keyProof, string(b)), err
}

// verifyRoutes says why the routes among the changes of one transaction are not the control plane's, or nil.
func verifyRoutes(region topology.RegionID, changes []update, verify Verify) error {
	for _, u := range changes {
		if u.key != keyProof || u.deleted {
			continue
		}
		var sig proof
		if err := json.Unmarshal(u.value, &sig); err != nil {
			return problem.Wrap(err, problem.Unauthentic, "the signature of routes can't be read")
		}
		return verify(statement(region, changes), sig.Signer, sig.Signature)
	}
	return problem.New(problem.Unauthentic, "routes were changed without a signature")
}

func updateOf(e *clientv3.Event) update {
	return update{key: strings.TrimPrefix(string(e.Kv.Key), prefix), value: e.Kv.Value, deleted: e.Type == clientv3.EventTypeDelete}
}

// transactions cuts the events of a watch where one transaction ends and the next begins: it gives
// each of them whole.
func transactions(events []*clientv3.Event) [][]update {
	var out [][]update
	revision := int64(0)
	for _, e := range events {
		if e.Kv.ModRevision != revision {
			out = append(out, nil)
			revision = e.Kv.ModRevision
		}
		out[len(out)-1] = append(out[len(out)-1], updateOf(e))
	}
	return out
}

// workspacesOf are those whose routes changed.
func workspacesOf(changes []update) []topology.WorkspaceID {
	var out []topology.WorkspaceID
	for _, u := range changes {
		if ws, ok := strings.CutPrefix(u.key, routesPrefix); ok {
			out = append(out, topology.WorkspaceID(ws))
		}
	}
	return out
}
