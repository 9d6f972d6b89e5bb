package kubernetes_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"parley/app/kubernetes"
	"parley/internal/problem"
)

func TestPrepare(t *testing.T) {
	deployment := kubernetes.Deployment{
		Owner: "chat/parley", Region: "eu", Cells: []kubernetes.Cell{{ID: "eu-1"}},
		Control: kubernetes.Members{Remove: []kubernetes.Member{{Name: "c2", Host: "c2"}, {Name: "c1", Host: "c1"}}},
	}
	const ours, theirs = `{"helm-release": "chat/parley"}`, `{"helm-release": "chat/other"}`
	for name, test := range map[string]struct {
		cells   string // empty if the control plane is down
		pods    []string
		removed []string
		refused bool
	}{
		"an upgrade during an outage": {},
		"a missing pod goes first":    {cells: "[]", pods: []string{"c2"}, removed: []string{"c1", "c2"}},
		"another release's cell":      {cells: `[{"id": "eu-2", "region": "eu", "labels": ` + theirs + `}]`},
		"a kept cell":                 {cells: `[{"id": "eu-1", "region": "eu", "labels": ` + ours + `}]`},
		"a dropped cell":              {cells: `[{"id": "eu-2", "region": "eu", "labels": ` + ours + `}]`, pods: []string{"c2"}, refused: true},
		"a renamed region":            {cells: `[{"id": "eu-1", "region": "us", "labels": ` + ours + `}]`, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			var removed []string
			err := kubernetes.Syncer{
				Log:    slog.New(slog.DiscardHandler),
				Exists: func(_ context.Context, host string) bool { return slices.Contains(test.pods, host) },
				Parley: func(_ context.Context, args ...string) ([]byte, error) {
					if test.cells == "" {
						return nil, problem.New(problem.Unavailable, "no response")
					}
					if strings.Join(args[:2], " ") == "raft remove-peer" {
						removed = append(removed, args[2])
					}
					return []byte(`{"cells": ` + test.cells + `}`), nil
				},
			}.Prepare(t.Context(), deployment)
			if (err != nil) != test.refused || !slices.Equal(removed, test.removed) {
				t.Errorf("removed %v, error %v", removed, err)
			}
		})
	}
}
