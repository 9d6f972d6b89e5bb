package main

import (
	"bytes"
	"os"
	"testing"
)

func TestTypesAreUpToDate(t *testing.T) {
	want, err := generate("../..")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("../types.go"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("client/types.go is out of date; run make generate (%v)", err)
	}
}
