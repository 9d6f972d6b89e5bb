package channel

import (
	"cmp"
	"slices"
	"strings"

	"parley/cell/change"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

const maxPreviewIDBytes = 32

func checkFilesToRemove(ids []string) error {
	if len(ids) > chat.FilesPerMessageMax {
		return problem.Field("remove_file_ids", "must list at most %d files", chat.FilesPerMessageMax)
	}
	return nil
}

// checkPreviewToRemove validates only the form of the ID, because the channel server does not know
// which previews a message has.
func checkPreviewToRemove(ids []string) error {
	isInvalid := func(r rune) bool { return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') }
	if len(ids) != 1 || ids[0] == "" || len(ids[0]) > maxPreviewIDBytes || strings.ContainsFunc(ids[0], isInvalid) {
		return problem.Field("preview_id", "must be the ID of a link preview or of a linked message")
	}
	return nil
}

// checkEdit rejects an edit that removes a file that m never had, or that leaves m with neither text
// nor files.
func (op *amendOp) checkEdit(m *messageState) error {
	if op.Kind != change.Edited {
		return nil
	}
	for _, id := range op.Removals() {
		attached := slices.ContainsFunc(m.files, func(f change.File) bool { return string(f.ID) == id })
		if !attached && !slices.Contains(m.removedFiles, id) {
			return problem.Field("remove_file_ids", "%.40q is not a file of this message", id)
		}
	}
	files := change.WithoutFiles(change.WithFiles(m.files, op.Attachments()), union(m.removedFiles, op.Removals()))
	return cmp.Or(checkFiles("file_ids", files), checkMessageText(op.Text, files))
}

// attachesNew reports whether the request attaches a file that is not among files.
func (op *amendOp) attachesNew(files []change.File) bool {
	return len(change.WithFiles(files, op.Attachments())) > len(files)
}

func containsAll(ids, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(id string) bool { return !slices.Contains(ids, id) })
}

// union returns the sorted IDs that are in a or b, or nil if there are none.
func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
