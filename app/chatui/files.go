package chatui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"

	"parley/client"
	"parley/internal/bytesize"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

const (
	// maxListedFiles limits the files that /files shows.
	maxListedFiles = 20
	// maxFilePages limits the pages that /download searches for a name.
	maxFilePages = 10
	// discardTimeout limits the deletion of uploads that were not posted. The cell deletes the rest later.
	discardTimeout = 2 * time.Second
	// partSuffix marks a download that is not complete.
	partSuffix = ".part"
)

// formatFile returns the line that represents an attachment.
func formatFile(f chat.File) string {
	if f.Width > 0 {
		return fmt.Sprintf("[image] %s (%d×%d, %s)", printableName(f.Name), f.Width, f.Height, bytesize.Format(f.Size))
	}
	return fmt.Sprintf("[file] %s (%s)", printableName(f.Name), bytesize.Format(f.Size))
}

// formatFileNames returns the names of a message's attachments, for a one-line summary.
func formatFileNames(m chat.Message) string {
	var names []string
	for _, f := range m.Files {
		names = append(names, "["+printableName(f.Name)+"] ")
	}
	return strings.Join(names, "")
}

// transferEdges returns the edge that responded last, and options to fail over to the others.
func (s *session) transferEdges(t *transfer, offset int64) (*client.Client, client.Transfer) {
	first := int(s.lastEdge.Load())
	return s.edges[first], client.Transfer{
		Failover: slices.Concat(s.edges[first+1:], s.edges[:first]),
		Progress: func(n int64) { t.done.Store(offset + n) },
	}
}

// localFile is a file to upload.
type localFile struct {
	path string
	size int64
}

// upload runs /upload: it uploads the files that arg names and posts them as one message.
func (s *session) upload(ctx context.Context, t *transfer, to target, arg string) (err error) {
	s.transfers.RLock()
	defer s.transfers.RUnlock()
	paths, text := parseUpload(arg)
	files, err := s.checkUpload(ctx, paths)
	if err != nil {
		return err
	}
	post := chat.PostRequest{Text: text, ClientMsgID: ulid.Make().String()}
	if to.root != "" {
		post.ThreadRoot = &to.root
	}
	defer func() {
		if err != nil {
			s.discard(ctx, post.FileIDs)
		}
	}()
	offset, total := int64(0), totalSize(files)
	for _, f := range files {
		t.start("uploading "+filepath.Base(f.path), total)
		uploaded, err := s.uploadFile(ctx, t, offset, f)
		if err != nil {
			return err
		}
		post.FileIDs, offset = append(post.FileIDs, uploaded.ID), offset+f.size
	}
	return s.postFiles(ctx, to.channel, post)
}

func totalSize(files []localFile) (n int64) {
	for _, f := range files {
		n += f.size
	}
	return n
}

// checkUpload finds the errors that would otherwise appear only after some files have been sent.
func (s *session) checkUpload(ctx context.Context, paths []string) (files []localFile, err error) {
	if len(paths) == 0 {
		return nil, problem.New(problem.Invalid, "/upload requires a path: /upload PATH… [-- MESSAGE]")
	}
	for i, p := range paths {
		info, err := os.Stat(p)
		switch {
		case errors.Is(err, fs.ErrNotExist) && i > 0:
			return nil, problem.New(problem.Invalid, "cannot upload %s: no such file; to add a message, put -- before it", printableName(p))
		case err != nil:
			return nil, pathError("upload", p, err)
		case !info.Mode().IsRegular():
			return nil, problem.New(problem.Invalid, "cannot upload %s: it is a directory or a device, not a file", printableName(p))
		}
		files = append(files, localFile{p, info.Size()})
	}
	if len(files) > chat.FilesPerMessageMax {
		return nil, problem.New(problem.Invalid, "cannot upload %d files: a message can have %d", len(files), chat.FilesPerMessageMax)
	}
	limits, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.Storage, error) { return c.Storage(ctx) })
	if err != nil {
		return nil, explainUnsupported(err)
	}
	for _, f := range files {
		if f.size > limits.FileBytesMax {
			return nil, problem.New(problem.TooLarge, "cannot upload %s (%s): files are limited to %s",
				printableName(f.path), bytesize.Format(f.size), bytesize.Format(limits.FileBytesMax))
		}
	}
	if free := max(limits.QuotaBytes-limits.UsedBytes, 0); limits.QuotaBytes > 0 && totalSize(files) > free {
		return nil, problem.New(problem.TooLarge, "cannot upload %s: the workspace has %s of storage left; ask an admin to raise the quota",
			bytesize.Format(totalSize(files)), bytesize.Format(free))
	}
	return files, nil
}

// explainUnsupported rewords the response of a server that has no file routes.
func explainUnsupported(err error) error {
	if problem.Is(err, problem.NotFound) {
		return problem.Wrap(err, problem.Unsupported, "this workspace's server does not support files yet")
	}
	return err
}

func (s *session) uploadFile(ctx context.Context, t *transfer, offset int64, f localFile) (chat.File, error) {
	content, err := os.Open(f.path)
	if err != nil {
		return chat.File{}, pathError("upload", f.path, err)
	}
	defer func() { _ = content.Close() }() // read-only
	name := filepath.Base(f.path)
	edge, options := s.transferEdges(t, offset)
	out, err := edge.Upload(ctx, strings.ToValidUTF8(name, "\uFFFD"), content, f.size, options)
	if err != nil {
		return out, problem.Wrap(err, problem.KindOf(err), "cannot upload %s: %s", printableName(name), problem.Show(err))
	}
	return out, nil
}

// postFiles posts over HTTP, because the socket does not accept files. It retries for postTimeout.
func (s *session) postFiles(ctx context.Context, ch topology.ChannelID, post chat.PostRequest) error {
	ctx, cancel := context.WithTimeout(ctx, postTimeout)
	defer cancel()
	for {
		_, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.Posted, error) { return c.Post(ctx, ch, post) })
		if err == nil {
			return nil
		}
		if !isRetryable(err) || sleep.For(ctx, max(client.RetryAfter(err), time.Second)) != nil {
			return problem.Wrap(err, problem.KindOf(err), "cannot post the files: %s", problem.Show(err))
		}
	}
}

// discard deletes uploads, so that they do not count against the quota. The cell refuses to delete
// those that were posted.
func (s *session) discard(ctx context.Context, ids []topology.FileID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), discardTimeout)
	defer cancel()
	for _, id := range ids {
		_ = s.edges[s.lastEdge.Load()].DeleteFile(ctx, id)
	}
}

func (s *session) channelFiles(ctx context.Context, ch topology.ChannelID, after string, limit int) (chat.FilePage, error) {
	return withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.FilePage, error) {
		return c.ChannelFiles(ctx, ch, after, limit)
	})
}

// listFiles runs /files.
func (s *session) listFiles(ctx context.Context, ch topology.ChannelID) ([]notice, error) {
	page, err := s.channelFiles(ctx, ch, "", maxListedFiles)
	if err != nil {
		return nil, err
	}
	if len(page.Files) == 0 {
		return notices("no files have been posted here; send one with /upload PATH"), nil
	}
	var lines []string
	for _, f := range slices.Backward(page.Files) { // newest last, as in a channel
		s.resolveUsers(ctx, f.UserID)
		lines = append(lines, fmt.Sprintf("%s %s: %s %s", f.TS.Time().Local().Format("2006-01-02 15:04"), s.name(f.UserID), formatFile(f.File), printableName(string(f.ID))))
	}
	end := "save a file with /download NAME or /download ID"
	if page.Next != "" {
		end += "; find older ones with /search has:file"
	}
	return notices(append(lines, end)...), nil
}

// findFiles returns the file with the given ID, or the channel's newest file with that name. An empty
// name selects the files of the latest message that has any.
func (s *session) findFiles(ctx context.Context, ch topology.ChannelID, name string) (files []chat.File, err error) {
	if isFileID(name) {
		info, err := withFailover(ctx, s, func(ctx context.Context, c *client.Client) (chat.FileInfo, error) {
			return c.File(ctx, topology.FileID(name))
		})
		if !problem.Is(err, problem.NotFound) {
			return []chat.File{info.File}, err
		}
	}
	for n, after := 0, ""; n < maxFilePages && (n == 0 || after != ""); n++ {
		page, err := s.channelFiles(ctx, ch, after, chat.PageMax)
		if err != nil {
			return nil, err
		}
		for _, f := range page.Files {
			if name == "" && f.MessageID == page.Files[0].MessageID || hasName(f.File, name) && files == nil {
				files = append(files, f.File)
			}
		}
		if after = page.Next; files != nil {
			return files, nil
		}
	}
	if name == "" {
		return nil, problem.New(problem.NotFound, "no files have been posted here")
	}
	return nil, problem.New(problem.NotFound, "no file here has the name or ID %s; see /files", printableName(name))
}

func isFileID(s string) bool {
	_, err := ulid.ParseStrict(strings.TrimPrefix(s, "F"))
	return err == nil
}

// hasName reports whether name is how a user would type the displayed name of f.
func hasName(f chat.File, name string) bool {
	fold := func(s string) string { return markup.Fold(strings.Join(strings.Fields(printableName(s)), " ")) }
	return name != "" && fold(f.Name) == fold(name)
}

// download runs /download and returns a notice for each saved file. Without a name in arg, it saves
// selected, or else the channel's latest files.
func (s *session) download(ctx context.Context, t *transfer, ch topology.ChannelID, selected []chat.File, arg string) (saved []notice, err error) {
	s.transfers.RLock()
	defer s.transfers.RUnlock()
	name, dir := parseDownload(arg)
	files := selected
	if i := slices.IndexFunc(selected, func(f chat.File) bool { return hasName(f, name) }); i >= 0 {
		files = selected[i : i+1]
	} else if name != "" || len(selected) == 0 {
		if files, err = s.findFiles(ctx, ch, name); err != nil {
			return nil, err
		}
	}
	for _, f := range files {
		t.start("downloading "+f.Name, f.Size)
		path, err := s.downloadFile(ctx, t, f, cmp.Or(dir, s.downloadDir, "."))
		if err != nil {
			return saved, err
		}
		saved = append(saved, notice{text: fmt.Sprintf("saved %s (%s)", printableName(path), bytesize.Format(f.Size))})
	}
	return saved, nil
}

// downloadFile saves f in dir and returns its path. The file gets its name only once it is complete.
func (s *session) downloadFile(ctx context.Context, t *transfer, f chat.File, dir string) (path string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return "", pathError("save to", dir, err)
	}
	name := localName(f.Name)
	part, err := createUnique(dir, name+partSuffix)
	if err != nil {
		return "", pathError("save to", dir, err)
	}
	defer func() {
		if err != nil {
			_, _ = part.Close(), os.Remove(part.Name()) // err already has the cause
		}
	}()
	edge, options := s.transferEdges(t, 0)
	size, err := edge.Download(ctx, f.ID, part, options)
	if err == nil && size != f.Size {
		err = problem.New(problem.Unavailable, "received %d of %d bytes", size, f.Size)
	}
	if err != nil {
		return "", problem.Wrap(err, problem.KindOf(err), "cannot download %s: %s", printableName(f.Name), problem.Show(err))
	}
	if err := part.Close(); err != nil {
		return "", pathError("save to", dir, err)
	}
	reserved, err := createUnique(dir, name) // a rename alone would replace an existing file
	if err != nil {
		return "", pathError("save to", dir, err)
	}
	if err := errors.Join(reserved.Close(), os.Rename(part.Name(), reserved.Name())); err != nil {
		_ = os.Remove(reserved.Name())
		return "", pathError("save to", dir, err)
	}
	return reserved.Name(), nil
}

// awaitTransfers waits until canceled transfers have removed their partial files.
func (s *session) awaitTransfers() {
	s.transfers.Lock()
	defer s.transfers.Unlock()
}
