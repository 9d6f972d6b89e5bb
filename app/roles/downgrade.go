package roles

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
)

// Releases up to directory format 12 do not check the format of embedded stores, and would serve
// from data that they cannot decode. They do refuse a directory whose owner file differs from their
// name, and print the file's content. An upgrade therefore appends upgradedNote to that file.
const upgradedNote = "(upgraded by a newer release: do not run this older one on it)"

// ownerName returns the node that the content of an owner file names.
func ownerName(content []byte) string {
	name, _, _ := strings.Cut(string(content), upgradedNote)
	return strings.TrimSpace(name)
}

// preventDowngrade marks a locked data directory if this start is about to upgrade its format.
func (c Cell) preventDowngrade(ctx context.Context) error {
	outdated, err := directory.NeedsUpgrade(ctx, filepath.Join(c.Dir, directoryFile))
	if directory.IsDamaged(err) { // opening it reports that
		return nil
	}
	if err != nil || !outdated {
		return err
	}
	// The file is written in place, because it also holds the lock.
	file := filepath.Join(c.Dir, ownerFile)
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(c.dirOwner() + " " + upgradedNote + "\n")
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return problem.Wrap(err, problem.Internal, "dir: cannot write %s", file)
	}
	return nil
}
