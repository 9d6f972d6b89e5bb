package directory_test

import (
	"reflect"
	"testing"

	"parley/cell/directory"
)

func TestDirectory_GainsNoExportedMethods(t *testing.T) {
	t.Parallel()
	const released = 280
	if n := reflect.TypeFor[*directory.Directory]().NumMethod(); n > released {
		t.Errorf("Directory has %d exported methods, want at most %d; run a feature's queries with Query and Update", n, released)
	}
}
