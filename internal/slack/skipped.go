package slack

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// countSkipped records warnings for content that is not imported: folders that match no channel,
// and other files.
func (r *reader) countSkipped() {
	for _, folder := range slices.Sorted(maps.Keys(r.folders)) {
		kind := "unknown-folder"
		if strings.HasPrefix(folder, "mpdm-") {
			kind = "direct-message"
		}
		r.countFolder(kind, folder, r.folders[folder])
	}
	for _, list := range slices.Sorted(maps.Keys(r.lists)) {
		r.other = append(r.other, r.lists[list]...)
	}
	for _, id := range slices.Sorted(maps.Keys(r.uploads)) {
		if f := r.uploads[id]; r.export.uploads[id] == nil {
			r.warnings.add("unused-file", 1, position{file: f.path}, f.path)
		}
	}
	for _, f := range r.other {
		if path.Base(f.path) == appLog {
			continue
		}
		r.warnings.add("other-file", 1, position{file: f.path}, f.path)
	}
}

// appLog is the app installation log. Every export has one, so it is skipped without a warning.
const appLog = "integration_logs.json"

// countFolder counts the messages in a skipped folder. Files that fail to parse are reported as
// other files.
func (r *reader) countFolder(kind, folder string, files []file) {
	for _, f := range files {
		err := forEachElement(f, func(_ []byte, at position) error {
			r.warnings.add(kind, 1, at, folder)
			return nil
		})
		if err != nil {
			r.other = append(r.other, f)
		}
	}
}
