//go:build engines

package directory_test

import "testing"

func TestPostgres_ReadStateStatus(t *testing.T) { checkReadStateStatus(t, database(t).open(t)) }
