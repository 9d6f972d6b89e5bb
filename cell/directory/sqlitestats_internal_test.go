package directory

import (
	"strings"
	"testing"
)

// A condition on the first column after the workspace must use an index for that column, even if another
// index has the order or the columns that the statement needs.
func TestSQLite_PrefersALookupToAScanOfTheWorkspace(t *testing.T) {
	d := openSQLite(t)
	const where = ` WHERE workspace = 'W1' AND generation = 1 AND `
	for statement, want := range map[string]string{
		`UPDATE members SET joined_rev = 1` + where + `channel = 'C1' AND (joined_rev > 1 OR closed_rev > 1) RETURNING member`: "channel=?",
		`SELECT joined_rev FROM members` + where + `channel = 'C1'`:                                                            "channel=?",
		`SELECT channel FROM members` + where + `member = 'U1' ORDER BY channel`:                                               "member=?",
		`SELECT * FROM signins` + where + `person = 'U1' ORDER BY id`:                                                          "person=?",
		`SELECT * FROM users` + where + `entry > 0`:                                                                            "entry>?",
		`UPDATE invitations SET revoked = 1` + where + `created_by = 'U1'`:                                                     "created_by=?",
		`SELECT * FROM channels` + where + `id IN (SELECT channel FROM outbox) ORDER BY name`:                                  "id=?",
	} {
		scan := func(s scanner) (step string, err error) {
			err = s.Scan(new(int), new(int), new(int), &step)
			return step, err
		}
		if plan, err := queryAll(t.Context(), d, scan, `EXPLAIN QUERY PLAN `+statement); err != nil || !strings.Contains(plan[0], want) {
			t.Errorf("%s has the plan %q, %v; want a search for %s", statement, plan, err, want)
		}
	}
}
