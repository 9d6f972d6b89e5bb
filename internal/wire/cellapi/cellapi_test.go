package cellapi_test

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"time"

	"parley/internal/wire/cellapi"
)

// TestNamesAreStable pins the headers, paths and states that older versions depend on.
func TestNamesAreStable(t *testing.T) {
	got := []string{
		cellapi.HeaderPrefix, cellapi.HeaderWorkspace, cellapi.HeaderUser, cellapi.HeaderRole, cellapi.HeaderEpoch, cellapi.HeaderRequestID,
		cellapi.PathWorkspaces, cellapi.PathWorkspace("W1"), cellapi.PathKeys, cellapi.StateOpen, cellapi.StateDeleted,
	}
	want := []string{
		"Parley-", "Parley-Workspace", "Parley-User", "Parley-Role", "Parley-Epoch", "Parley-Request-Id",
		"/internal/v1/workspaces", "/internal/v1/workspaces/W1", "/internal/v1/keys", "open", "deleted",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestBodiesAreStable(t *testing.T) {
	from := time.Date(2026, 5, 4, 3, 2, 1, 5000, time.UTC)
	for _, c := range []struct {
		value any
		want  string
	}{
		{
			cellapi.Order{Epoch: 7, Generation: 3, Name: "Acme & Co", Slug: "acme", State: cellapi.StateOpen},
			`{"epoch":7,"generation":3,"name":"Acme \u0026 Co","slug":"acme","state":"open"}`,
		},
		{cellapi.Order{}, `{"epoch":0,"generation":0,"name":"","slug":"","state":""}`},
		{cellapi.Route{Workspace: "W1", Epoch: 7, Cell: "eu-1"}, `{"workspace":"W1","epoch":7,"cell":"eu-1"}`},
		{
			cellapi.Key{KID: "k", Public: []byte{1, 2, 255}, NotBefore: from, NotAfter: from.AddDate(0, 1, 0)},
			`{"kid":"k","public":"AQL/","not_before":"2026-05-04T03:02:01.000005Z","not_after":"2026-06-04T03:02:01.000005Z"}`,
		},
	} {
		b, err := json.Marshal(c.value)
		if err != nil || string(b) != c.want {
			t.Errorf("%T: %v\ngot  %s\nwant %s", c.value, err, b, c.want)
		}
		back := reflect.New(reflect.TypeOf(c.value))
		if err := json.Unmarshal([]byte(c.want), back.Interface()); err != nil || !reflect.DeepEqual(back.Elem().Interface(), c.value) {
			t.Errorf("%s is read as %+v, %v", c.want, back.Elem(), err)
		}
	}
}
