package directory

import (
	"path/filepath"
	"testing"
	"time"
)

// Without triggers, a move would lose the writes to a table after the first pass.
func TestCopiedTables_HaveTriggers(t *testing.T) {
	d, err := Open(t.Context(), filepath.Join(t.TempDir(), "directory.db"), time.Now, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range JournalTables() {
		var n int
		err := d.read.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM sqlite_master WHERE type = 'trigger' AND tbl_name = $1 AND sql LIKE '%'||$2||'%'`, name, whileJournaling).Scan(&n)
		if err != nil || n == 0 {
			t.Errorf("table %[1]s has no triggers that fill the journal (%[2]v); add \"TRACK ROWS OF %[1]s;\" to its migration", name, err)
		}
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}
