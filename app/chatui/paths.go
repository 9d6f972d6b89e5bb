package chatui

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"parley/app/chatui/typeset"
	"parley/internal/problem"
)

// splitWords splits s as a shell does, with quotes and backslashes, which terminals also use for a
// dropped file. On Windows, a backslash is a path separator instead. If a quote is not closed, it is
// an ordinary character, as in ann's.pdf.
func splitWords(s string) (words []string) {
	var word strings.Builder
	var quote rune
	escaped := false
	flush := func() {
		if word.Len() > 0 {
			words = append(words, word.String())
			word.Reset()
		}
	}
	for i, r := range s {
		switch {
		case escaped:
			escaped = false
			word.WriteRune(r)
		case r == '\\' && quote != '\'' && filepath.Separator != '\\':
			escaped = true
		case quote != 0 && r == quote:
			quote = 0
		case quote == 0 && (r == '"' || r == '\'') && strings.ContainsRune(s[i+1:], r):
			quote = r
		case quote == 0 && (r == ' ' || r == '\t'): // macOS puts other kinds of space into names
			flush()
		default:
			word.WriteRune(r)
		}
	}
	flush()
	return words
}

// expandPath resolves a leading ~ and converts a file: URL.
func expandPath(p string) string {
	if u, err := url.Parse(p); err == nil && u.Scheme == "file" && (u.Host == "" || u.Host == "localhost") {
		if filepath.VolumeName(strings.TrimPrefix(u.Path, "/")) != "" {
			return u.Path[1:]
		}
		return u.Path
	}
	if rest, ok := strings.CutPrefix(p, "~"); ok && (rest == "" || os.IsPathSeparator(rest[0])) {
		if home, err := os.UserHomeDir(); err == nil {
			return home + rest
		}
	}
	return p
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// resolvePaths returns the paths that s names. It is one path with unquoted spaces if that exists,
// and otherwise a list of paths and patterns such as *.png.
func resolvePaths(s string) (paths []string) {
	if whole := expandPath(s); exists(whole) {
		return []string{whole}
	}
	for _, word := range splitWords(s) {
		p := expandPath(word)
		if matches, _ := filepath.Glob(p); len(matches) > 0 && !exists(p) { // a malformed pattern is a name
			paths = append(paths, matches...)
		} else {
			paths = append(paths, p)
		}
	}
	return paths
}

// parseUpload splits the argument of /upload into paths and the message that follows "--".
func parseUpload(arg string) (paths []string, text string) {
	const separator = " -- "
	arg += " "
	for from := 0; ; from++ { // a path can contain the separator too
		at := strings.Index(arg[from:], separator)
		if at < 0 {
			break
		}
		from += at
		if paths := resolvePaths(strings.TrimSpace(arg[:from])); allExist(paths) {
			return paths, strings.TrimSpace(arg[from+len(separator):])
		}
	}
	return resolvePaths(strings.TrimSpace(arg)), ""
}

func allExist(paths []string) bool {
	for _, p := range paths {
		if !exists(p) {
			return false
		}
	}
	return len(paths) > 0
}

// isDroppedFile reports whether s consists of the absolute paths of existing files.
func isDroppedFile(s string) bool {
	s = strings.TrimSpace(s)
	words := splitWords(s[:min(len(s), 4096)])
	return len(words) > 0 && !strings.Contains(s, "\n") && filepath.IsAbs(expandPath(words[0])) && allExist(resolvePaths(s))
}

// parseDownload splits the argument of /download into a file's name or ID and a directory. Either can
// be empty.
func parseDownload(arg string) (file, dir string) {
	words := splitWords(arg)
	if n := len(words); n > 0 {
		last := expandPath(words[n-1])
		info, err := os.Stat(last)
		if last == "." || last == ".." || strings.ContainsAny(last, `/\`) || n > 1 && err == nil && info.IsDir() {
			words, dir = words[:n-1], last
		}
	}
	return strings.Join(words, " "), dir
}

// printableName returns a file's name or path as one line that is safe to print.
func printableName(name string) string {
	return strings.NewReplacer("\n", " ", "\t", " ").Replace(typeset.Printable(name))
}

// localNameBytesMax leaves room for a number and partSuffix within the usual limit of 255 bytes.
const localNameBytesMax = 230

// localName converts the name that another user gave a file to one that is safe to create on any
// system. It is never a path, a hidden file, a device, or an option to a command.
func localName(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp) || strings.ContainsRune(`/\:*?"<>|`, r) {
			return '_'
		}
		return r
	}, name)
	name = strings.TrimRight(strings.TrimSpace(name), ". ")
	if name == "" || name[0] == '.' || name[0] == '-' || !filepath.IsLocal(name) {
		name = "_" + name
	}
	if len(name) <= localNameBytesMax {
		return name
	}
	_, ext := splitExtension(name)
	return strings.ToValidUTF8(name[:localNameBytesMax-len(ext)], "") + ext
}

func splitExtension(name string) (stem, ext string) {
	if ext = filepath.Ext(name); len(ext) > 16 {
		return name, ""
	}
	if strings.HasSuffix(name, ".tar"+ext) {
		ext = ".tar" + ext
	}
	return strings.TrimSuffix(name, ext), ext
}

// maxCopies limits the numbers that createUnique tries.
const maxCopies = 10_000

// createUnique creates a file in dir. If the name is taken, it inserts a number, as in "plan (2).pdf".
func createUnique(dir, name string) (*os.File, error) {
	stem, ext := splitExtension(name)
	for n := 2; ; n++ {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666) //nolint:gosec // the user's umask applies
		if !errors.Is(err, fs.ErrExist) || n > maxCopies {
			return f, err
		}
		name = fmt.Sprintf("%s (%d)%s", stem, n, ext)
	}
}

// pathError reports that an operation on a local path failed.
func pathError(operation, path string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return problem.Wrap(err, problem.Invalid, "cannot %s %s: %v", operation, printableName(path), err)
}
