package change

import (
	"encoding/binary"
	"math"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Size limits for the files of a change. Like the others, they are above the API's limits.
const (
	filesMax    = 100
	fileTextMax = 1024 // bytes in a name or a media type
)

// File describes a message's attachment. Its fields match chat.File, so either converts to the other.
type File struct {
	ID        topology.FileID
	Name      string
	Type      string
	Size      int64
	Width     int
	Height    int
	Thumbnail bool
}

// FileIDs returns the IDs of files, in order.
func FileIDs(files []File) (ids []topology.FileID) {
	for i := range files {
		ids = append(ids, files[i].ID)
	}
	return ids
}

// OnlyIDs returns a copy of files in which only the IDs are set.
func OnlyIDs(files []File) (out []File) {
	for i := range files {
		out = append(out, File{ID: files[i].ID})
	}
	return out
}

// FilesBytes returns the approximate size of files, in memory or encoded.
func FilesBytes(files []File) (n int) {
	for i := range files {
		n += 80 + len(files[i].ID) + len(files[i].Name) + len(files[i].Type)
	}
	return n
}

func checkFiles(files []File) error {
	if len(files) > filesMax {
		return problem.New(problem.TooLarge, "the change has %d files; the limit is %d", len(files), filesMax)
	}
	for _, f := range files {
		if len(f.ID) > idMax || len(f.Name) > fileTextMax || len(f.Type) > fileTextMax || f.Width != int(int32(f.Width)) || f.Height != int(int32(f.Height)) { //nolint:gosec // this is the range check
			return problem.New(problem.TooLarge, "the ID, name, type or dimensions of a file in the change exceed the limit")
		}
	}
	return nil
}

func appendFiles(b []byte, files []File) []byte {
	b = binary.AppendUvarint(b, uint64(len(files)))
	for _, f := range files {
		b = binary.AppendVarint(appendText(appendText(appendText(b, f.ID), f.Name), f.Type), f.Size)
		b = binary.AppendVarint(binary.AppendVarint(b, int64(f.Width)), int64(f.Height))
		if b = append(b, 0); f.Thumbnail {
			b[len(b)-1] = 1
		}
	}
	return b
}

func (r *reader) files() []File {
	files := make([]File, r.length(filesMax))
	for i := range files {
		files[i] = File{
			ID: topology.FileID(r.text(idMax)), Name: r.text(fileTextMax), Type: r.text(fileTextMax),
			Size: r.varint(), Width: r.pixels(), Height: r.pixels(), Thumbnail: r.boolean(),
		}
	}
	return files
}

func (r *reader) pixels() int {
	v := r.varint()
	if v < math.MinInt32 || v > math.MaxInt32 {
		r.fail()
		return 0
	}
	return int(v)
}

func (r *reader) boolean() bool {
	v := r.uvarint()
	if v > 1 {
		r.fail()
	}
	return v == 1
}
