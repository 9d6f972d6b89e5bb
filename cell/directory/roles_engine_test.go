//go:build engines

package directory_test

import "testing"

func BenchmarkPostgres_Roles(b *testing.B) {
	benchmarkRoles(b, database(b).open(b))
}
