package importer

import (
	"bytes"
	"encoding/csv"
	"errors"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"parley/internal/problem"
)

// row is what a sheet has in the columns that were asked for.
type row struct {
	line  int
	cells []string
}

// readCSV reads a CSV file as spreadsheets save it: with any of their separators,
// encodings and line ends, and columns in any order.
func readCSV(file string, data []byte, columns ...string) ([]row, error) {
	text, err := decodeText(data)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "%s: is no text: save it as CSV", file)
	}
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n") // as old Macs end lines
	}
	first, rest, _ := strings.Cut(text, "\n")
	skipped := 0
	comma := separator(first)
	if sep, ok := strings.CutPrefix(strings.ToLower(strings.TrimRight(first, "\r")), "sep="); ok && len(sep) == 1 { // Excel's own
		text, skipped = rest, 1
		comma = rune(sep[0])
	}
	r := csv.NewReader(strings.NewReader(text))
	r.Comma, r.FieldsPerRecord = comma, -1
	all, lines, err := records(r)
	if err != nil {
		bad, line := err, 0
		if p, ok := errors.AsType[*csv.ParseError](err); ok {
			bad, line = p.Err, p.Line
		}
		return nil, problem.New(problem.Invalid, "%s:%d: %v: a cell with a quotation mark in it stands between others, and has it twice", file, line+skipped, bad)
	}
	if len(all) == 0 {
		return nil, problem.New(problem.Invalid, "%s: is empty", file)
	}
	at := make([]int, len(columns))
	for i, want := range columns {
		if at[i] = column(all[0], want); at[i] < 0 {
			return nil, problem.New(problem.Invalid, "%s:%d: there is no column %s: the first row must name the columns %s", file, lines[0]+skipped, want, strings.Join(columns, " and "))
		}
	}
	out := make([]row, 0, len(all))
	for i, record := range all[1:] {
		r := row{line: lines[i+1] + skipped, cells: make([]string, len(columns))}
		for c, n := range at {
			if n < len(record) {
				r.cells[c] = strings.TrimSpace(unescapeFormula(record[n]))
			}
		}
		out = append(out, r)
	}
	return out, nil
}

func records(r *csv.Reader) (all [][]string, lines []int, err error) {
	for {
		record, err := r.Read()
		if errors.Is(err, io.EOF) {
			return all, lines, nil
		}
		if err != nil {
			return nil, nil, err
		}
		line, _ := r.FieldPos(0)
		all, lines = append(all, record), append(lines, line)
	}
}

// column finds a column by its name, however that is written.
func column(head []string, want string) int {
	plain := func(s string) string {
		return strings.NewReplacer(" ", "", "_", "", "-", "").Replace(strings.ToLower(unescapeFormula(s)))
	}
	for i, name := range head {
		if plain(name) == plain(want) {
			return i
		}
	}
	return -1
}

// separator is what stands most often between the cells of the first row.
func separator(head string) rune {
	best := ','
	for _, sep := range ";\t" {
		if strings.Count(head, string(sep)) > strings.Count(head, string(best)) {
			best = sep
		}
	}
	return best
}

// decodeText is a text in any encoding that spreadsheets save in.
func decodeText(data []byte) (string, error) {
	enc := unicode.UTF8BOM
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}), len(data) > 1 && data[0] != 0 && data[1] == 0:
		enc = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
		if data[1] == 0 {
			enc = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
		}
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}), len(data) > 1 && data[0] == 0:
		enc = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	case !utf8.Valid(data):
		enc = charmap.Windows1252
	}
	out, err := enc.NewDecoder().Bytes(data)
	return strings.TrimPrefix(string(out), "\ufeff"), err
}

// formulaPrefixes is what a text begins with that a spreadsheet would run, and the mark that keeps
// it from that.
const formulaPrefixes = "=+-@\t\r＝＋－＠'"

// escapeFormula is a text that a spreadsheet shows and doesn't run.
func escapeFormula(s string) string {
	if s != "" && strings.ContainsRune(formulaPrefixes, firstRune(s)) {
		return "'" + s
	}
	return s
}

// unescapeFormula is the text that safeText was given.
func unescapeFormula(s string) string {
	if rest, ok := strings.CutPrefix(s, "'"); ok && rest != "" && strings.ContainsRune(formulaPrefixes, firstRune(rest)) {
		return rest
	}
	return s
}

func firstRune(s string) rune {
	r, _ := utf8.DecodeRuneInString(s)
	return r
}

// writeCSV writes a new file. One with other letters than English ones says its
// encoding, which Excel needs.
func writeCSV(file string, rows [][]string) error {
	var b bytes.Buffer
	w := csv.NewWriter(&b)
	for _, r := range rows {
		safe := make([]string, len(r))
		for i, s := range r {
			safe[i] = escapeFormula(s)
		}
		if err := w.Write(safe); err != nil {
			return err
		}
	}
	if w.Flush(); w.Error() != nil {
		return w.Error()
	}
	data := b.Bytes()
	if bytes.ContainsFunc(data, func(r rune) bool { return r > 127 }) {
		data = append([]byte("\ufeff"), data...)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600) // it has addresses
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}
