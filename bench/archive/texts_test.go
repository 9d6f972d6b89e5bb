package archive_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"parley/bench/archive"
)

func TestReadTexts_ReturnsEveryMessage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "export.zip")
	if _, err := archive.ReadTexts(file); err == nil {
		t.Error("ReadTexts accepted a missing file")
	}
	if err := archive.Write(file, archive.Config{Name: "texts", Messages: 40, Channels: 2}); err != nil {
		t.Fatal(err)
	}
	texts, err := archive.ReadTexts(file)
	if err != nil || len(texts) != 40 || !slices.ContainsFunc(texts, func(s string) bool { return strings.HasSuffix(s, "lasttextsof2") }) {
		t.Errorf("%q, %v; want the 40 messages", texts, err)
	}
}
