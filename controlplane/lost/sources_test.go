package lost_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"parley/controlplane/lost"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

// rewound returns a copy that keeps a post for each of the keys.
func rewound(keys ...string) lost.Copy {
	return func(_ context.Context, _ string, in cellapi.LostRequest) (out cellapi.LostResponse, _ error) {
		for _, key := range keys[in.Before:] {
			out.Changes = append(out.Changes, cellapi.LostChange{ClientMsgID: key})
		}
		return out, nil
	}
}

func TestFindRewound_ReadsAllCells(t *testing.T) {
	down := func(context.Context, string, cellapi.LostRequest) (cellapi.LostResponse, error) {
		return cellapi.LostResponse{}, problem.New(problem.Unavailable, "no response")
	}
	cells := map[string]lost.Copy{"a": rewound("1"), "b": down, "c": rewound(), "d": rewound("2")}
	found, warnings := lost.FindRewound(t.Context(), []string{"a", "b", "c", "d"}, func(cell string) lost.Copy { return cells[cell] })
	if !slices.Equal(found, []string{"a", "d"}) || len(warnings) != 1 || !strings.Contains(warnings[0], "cell b") {
		t.Errorf("found %v, with the warnings %q", found, warnings)
	}
}

func TestExport_MarksRetriedPosts(t *testing.T) {
	keys := append(slices.Repeat([]string{"lost"}, cellapi.LostPage), "", "retried", "lost")
	var got []topology.MessageID
	export := lost.Export{
		Retained: rewound(keys...),
		Primary: func(_ context.Context, _ string, in cellapi.LostRequest) (out cellapi.LostResponse, _ error) {
			if len(in.Posts) > cellapi.LostPage {
				t.Errorf("a request has %d posts", len(in.Posts))
			}
			for _, p := range in.Posts {
				out.Retries = append(out.Retries, map[string]topology.MessageID{"retried": "M1"}[p.ClientMsgID])
			}
			return out, nil
		},
		Emit: func(changes []cellapi.LostChange, _ int64) error {
			for _, c := range changes {
				got = append(got, c.RetriedAs)
			}
			return nil
		},
	}
	want := append(make([]topology.MessageID, cellapi.LostPage), "", "M1", "")
	if err := export.RunRewound(t.Context()); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and error %v", got, err)
	}
}
