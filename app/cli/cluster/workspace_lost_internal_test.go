package cluster

import (
	"slices"
	"strings"
	"testing"

	controlv1 "parley/internal/gen/parley/control/v1"
)

func TestLostExport_AdvisesDiscardingOnlyRetainedCopies(t *testing.T) {
	t.Parallel()
	for _, retained := range [][]string{nil, {"eu-2"}} {
		var e lostExport
		for _, cell := range []string{"eu-2", "eu-2", "eu-1"} {
			e.update(&controlv1.ExportLostChangesResponse{Cell: cell, RetainedCells: retained})
		}
		var advice strings.Builder
		e.advise(&advice, "acme")
		got := advice.String()
		if strings.Count(got, "discard-copy") != len(retained) || strings.Contains(got, "eu-1") {
			t.Errorf("with copies retained in %v, the advice is %q", retained, got)
		}
		if !slices.Equal(e.Cells, []string{"eu-2", "eu-1"}) {
			t.Errorf("the export names the cells %v", e.Cells)
		}
	}
}
