package api_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// startUpload reserves size bytes and sends the first.
func (c *cell) startUpload(user string, size int) topology.FileID {
	c.t.Helper()
	id, created := c.createUpload(user, "name", size)
	created.into(200, &cellapi.Upload{})
	c.sendChunk(user, id, 0, "x", "").into(200, &cellapi.Upload{})
	return id
}

func TestUpload_AMemberReservesAtMostHalfOfTheFreeSpace(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.as("Uroot", "PATCH", "/api/v1/admin/storage", chat.StorageRequest{QuotaBytes: 1000}).into(200, &chat.Storage{})
	c.upload("Uroot", "most", strings.Repeat("x", 900))
	refused := func(size int) {
		t.Helper()
		_, res := c.createUpload("Ubob", "name", size)
		res.fails(413, problem.TooLarge, "")
	}
	refused(100)
	refused(51)
	c.startUpload("Ubob", 30)
	c.startUpload("Ubob", 20)
	refused(2)
	c.startUpload("Uann", 25)
	c.startUpload("Uroot", 25) // all that is left
}

func TestUpload_AdminsAndDeactivationCancelIt(t *testing.T) {
	t.Parallel()
	const uploads = "/api/v1/admin/uploads"
	c := newCell(t)
	finished := c.upload("Ubob", "finished", "x")
	anns, cids := c.startUpload("Uann", 10), c.startUpload("Ucid", 100)
	bobs := []topology.FileID{c.startUpload("Ubob", 1000), c.startUpload("Ubob", 2000)}
	wantReserved := func(want ...int64) {
		t.Helper()
		var got []int64
		used := finished.Size
		for after, more := "", true; more; more = after != "" {
			var page chat.UploadPage
			c.as("Uroot", "GET", uploads+"?limit=3&after="+after, nil).into(200, &page)
			for _, u := range page.Uploads {
				got, used = append(got, u.ReservedBytes), used+u.ReservedBytes
			}
			after = page.Next
		}
		if !slices.Equal(got, want) || c.usedBytes() != used {
			t.Errorf("the uploads reserve %v and %d bytes are used, want %v and %d", got, c.usedBytes(), want, used)
		}
	}
	wantReserved(2000, 1000, 100, 10)

	for range 2 {
		c.as("Uroot", "DELETE", uploads+"/"+string(cids), nil).returns(204, "")
	}
	c.as("Uroot", "DELETE", uploads+"/"+string(finished.ID), nil).fails(404, problem.NotFound, "")
	c.sendChunk("Ucid", cids, 1, "x", "").fails(404, problem.NotFound, "")
	wantReserved(2000, 1000, 10)
	if got, want := c.audited("storage.cancel_upload"), []string{"root/cid/100 B"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}

	for _, standing := range []string{"deactivate", "restore"} {
		c.as("Uroot", "POST", "/api/v1/admin/users/Ubob/standing", chat.StandingRequest{Standing: standing}).into(200, &chat.User{})
	}
	wantReserved(10)
	c.sendChunk("Ubob", bobs[0], 1, "x", "").fails(404, problem.NotFound, "")
	c.sendChunk("Uann", anns, 1, "x", "").into(200, &cellapi.Upload{})
	if c.sweepAfter(time.Second); c.blobCount() != 3 {
		t.Errorf("%d blobs remain, want the finished file's and ann's two", c.blobCount())
	}
	c.download("Ubob", finished.ID).returns(200, "x")
}
