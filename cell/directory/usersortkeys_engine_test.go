//go:build engines

package directory_test

import "testing"

func TestPostgres_SortKeysFollowAnEarlierRelease(t *testing.T) {
	s, db := oldDatabase(t, releasedSchema, 50, `DELETE FROM users`, releasedUsers)
	checkSortKeys(t, s.open(t), db)
}
