package slack

import (
	"maps"
	"path"
	"slices"
	"strings"
)

// countSkipped records warnings for content that is not imported: direct messages, folders that
// match no channel, and other files.
func (r *reader) countSkipped() error {
	direct, err := r.directMessages()
	if err != nil {
		return err
	}
	for _, folder := range slices.Sorted(maps.Keys(r.folders)) {
		kind := "unknown-folder"
		if _, ok := direct.find(folder); ok || strings.HasPrefix(folder, "mpdm-") {
			kind = "direct-message"
		}
		r.countFolder(kind, folder)
	}
	for _, list := range slices.Sorted(maps.Keys(r.lists)) {
		r.other = append(r.other, r.lists[list]...)
	}
	for _, f := range r.other {
		if path.Base(f.path) == appLog {
			continue
		}
		r.warnings.add("other-file", 1, position{file: f.path}, f.path)
	}
	return nil
}

// appLog is the app installation log. Every export has one, so it is skipped without a warning.
const appLog = "integration_logs.json"

func (r *reader) directMessages() (folderIndex, error) {
	direct := newFolderIndex()
	for _, f := range append(r.popList("dms.json"), r.popList("mpims.json")...) {
		err := r.warnings.readList(f, func(raw []byte, at position) error {
			var c channelJSON
			ok, err := r.warnings.decode(raw, at, &c)
			if ok {
				direct.add(0, c.ID, c.Name)
			}
			return err
		})
		if err != nil {
			return direct, err
		}
	}
	return direct, nil
}

// countFolder counts the messages in a skipped folder. Files that fail to parse are reported as
// other files.
func (r *reader) countFolder(kind, folder string) {
	for _, f := range r.folders[folder] {
		err := forEachElement(f, func(_ []byte, at position) error {
			r.warnings.add(kind, 1, at, folder)
			return nil
		})
		if err != nil {
			r.other = append(r.other, f)
		}
	}
}
