package slack

import (
	"archive/zip"
	"cmp"
	"path"
	"slices"
	"strings"

	"parley/internal/problem"
)

// file is a file of the export.
type file struct {
	*zip.File

	path, folder, base string // folder within the export; "" = beside the lists
}

// archive is the ZIP file: the export's files by their folders.
type archive struct {
	lists   map[string][]file // of no folder, by name
	folders map[string][]file // the JSON files, in order of their names
	other   []file            // what is no JSON, or lies around the export
}

// lists tell where in the ZIP file the export is.
var listNames = []string{"channels.json", "groups.json", "dms.json", "mpims.json"} //nolint:gochecknoglobals // a constant table

// newArchive refuses what is too much before anything is unpacked. size is the ZIP
// file's own: the sizes that the ZIP gives may be made up.
func newArchive(name string, z *zip.Reader, size int64) (archive, error) {
	if len(z.File) > maxFiles {
		return archive{}, problem.New(problem.TooLarge, "%s holds %d files, at most %d are taken: export fewer days at a time", name, len(z.File), maxFiles)
	}
	files := make([]file, 0, len(z.File))
	unpacked, growthMax := uint64(0), max(ratioExemptBytes, maxCompressionRatio*uint64(max(size, 0)))
	for _, zf := range z.File {
		f, ok := newFile(zf)
		if !ok {
			continue
		}
		files = append(files, f)
		if !f.isJSON() {
			continue // never unpacked
		}
		if f.UncompressedSize64 > maxFileBytes {
			return archive{}, problem.New(problem.TooLarge, "%s: has %d bytes, at most %d are taken", printable(f.path), f.UncompressedSize64, int64(maxFileBytes))
		}
		switch unpacked += f.UncompressedSize64; {
		case unpacked > maxUnpackedBytes:
			return archive{}, problem.New(problem.TooLarge, "%s: with %s in it, it unpacks to more than %d GiB: export fewer days at a time", name, printable(f.path), maxUnpackedBytes>>30)
		case unpacked > growthMax:
			return archive{}, problem.New(problem.TooLarge, "%s: with %s in it, it unpacks to %d bytes, at most %d are taken from a ZIP file of %d: is it a bomb?",
				name, printable(f.path), unpacked, growthMax, size)
		}
	}
	return indexFiles(files), nil
}

// newFile reads a name as any ZIP writer may have written it. Folders, and what
// systems leave beside people's files, are no files of the export.
func newFile(zf *zip.File) (file, bool) {
	name := unicodeName(zf)
	if !strings.Contains(name, "/") {
		name = strings.ReplaceAll(name, `\`, "/")
	}
	if strings.HasSuffix(name, "/") {
		return file{}, false
	}
	f := file{File: zf, path: strings.TrimPrefix(path.Clean("/"+name), "/")}
	f.folder, f.base = path.Split(f.path)
	if strings.HasPrefix(f.base, ".") || slices.Contains([]string{"thumbs.db", "desktop.ini"}, strings.ToLower(f.base)) {
		return file{}, false
	}
	return f, !slices.Contains(strings.Split(f.folder, "/"), macMetadataDir)
}

func (f file) isJSON() bool { return strings.EqualFold(path.Ext(f.base), ".json") }

// indexFiles finds the export in the ZIP file: where the lists are, the nearest to the top.
func indexFiles(files []file) archive {
	slices.SortStableFunc(files, func(a, b file) int { return cmp.Compare(a.path, b.path) })
	root, found := "", false
	for _, f := range files {
		if slices.Contains(listNames, f.base) && (!found || strings.Count(f.folder, "/") < strings.Count(root, "/")) {
			root, found = f.folder, true
		}
	}
	a := archive{lists: map[string][]file{}, folders: map[string][]file{}}
	for _, f := range files {
		in, inside := strings.CutPrefix(f.folder, root)
		f.folder = strings.TrimSuffix(in, "/")
		switch {
		case !inside || !f.isJSON():
			a.other = append(a.other, f)
		case f.folder == "":
			a.lists[f.base] = append(a.lists[f.base], f)
		default:
			a.folders[f.folder] = append(a.folders[f.folder], f)
		}
	}
	return a
}

// popList gives a list's files, which then count as read.
func (a archive) popList(list string) []file {
	out := a.lists[list]
	delete(a.lists, list)
	return out
}
