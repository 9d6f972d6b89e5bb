package change

import (
	"encoding/binary"
	"slices"

	"parley/internal/problem"
)

// RemovedMax limits the length of Change.Removed.
const RemovedMax = filesMax

// WithoutFiles returns files without those whose IDs are in removed. It does not modify files.
func WithoutFiles(files []File, removed []string) (kept []File) {
	if len(removed) == 0 {
		return files
	}
	for _, f := range files {
		if !slices.Contains(removed, string(f.ID)) {
			kept = append(kept, f)
		}
	}
	return kept
}

// NotEdited is the Count of an import's edit that must not mark its message as edited, because it only attaches files, for example.
const NotEdited = 1

// WithFiles returns files followed by those of added that it lacks. It does not modify files.
func WithFiles(files, added []File) []File {
	for _, f := range added {
		if !slices.ContainsFunc(files, func(o File) bool { return o.ID == f.ID }) {
			files = append(slices.Clip(files), f)
		}
	}
	return files
}

// FilesAfter returns the files that a message has after the edit c.
func (c Change) FilesAfter(files []File) []File {
	return WithoutFiles(WithFiles(files, c.Files), c.Removed)
}

func checkRemoved(ids []string) error {
	if len(ids) > RemovedMax || slices.ContainsFunc(ids, func(id string) bool { return len(id) > idMax }) {
		return problem.New(problem.TooLarge, "the list of removed files or previews in the change exceeds the size limit")
	}
	return nil
}

func appendRemoved(b []byte, ids []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(ids)))
	for _, id := range ids {
		b = appendText(b, id)
	}
	return b
}

func (r *reader) removed() []string {
	ids := make([]string, r.length(RemovedMax))
	for i := range ids {
		ids[i] = r.text(idMax)
	}
	return ids
}
