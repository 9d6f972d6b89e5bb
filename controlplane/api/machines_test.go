package api

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"parley/controlplane/health"
	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/topology"
	"parley/regions"
)

func TestFaultTolerance_Summary(t *testing.T) {
	for _, tc := range []struct {
		machines, primary, standby string
		want                       []string
	}{
		{"eu1:v", "eu1", "", []string{"No machine can be lost", "run three machines"}},
		{"eu1:v eu2", "eu1", "eu2", []string{"Only machine eu2 can be lost. Users may then wait", "failover is manual: if eu1 is lost"}},
		{"eu1:vd eu2", "eu1", "eu2", []string{"Not running: eu1.", "no quorum", "parley node recover"}},
		{"eu1:v eu2:v us1:v", "eu1", "eu2", []string{"Any one machine", "Only region us"}},
		{"eu1:v eu2:v us1:v", "eu1", "", []string{"Only machine eu2 or us1"}},
		{"eu1:v eu2:v eu3:v eu4:d", "eu4", "", []string{"Not running: eu4. Unavailable now: workspace acme."}},
		{"eu1:v ap1:v us1:v", "eu1", "us1", []string{"Any one machine", "Any one region"}},
		{"eu1:v eu2:v eu3:vw", "eu1", "eu2", []string{"Any one machine"}},
		{"eu1:v eu2:v eu3:vd", "eu1", "eu2", []string{"Not running: eu3.", "No machine can be lost"}},
		{"eu1:v eu2:v eu3:vds", "eu1", "eu2", []string{"Only machine eu3 can be lost"}},
	} {
		verdicts := map[string]health.Status{}
		l, survey := layout{cells: map[string]component{}, workspaces: []protectedWorkspace{{"acme", tc.primary, tc.standby}}}, node.MachineSurvey{}
		for word := range strings.FieldsSeq(tc.machines) { // the flags are voter, witness, down and slow
			id, flags, _ := strings.Cut(word, ":")
			verdicts[id] = health.Status{Slow: strings.Contains(flags, "s")}
			m := node.MachineStatus{Member: node.Member{Voter: strings.Contains(flags, "v")}}
			if m.Name, m.Control, m.Region, m.Witness = id, id, id[:2], strings.Contains(flags, "w"); !strings.Contains(flags, "d") {
				m.Status.ID = id
			}
			if survey = append(survey, m); !m.Witness {
				l.cells[id] = component{up: true}
			}
		}
		l.addMachines(survey, verdicts)
		for _, want := range tc.want {
			if got := l.report().GetSummary(); !strings.Contains(got, want) {
				t.Errorf("%+v: got %q", tc, got)
			}
		}
	}
}

func TestFaultTolerance_CountsTheHostsOfSeparateCells(t *testing.T) {
	on := func(addrs ...string) (all []regions.Gateway) {
		for _, addr := range addrs {
			all = append(all, regions.Gateway{APIAddr: addr})
		}
		return all
	}
	for _, tc := range []struct {
		gateways []regions.Gateway
		replicas int
		health   string
		want     string
	}{
		{on("10.0.1.1:1", "10.0.1.1:2"), 0, leader.ConditionHealthy, "Only machine eu1, eu2 or eu3 can be lost"},
		{on("10.0.1.1:1", "10.0.1.2:1"), 0, leader.ConditionHealthy, "Any one machine"},
		{on("10.0.1.1:1"), 0, leader.ConditionUnreachable, "Unavailable now: workspace acme."},
		{nil, 1, leader.ConditionHealthy, "Only machine eu1, eu2 or eu3 can be lost"},
		{nil, 2, leader.ConditionHealthy, "Any one machine"},
	} {
		l := layout{cells: map[string]component{"large": {region: "eu", up: true}}, workspaces: []protectedWorkspace{{"acme", "large", ""}}}
		var survey node.MachineSurvey
		for _, name := range []string{"eu1", "eu2", "eu3", "r1", "r2"}[:3+tc.replicas] {
			m := node.MachineStatus{Name: name, Region: "eu", Control: name, Status: node.Status{ID: name}}
			if m.Member.Voter = name[0] == 'e'; !m.Member.Voter {
				m.Control, m.Roles, m.Cell = "", machinerole.Cell, "large"
			}
			survey = append(survey, m)
		}
		l.addMachines(survey, nil)
		report := &controlv1.GetHealthResponse{Cells: []*controlv1.CellHealth{{Id: "large", Health: tc.health}}}
		l.addSeparateCells(survey, map[topology.CellID][]regions.Gateway{"large": tc.gateways}, report)
		if got := l.report().GetSummary(); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

func TestAgent_GetsOnlyWhatItsRolesNeed(t *testing.T) {
	settings, _ := json.Marshal(map[string][]byte{"url": {}, "smtp_password_file": {}, "public_cert_dir/key.pem": {}, "alert_webhook": {}})
	for want, m := range map[string]state.Machine{
		"public_cert_dir/key.pem url acme/key": {Roles: machinerole.Edge},
		"smtp_password_file url":               {Roles: machinerole.Cell},
		"smtp_password_file url cells/large/1": {Roles: machinerole.Cell, Cell: "large"},
	} {
		var got []string
		for _, v := range visibleTo(m, []*machinev1.SharedValue{
			{Key: "settings/files", Value: settings}, {Key: "acme/key"}, {Key: "cells/large/1"}, {Key: "cells/larger/1"}, {Key: "setup"},
		}) {
			var keys map[string][]byte
			if json.Unmarshal(v.GetValue(), &keys) != nil {
				got = append(got, v.GetKey())
			}
			got = append(got, slices.Sorted(maps.Keys(keys))...)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v gets %v, want %s", m, got, want)
		}
		if agentMayWrite(m, settingsValuesKey) || agentMayWrite(m, "cells/large/1") || !agentMayWrite(m, restartLockOf(m)) {
			t.Errorf("%+v has the wrong permissions to write", m)
		}
	}
}
