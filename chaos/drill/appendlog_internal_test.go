package drill

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"parley/chaos/history"
)

func TestCopyAppends_OmitsOnlyPartialRecords(t *testing.T) {
	line := func(kind history.Kind, at int64) string {
		b, err := json.Marshal(history.Record{AtUS: at, Kind: kind, Cell: "eu-1"})
		if err != nil {
			t.Fatal(err)
		}
		return string(b) + "\n"
	}
	first, second, third := line(history.Append, 1), line(history.Append, 2), line(history.Append, 3)
	dir := t.TempDir()
	for n := 1; n < len(second); n++ {
		partial := second[:n]
		for name, c := range map[string]struct {
			log    string
			offset int
			want   []int64
		}{
			"the drill begins between writes":  {first + second + third, len(first), []int64{2, 3}},
			"the drill begins during a write":  {first + second + third, len(first) + n, []int64{3}},
			"the drill ends during a write":    {first + partial, 0, []int64{1}},
			"a killed cell restarts":           {first + partial + third, 0, []int64{1, 3}},
			"a cell is killed twice":           {partial + partial + third, 0, []int64{3}},
			"a killed cell is rolled back":     {partial + line(history.RolledBack, 3), 0, []int64{3}},
			"an earlier drill killed the cell": {partial + third, n, []int64{3}},
		} {
			if got, err := readAppends(t, dir, c.log, c.offset); err != nil || !slices.Equal(got, c.want) {
				t.Errorf("%s, after %d bytes of a record: read records %v, want %v; error: %v", name, n, got, c.want, err)
			}
		}
	}
}

func TestCopyAppends_KeepsOtherCorruptionForTheChecker(t *testing.T) {
	const valid = `{"at_us":1,"kind":"append"}` + "\n"
	for _, log := range []string{"text\n" + valid, valid + "text\n", valid + `{"at_us":` + "\n" + valid} {
		if got, err := readAppends(t, t.TempDir(), log, 0); err == nil {
			t.Errorf("read records %v from %q, want an error", got, log)
		}
	}
}

// readAppends collects an append log as a drill does, and returns the timestamps that the checker reads.
func readAppends(t *testing.T, dir, log string, offset int) (times []int64, err error) {
	t.Helper()
	path := filepath.Join(dir, appendLogName)
	if err := os.WriteFile(path, []byte(log), 0o600); err != nil {
		t.Fatal(err)
	}
	w := &cluster{cfg: Config{Dir: dir}}
	file, err := w.copyAppends("drill", map[string]int64{path: int64(offset)})
	if err != nil {
		t.Fatal(err)
	}
	err = history.Read(file, func(r history.Record) error {
		times = append(times, r.AtUS)
		return nil
	})
	return times, err
}
