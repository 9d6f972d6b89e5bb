package directory

import (
	"slices"

	"parley/internal/server/datadir"
)

// hasTempDir reports whether SQLite can write its temporary files, without which large sorts and statement journals fail. It
// ignores TMPDIR, because SQLite does not see a change that this process has made to it.
func hasTempDir() bool {
	return slices.ContainsFunc([]string{"/var/tmp", "/usr/tmp", "/tmp"}, datadir.CanWrite)
}
