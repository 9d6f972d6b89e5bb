//go:build engines

package directory_test

import "testing"

func BenchmarkPostgres_Roles(b *testing.B) {
	s := database(b)
	s.cfg.URL = s.admin.String() // without the proxy
	benchmarkRoles(b, s.open(b))
}
