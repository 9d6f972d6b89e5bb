package regions

import "cmp"

// watermark is the newest published state of a Parley cluster that a table has seen. Unlike
// Table.Index, it does not decrease when etcd is restored from a backup.
type watermark struct {
	Cluster    string `json:"cluster,omitempty"`
	Index      uint64 `json:"index"`
	Generation int64  `json:"generation,omitempty"`
}

// isAheadOf reports whether an etcd with meta value m may lack entries that the table has seen.
func (w watermark) isAheadOf(m meta) bool {
	if m.Cluster != "" && w.Cluster != "" && m.Cluster != w.Cluster {
		return false // indexes of different clusters are not comparable
	}
	// A later full sync is authoritative even at a lower index, which a restored control plane can have.
	if m.Complete && m.Generation > w.Generation {
		return false
	}
	return cmp.Or(m.SyncFrom, m.Index) < w.Index
}

// advance returns the watermark after the table has seen m.
func (w watermark) advance(m meta) watermark {
	if w.isAheadOf(m) {
		return w
	}
	return watermark{Cluster: cmp.Or(m.Cluster, w.Cluster), Index: cmp.Or(m.SyncFrom, m.Index), Generation: max(m.Generation, w.Generation)}
}

func (t *Table) watermark() watermark {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.newest
}

func (t *Table) setWatermark(w watermark) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.newest = w
}
