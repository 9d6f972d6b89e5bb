//go:build engines

package directory_test

import (
	"testing"
	"time"

	"parley/cell/directory"
)

func TestRecipients_Postgres(t *testing.T) {
	d, err := directory.OpenPostgres(t.Context(), database(t).cfg, time.Now, nil)
	if err != nil {
		t.Fatal(err)
	}
	testRecipients(t, d)
}
