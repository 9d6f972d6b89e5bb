package main

import (
	"context"
	"fmt"
	"path/filepath"
)

// noBase is the value of BASE that turns off the comparison with a commit.
const noBase = "none"

// baseCommit resolves the commit that the working tree is compared with. The default is where the branch left its
// upstream, or else the first commit that this clone checked out. It returns "" if there is none.
func baseCommit(ctx context.Context, root, given string) (string, error) {
	if given == noBase {
		return "", nil
	}
	if given != "" {
		commit, err := output(ctx, root, "git", "rev-parse", "--verify", "--end-of-options", given+"^{commit}")
		if err != nil {
			return "", fmt.Errorf("BASE=%s names no commit of this clone; give a commit, or %s", given, noBase)
		}
		return commit[0], nil
	}
	for _, args := range [][]string{{"merge-base", "HEAD", "@{upstream}"}, {"reflog", "--format=%H"}} {
		if commits, err := output(ctx, root, "git", args...); err == nil && len(commits) > 0 {
			return commits[len(commits)-1], nil
		}
	}
	return "", nil
}

// checkOut copies a commit into dir, so that its fingerprints can be computed like those of the working tree.
func checkOut(ctx context.Context, root, commit, dir string) (*snapshot, error) {
	clone := filepath.Join(dir, "base")
	if _, err := output(ctx, root, "git", "clone", "--quiet", "--shared", "--no-checkout", root, clone); err != nil {
		return nil, err
	}
	_, err := output(ctx, clone, "git", "checkout", "--quiet", "--detach", commit)
	return newSnapshot(clone), err
}
