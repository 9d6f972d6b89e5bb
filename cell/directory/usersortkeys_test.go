package directory_test

import (
	"database/sql"
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/collect"
	"parley/internal/testkit/testutil"
)

// releasedSchema is the schema version of 0.3.0, which has no sort keys.
const releasedSchema = 33

const releasedUsers = `INSERT INTO users (workspace, generation, id, name, display_name, admin) VALUES
	('W1', 1, 'U1', 'a', 'Zoe', 0), ('W1', 1, 'U2', 'b', 'Émile', 0), ('W1', 1, 'U3', 'fay', '', 0)`

// checkSortKeys checks a directory that was opened with releasedUsers. It then writes users through db, as a process
// of 0.3.0 does that shares the database, or that runs between two upgrades.
func checkSortKeys(t *testing.T, d *directory.Directory, db *sql.DB) {
	t.Helper()
	count := func(from string) (n int) {
		testutil.Must(t, db.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM `+from).Scan(&n))
		return n
	}
	if n := count(`user_sort_keys WHERE sort_key <> ''`); n != 3 {
		t.Errorf("the upgrade stored %d sort keys, want 3", n)
	}
	for _, step := range []struct{ statement, text, want string }{
		{`SELECT 1`, "", "U2 U3 U1"},
		{`UPDATE users SET display_name = 'Ann' WHERE id = 'U1'`, "", "U1 U2 U3"},
		{`INSERT INTO users (workspace, generation, id, name, display_name, admin) VALUES ('W1', 1, 'U4', 'bo', '', 0)`, "", "U1 U4 U2 U3"},
		{`UPDATE users SET name = 'aa' WHERE id = 'U3'`, "", "U3 U1 U4 U2"},
		{`UPDATE users SET title = 'Cook' WHERE id = 'U4'`, "cook", "U4"},
		{`UPDATE users SET inactive = 1 WHERE id = 'U1'`, "", "U3 U4 U2"},
		{`UPDATE users SET inactive = 0 WHERE id = 'U1'`, "", "U3 U1 U4 U2"},
		{`DELETE FROM users WHERE id = 'U4'`, "", "U3 U1 U2"},
	} {
		_, err := db.ExecContext(t.Context(), step.statement)
		testutil.Must(t, err)
		page, err := d.SortedUsers(t.Context(), place, directory.UserQuery{Text: step.text, Limit: 10})
		if got := strings.Join(collect.Map(page, func(u directory.User) string { return string(u.ID) }), " "); got != step.want || err != nil {
			t.Errorf("after %s: users %s, %v; want %s", step.statement, got, err, step.want)
		}
	}
	_, err := db.ExecContext(t.Context(), `UPDATE users SET display_name = 'Deleted user' WHERE id = 'U2'`)
	testutil.Must(t, err)
	if n := count(`user_sort_keys WHERE person = 'U4' OR sort_key || search_text LIKE '%emile%'`); n > 0 {
		t.Errorf("%d rows still have a deleted user or an erased name", n)
	}
	if n := count(`goose_db_version WHERE version_id > 0`); int64(n) != directory.SchemaVersion() {
		t.Errorf("the version table lists %d migrations, want %d: an addition must not change the storage format", n, directory.SchemaVersion())
	}
}

func TestSQLite_SortKeysFollowAnEarlierRelease(t *testing.T) {
	d, file := openFrom(t, releasedSchema, time.Now, releasedUsers)
	db, err := sql.Open("sqlite", file)
	testutil.Must(t, err)
	defer func() { testutil.Must(t, db.Close()) }()
	checkSortKeys(t, d, db)
}
