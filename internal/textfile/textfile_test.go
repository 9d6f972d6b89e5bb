package textfile_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"parley/internal/textfile"
)

func TestUnicodeEncodings(t *testing.T) {
	const text = "Jörg 🎉\nZoë"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with BOM": unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), "UTF-16LE with BOM": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), "UTF-16BE with BOM": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		saved, err := e.NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := textfile.Decode([]byte(saved)); string(got) != text {
			t.Errorf("%s: Decode = %q, %v", name, got, err)
		}
		if got := textfile.DecodeCredential([]byte(saved)); string(got) != text {
			t.Errorf("%s: DecodeCredential = %q", name, got)
		}
		r, err := textfile.NewReader(strings.NewReader(saved), 1)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); string(got) != text {
			t.Errorf("%s: NewReader yields %q, %v", name, got, err)
		}
	}
}

func TestDecode(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "a": "a", "a\r\nb\rc\n": "a\nb\nc\n", "J\xf6rg \x80": "Jörg €", "Zoë\nJ\xf6rg": "Zoë\nJörg",
	} {
		if got, err := textfile.Decode([]byte(saved)); err != nil || string(got) != want {
			t.Errorf("Decode(%q) = %q, %v; want %q", saved, got, err, want)
		}
	}
	for name, saved := range map[string]string{"a workbook": "PK\x03\x04\x14\x00", "UTF-32": "\xff\xfe\x00\x00a\x00\x00\x00", "appended UTF-16": "ann\nb\x00o\x00b\x00"} {
		if got, err := textfile.Decode([]byte(saved)); !errors.Is(err, textfile.ErrBinary) {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestDecodeCredential_KeepsOtherBytes(t *testing.T) {
	const password = " p\xe4ss\r"
	if got := textfile.DecodeCredential([]byte(password)); string(got) != password {
		t.Errorf("got %q", got)
	}
}
