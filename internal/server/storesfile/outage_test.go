package storesfile_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"parley/internal/problem"
	"parley/internal/server/storesfile"
)

func TestMarkOutage_NeedsAllCausesToBeTemporary(t *testing.T) {
	t.Parallel()
	slow, wrong := problem.New(problem.Unavailable, "Cassandra timed out"), problem.Field("password_file", "is wrong")
	for _, c := range []struct {
		err  error
		want bool
	}{
		{nil, false},
		{slow, true},
		{wrong, false},
		{errors.Join(slow, context.DeadlineExceeded), true},
		{errors.Join(slow, errors.Join(slow, wrong)), false},
	} {
		if got := storesfile.IsOutage(fmt.Sprint(storesfile.MarkOutage(c.err))); got != c.want {
			t.Errorf("%v: got %v, want %v", c.err, got, c.want)
		}
	}
}
