package provider

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
)

// failingCell is a control plane whose cell has a replica that reports an error for some time.
type failingCell struct {
	controlv1connect.ControlServiceClient

	cause   error
	until   time.Time
	applied uint64
}

func (f *failingCell) GetCell(context.Context, *controlv1.GetCellRequest) (*controlv1.GetCellResponse, error) {
	c := &controlv1.Cell{StoresVersion: 2, AppliedStoresVersion: 2, ReadyReplicas: 1, Machines: []string{"r1"}}
	if time.Now().Before(f.until) {
		c.AppliedStoresVersion, c.StoresError = f.applied, f.cause.Error()
	}
	return &controlv1.GetCellResponse{Cell: c}, nil
}

func (f *failingCell) UpdateCell(context.Context, *controlv1.UpdateCellRequest) (*controlv1.UpdateCellResponse, error) {
	if !time.Now().Before(f.until) {
		return &controlv1.UpdateCellResponse{}, nil
	}
	err := connect.NewError(connect.CodeInvalidArgument, errors.New(f.cause.Error()))
	err.Meta().Set(operator.HeaderField, "stores")
	return nil, err
}

func TestCell_RetriesTemporaryEngineErrorsUntilTheTimeout(t *testing.T) {
	const timeout = 5 * time.Minute
	outage := storesfile.MarkOutage(problem.New(problem.Unavailable, "Cassandra timed out"))
	refusal := errors.New("Cassandra refused the password")
	wait := func(ctx context.Context, s *cell, m cellModel) error { return s.awaitReplicas(ctx, &m) }
	send := func(ctx context.Context, s *cell, _ cellModel) error {
		return s.updateStores(ctx, "eu-1", &controlv1.CellStores{})
	}
	plan := func(ctx context.Context, s *cell, m cellModel) error {
		var d diag.Diagnostics
		if s.planStores(ctx, &d, m, m); d.HasError() {
			return errors.New(d.Errors()[0].Detail())
		}
		return nil
	}
	for name, c := range map[string]struct {
		step        func(context.Context, *cell, cellModel) error
		cause       error
		applied     uint64
		lasts, took time.Duration
		fails       bool
	}{
		"a new cell outlasts an outage":         {wait, outage, 0, 4 * time.Minute, 4 * time.Minute, false},
		"a new cell outlasts a brief refusal":   {wait, refusal, 0, time.Minute, time.Minute, false},
		"a new cell fails at a lasting refusal": {wait, refusal, 0, time.Hour, firstStartGrace, true},
		"a rollout outlasts an outage":          {wait, outage, 1, 4 * time.Minute, 4 * time.Minute, false},
		"a rollout times out":                   {wait, outage, 1, time.Hour, timeout, true},
		"a rollout fails at a refusal":          {wait, refusal, 1, time.Hour, 0, true},
		"a check outlasts an outage":            {send, outage, 1, 4 * time.Minute, 4 * time.Minute, false},
		"a check times out":                     {send, outage, 1, time.Hour, timeout, true},
		"a check fails at a refusal":            {send, refusal, 1, time.Hour, 0, true},
		"a plan tolerates an outage":            {plan, outage, 1, time.Hour, 0, false},
		"a plan fails at a refusal":             {plan, refusal, 1, time.Hour, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				began := time.Now()
				api := &failingCell{cause: c.cause, until: began.Add(c.lasts), applied: c.applied}
				s := &cell{baseResource{&controlClient{ControlServiceClient: api}}}
				err := c.step(ctx, s, cellModel{ID: types.StringValue("eu-1"), Stores: types.StringValue("stores: {}")})
				if (err != nil) != c.fails || err != nil && !strings.Contains(errorDetail(err), "Cassandra") {
					t.Errorf("got error %v", err)
				}
				if took := time.Since(began); took < c.took || took > c.took+2*maxBackoff {
					t.Errorf("took %s, want about %s", took, c.took)
				}
			})
		})
	}
}
