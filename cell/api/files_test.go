package api_test

import (
	"encoding/binary"
	"hash/crc32"
	"mime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/files"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

const day = 24 * time.Hour

func (c *cell) listFiles(ch topology.ChannelID, query string) (page chat.FilePage) {
	c.t.Helper()
	c.as("Uann", "GET", "/api/v1/channels/"+string(ch)+"/files"+query, nil).into(200, &page)
	return page
}

func (c *cell) deleteMessage(ch topology.ChannelID, m topology.MessageID) answered {
	c.t.Helper()
	return c.as("Uann", "DELETE", "/api/v1/channels/"+string(ch)+"/messages/"+string(m), nil)
}

func TestFiles_AccessFollowsTheMessage(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch, _ := c.secretChannel(0)
	base := "/api/v1/channels/" + string(ch.ID)
	f := c.upload("Uann", "plan.txt", "the secret plan")
	c.download("Uann", f.ID).returns(200, "the secret plan")
	for _, other := range []string{"Ucid", "Uroot", ""} {
		c.download(other, f.ID).fails(404, problem.NotFound, "")
	}
	c.postFiles("Ucid", ch.ID, "stolen", f.ID).fails(400, problem.Invalid, "file_ids")
	c.postFiles("Ubob", ch.ID, "probe", "Fnone").fails(404, problem.NotFound, "")

	var posted chat.Posted
	var m chat.Message
	c.postFiles("Uann", ch.ID, "k", f.ID).into(201, &posted)
	c.as("Ucid", "GET", base+"/messages/"+string(posted.MessageID), nil).into(200, &m)
	if !slices.Equal(m.Files, []chat.File{f}) {
		t.Errorf("the message has files %+v, want %+v", m.Files, f)
	}
	c.download("Ucid", f.ID).returns(200, "the secret plan")
	c.download("Ubob", f.ID).fails(404, problem.NotFound, "")
	c.download("Uroot", f.ID).fails(403, problem.Denied, "")
	c.as("Uroot", "POST", "/api/v1/admin/channels/"+string(ch.ID)+"/look", chat.LookRequest{Why: "audit"}).into(200, &chat.Look{})
	c.download("Uroot", f.ID).returns(200, "the secret plan")
	c.as("Uann", "DELETE", "/api/v1/files/"+string(f.ID), nil).fails(409, problem.Conflict, "")

	if a := c.as("Uann", "DELETE", base+"/members/Ucid", nil); a.status >= 300 {
		t.Fatalf("%s: %d %s", a.what, a.status, a.body)
	}
	c.download("Ucid", f.ID, "If-None-Match", `"`+string(f.ID)+`"`).fails(404, problem.NotFound, "")

	c.deleteMessage(ch.ID, posted.MessageID).into(200, &chat.Amended{})
	c.download("Uann", f.ID).fails(404, problem.NotFound, "")
	if c.sweepAfter(0); c.blobCount() != 0 || c.usedBytes() != 0 {
		t.Errorf("%d blobs and %d bytes remain after the deletion", c.blobCount(), c.usedBytes())
	}
	var again chat.Posted
	if c.postFiles("Uann", ch.ID, "k", f.ID).into(201, &again); again != posted {
		t.Errorf("a retry of the deleted post returned %+v, want %+v", again, posted)
	}
	c.sweepAfter(day + time.Minute)
	if _, err := files.Load(t.Context(), c.cached, place, f.ID); !problem.Is(err, problem.NotFound) {
		t.Errorf("the file's row remains after a day: %v", err)
	}
}

func TestFiles_AnEditAttachesToABroadcastReply(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch, _ := c.secretChannel(0)
	base, root := "/api/v1/channels/"+string(ch.ID)+"/messages", c.post(ch.ID, "root").MessageID
	var reply chat.Posted
	c.as("Uann", "POST", base, chat.PostRequest{Text: "report", ThreadRoot: &root}).into(201, &reply)
	c.post(ch.ID, "between")
	path := base + "/" + string(reply.MessageID)
	c.as("Uann", "PUT", path+"/broadcast", nil).into(200, &chat.Amended{})
	edit := func(user, path string, attach chat.File, remove ...topology.FileID) answered {
		body := chat.EditRequest{Text: "report", FileIDs: &[]topology.FileID{attach.ID}}
		if remove != nil {
			body.RemoveFileIDs = &remove
		}
		return c.as(user, "PATCH", path, body)
	}

	a, b, cids := c.upload("Uann", "alpha.txt", "a"), c.upload("Uann", "beta.txt", "b"), c.upload("Ucid", "cid.txt", "c")
	edit("Uann", path, cids).fails(400, problem.Invalid, "file_ids")
	edit("Ucid", path, cids).fails(403, problem.Denied, "")
	edit("Ubob", path, a).fails(404, problem.NotFound, "")
	c.download("Uann", cids.ID).fails(404, problem.NotFound, "")
	c.as("Ucid", "DELETE", "/api/v1/files/"+string(cids.ID), nil).returns(204, "")
	for i := range 2 {
		var done chat.Amended
		if edit("Uann", path, a).into(200, &done); done.Changed != (i == 0) {
			t.Errorf("attempt %d returned %+v", i, done)
		}
	}
	c.download("Ucid", a.ID).returns(200, "a")
	c.download("Ubob", a.ID).fails(404, problem.NotFound, "")
	edit("Uann", base+"/"+string(root), a).fails(409, problem.Conflict, "")

	edit("Uann", path, b, a.ID).into(200, &chat.Amended{})
	c.download("Ucid", a.ID).fails(404, problem.NotFound, "")
	edit("Uann", path, a).fails(400, problem.Invalid, "file_ids")
	var page chat.MessagePage
	c.as("Ucid", "GET", base+"?limit=1", nil).into(200, &page)
	shown, listed := page.Messages[0], c.listFiles(ch.ID, "").Files
	if !shown.LateBroadcast || !slices.Equal(shown.Files, []chat.File{b}) || len(listed) != 1 || listed[0].MessageID != reply.MessageID {
		t.Errorf("the copy is %+v, and the channel's files are %+v", shown, listed)
	}
	c.as("Uann", "PUT", base+"/"+string(shown.MessageID)+"/pin", nil).into(200, &chat.Amended{})
	c.inEverySearchMode(func() {
		c.expectSearches("Ucid", map[string][]string{"beta": {"report"}, "alpha": nil, "has:file": {"report"}, "has:pin": {"report"}})
	})

	c.deleteMessage(ch.ID, shown.MessageID).into(200, &chat.Amended{})
	if c.sweepAfter(0); c.blobCount() != 0 || c.usedBytes() != 0 {
		t.Errorf("%d blobs and %d bytes remain after the deletion", c.blobCount(), c.usedBytes())
	}
}

func TestFiles_PostIsIdempotent(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch, archived := c.channel("general", false), c.channel("old", false)
	a, b := c.upload("Uann", "a", "aaa"), c.upload("Uann", "b", "bbb")
	c.as("Uann", "PATCH", "/api/v1/channels/"+string(archived.ID), `{"archived":true}`).into(200, &chat.Channel{})
	if res := c.postFiles("Uann", archived.ID, "refused", a.ID); res.status < 400 {
		t.Fatalf("a post to an archived channel returned %d", res.status)
	}
	c.postFiles("Uann", ch.ID, "twice", a.ID, a.ID).fails(400, problem.Invalid, "file_ids")

	var results [4]chat.Posted
	var work sync.WaitGroup
	for i := range results {
		work.Go(func() { c.postFiles("Uann", ch.ID, "k", a.ID).into(201, &results[i]) })
	}
	work.Wait()
	if len(slices.Compact(results[:])) != 1 {
		t.Errorf("concurrent retries returned %+v", results)
	}
	c.postFiles("Uann", ch.ID, "other", a.ID).fails(409, problem.Conflict, "")
	c.postFiles("Uann", ch.ID, "k", b.ID).fails(409, problem.Conflict, "client_msg_id")
	c.postFiles("Uann", ch.ID, "k2", b.ID).into(201, &chat.Posted{})

	first := c.listFiles(ch.ID, "?limit=1")
	second := c.listFiles(ch.ID, "?limit=1&after="+first.Next)
	if len(first.Files) != 1 || first.Files[0].File != b || len(second.Files) != 1 || second.Files[0].MessageID != results[0].MessageID || second.Next != "" {
		t.Errorf("pages = %+v, %+v", first, second)
	}
	c.as("Uann", "GET", "/api/v1/channels/"+string(ch.ID)+"/files?after=x", nil).fails(400, problem.Invalid, "after")
}

func TestFiles_F2_F3_CrashesNeitherLoseNorLeakFiles(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	ch := c.channel("general", false)
	committed, lost, retried := c.upload("Uann", "a", "a"), c.upload("Uann", "b", "b"), c.upload("Uann", "c", "c")
	c.commits.crashAfter.Store(true)
	c.postFiles("Uann", ch.ID, "committed", committed.ID).fails(503, problem.Unknown, "")
	c.download("Ubob", committed.ID).returns(200, "a")
	for _, f := range []chat.File{lost, retried} {
		c.commits.crashBefore.Store(true)
		c.postFiles("Uann", ch.ID, f.Name, f.ID).fails(503, problem.Unknown, "")
		c.download("Ubob", f.ID).fails(404, problem.NotFound, "")
	}
	var posted chat.Posted
	c.postFiles("Uann", ch.ID, retried.Name, retried.ID).into(201, &posted)

	c.commits.crashBefore.Store(true)
	c.deleteMessage(ch.ID, posted.MessageID).fails(503, problem.Unknown, "")
	c.sweepAfter(2 * time.Minute)
	c.sweepAfter(day + time.Minute)
	c.download("Ubob", committed.ID).returns(200, "a")
	c.download("Ubob", retried.ID).returns(200, "c")
	c.download("Uann", lost.ID).fails(404, problem.NotFound, "")

	c.commits.crashAfter.Store(true)
	c.deleteMessage(ch.ID, posted.MessageID).fails(503, problem.Unknown, "")
	c.download("Uann", retried.ID).fails(404, problem.NotFound, "")
	if page := c.listFiles(ch.ID, ""); len(page.Files) != 1 || page.Files[0].File != committed {
		t.Errorf("the channel lists %+v", page)
	}
	if c.sweepAfter(2 * time.Minute); c.blobCount() != 1 || c.usedBytes() != 1 {
		t.Errorf("%d blobs and %d bytes remain, want 1 and 1", c.blobCount(), c.usedBytes())
	}
}

func TestFiles_Import(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	var ch chat.AdminChannel
	c.as("", "POST", "/api/v1/admin/channels", `{"name":"old","import_digest":"d"}`).into(201, &ch)
	path := "/api/v1/admin/channels/" + string(ch.ID) + "/import"
	a, b := c.upload("", "a", "a"), c.upload("", "b", "b")
	batch := func(from uint64, f chat.File) chat.ImportRequest {
		return chat.ImportRequest{From: from, Messages: []chat.ImportMessage{{UserID: "Ubob", TS: chat.Timestamp(1e15 + from), FileIDs: []topology.FileID{f.ID}}}}
	}
	if res := c.as("", "POST", path, batch(5, a)); res.status != 409 {
		t.Errorf("a batch at the wrong position returned %d", res.status)
	}
	c.commits.crashBefore.Store(true)
	c.as("", "POST", path, batch(0, a)).fails(503, problem.Unknown, "")
	c.as("", "POST", path, batch(0, a)).into(200, &chat.ImportResponse{})
	c.as("", "POST", path, batch(1, a)).fails(409, problem.Conflict, "")
	c.commits.crashAfter.Store(true)
	c.as("", "POST", path, batch(1, b)).fails(503, problem.Unknown, "")
	c.as("", "POST", path, batch(2, b)).fails(409, problem.Conflict, "")
	if res := c.as("", "POST", path+"/finish", nil); res.status != 200 {
		t.Fatalf("%s: %d %s", res.what, res.status, res.body)
	}
	c.sweepAfter(2 * day)
	page := c.listFiles(ch.ID, "")
	if len(page.Files) != 2 || page.Files[1].File != a || page.Files[1].UserID != "Ubob" || page.Files[1].TS != 1e15 {
		t.Errorf("the channel lists %+v", page)
	}

	ref := topology.ChannelRef{Place: place, Channel: ch.ID}
	for _, dryRun := range []bool{true, false} {
		if n, size, err := c.files.Expire(t.Context(), ref, 1e15+1, dryRun); n != 1 || size != 1 || err != nil {
			t.Errorf("Expire(dry run: %t) = %d, %d, %v; want one file", dryRun, n, size, err)
		}
	}
	c.download("Uann", a.ID).fails(404, problem.NotFound, "")
	c.download("Uann", b.ID).returns(200, "b")
}

func TestUpload_Chunks(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	var state cellapi.Upload
	id, created := c.createUpload("Uann", "digits", -1)
	if created.into(200, &state); state.Name != "digits" {
		t.Errorf("the new upload has the state %+v", state)
	}
	var work sync.WaitGroup
	work.Go(func() { c.sendChunk("Uann", id, 4, "456", "").into(200, &cellapi.Upload{}) }) // may overtake the first
	c.sendChunk("Uann", id, 0, "0123", "").into(200, &state)
	work.Wait()
	c.sendChunk("Uann", id, 0, "0123", "").into(200, &state)
	c.sendChunk("Uann", id, 0, "xxxx", "").fails(409, problem.Conflict, "")
	c.sendChunk("Uann", id, 5, "56789", "").fails(409, problem.Conflict, "")
	c.download("Uann", id).fails(409, problem.Conflict, "")
	if a := c.as("Uann", "PUT", cellapi.PathChunk(id)+"?offset=7&size=3", "7"); a.status < 400 {
		t.Errorf("a truncated chunk returned %d", a.status)
	}
	c.sendChunk("Uann", id, 7, "789", "").into(200, &state)
	for range 2 {
		if c.sendChunk("Uann", id, 10, "", "&last").into(200, &state); state.File == nil || state.File.Size != 10 {
			t.Fatalf("state after the last chunk = %+v", state)
		}
	}
	c.sendChunk("Uann", id, 10, "x", "").fails(413, problem.TooLarge, "")
	if c.blobCount() != 3 || c.usedBytes() != 10 {
		t.Errorf("%d blobs and %d bytes, want 3 and 10", c.blobCount(), c.usedBytes())
	}

	etag := c.download("Uann", id).returns(200, "0123456789").header.Get("ETag")
	for spec, want := range map[string]string{"0-0": "0", "3-7": "34567", "4-": "456789", "-2": "89", "8-99": "89"} {
		c.download("Uann", id, "Range", "bytes="+spec, "If-Range", etag).returns(206, want)
	}
	c.download("Uann", id, "Range", "bytes=0-1,4-5").returns(200, "0123456789")
	c.download("Uann", id, "If-None-Match", etag).returns(304, "")
	if a := c.download("Uann", id, "Range", "bytes=10-"); a.status != 416 {
		t.Errorf("a range beyond the end returned %d", a.status)
	}
	c.download("Uann", c.upload("Uann", "empty", "").ID).returns(200, "")
}

func TestUpload_BelongsToItsUploader(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	id, _ := c.createUpload("Uann", "a", 1)
	for _, other := range []string{"Ubob", "Uroot", ""} {
		c.as(other, "GET", cellapi.PathUpload(id), nil).fails(404, problem.NotFound, "")
		c.as(other, "PUT", cellapi.PathUpload(id), cellapi.NewUpload{Name: "b", Size: 1}).fails(404, problem.NotFound, "")
		c.sendChunk(other, id, 0, "x", "").fails(404, problem.NotFound, "")
		c.as(other, "DELETE", "/api/v1/files/"+string(id), nil).fails(404, problem.NotFound, "")
	}
	c.ask(c.control, "GET", cellapi.PathUpload(id), nil).fails(403, problem.Denied, "")
	c.as("Uroot", "POST", "/api/v1/admin/users/Uann/standing", `{"standing":"deactivate"}`).into(200, &chat.User{})
	c.sendChunk("Uann", id, 0, "x", "").fails(401, problem.Unauthentic, "")
}

func TestUpload_Limits(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	refused := func(a answered, status int, kind problem.Kind, detail string) {
		t.Helper()
		if d := a.fails(status, kind, ""); !strings.Contains(d.Detail, detail) {
			t.Errorf("%q does not mention %q", d.Detail, detail)
		}
	}
	_, res := c.createUpload("Uann", "big", testFileBytesMax+1)
	refused(res, 413, problem.TooLarge, "1.0 MiB")
	_, res = c.createUpload("Uann", " ", 1)
	res.fails(400, problem.Invalid, "name")

	huge := []byte(testImage(t, 1, 1))
	binary.BigEndian.PutUint32(huge[16:], 50_000)
	binary.BigEndian.PutUint32(huge[20:], 50_000)
	binary.BigEndian.PutUint32(huge[29:], crc32.ChecksumIEEE(huge[12:29]))
	id, _ := c.createUpload("Uann", "huge.png", len(huge))
	refused(c.sendChunk("Uann", id, 0, string(huge), ""), 413, problem.TooLarge, "50000 × 50000")

	c.as("Uroot", "PATCH", "/api/v1/admin/storage", chat.StorageRequest{QuotaBytes: 5 * testFileBytesMax}).fails(400, problem.Invalid, "quota_bytes")
	c.as("Uroot", "PATCH", "/api/v1/admin/storage", chat.StorageRequest{QuotaBytes: 10}).into(200, &chat.Storage{})
	f := c.upload("Uann", "a", "1234")
	abandoned, _ := c.createUpload("Uann", "b", 3)
	_, res = c.createUpload("Ubob", "c", 4)
	refused(res, 413, problem.TooLarge, "7 B of 10 B")
	id, _ = c.createUpload("Ubob", "c", -1)
	refused(c.sendChunk("Ubob", id, 0, "1234", ""), 413, problem.TooLarge, "quota")

	c.blobs.err.Store(problem.New(problem.Full, "the disk is full"))
	refused(c.sendChunk("Uann", abandoned, 0, "12", ""), 507, problem.Full, "full")
	c.blobs.err.Store(problem.New(problem.Unavailable, "S3 is down"))
	refused(c.download("Uann", f.ID), 503, problem.Unavailable, "S3")
	c.blobs.err.Store(nil)
	c.sendChunk("Uann", abandoned, 0, "12", "").into(200, &cellapi.Upload{})

	c.sweepAfter(day - time.Minute)
	c.download("Uann", f.ID).returns(200, "1234")
	if c.sweepAfter(2 * time.Minute); c.blobCount() != 0 || c.usedBytes() != 0 {
		t.Errorf("%d blobs and %d bytes remain of abandoned uploads", c.blobCount(), c.usedBytes())
	}
}

func TestDownload_NeverRunsContent(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for _, tc := range []struct{ name, content, mediaType, disposition, savedAs string }{
		{"cat.png", "<!DOCTYPE html><script>alert(1)</script>", "application/octet-stream", "attachment", "cat.png"},
		{"logo.svg", `<svg xmlns="http://www.w3.org/2000/svg" onload="alert(1)"/>`, "application/octet-stream", "attachment", "logo.svg"},
		{"page.html", testImage(t, 2, 2), "image/png", "inline", "page.html"},
		{"../a\\b\"; x=\r\nSet-Cookie: 日本\u202e%41.txt", "héllo", "text/plain; charset=utf-8", "inline", ".._a_b\"; x=__Set-Cookie: 日本_%41.txt"},
		{strings.Repeat("é", 200) + ".pdf", "%PDF-1.7", "application/pdf", "attachment", strings.Repeat("é", 125) + ".pdf"},
	} {
		h := c.download("Uann", c.upload("Uann", tc.name, tc.content).ID).returns(200, tc.content).header
		disposition, params, err := mime.ParseMediaType(h.Get("Content-Disposition"))
		if err != nil || disposition != tc.disposition || len(params) != 1 || params["filename"] != tc.savedAs || h.Get("Content-Type") != tc.mediaType {
			t.Errorf("%q: %v, %v", tc.name, h, err)
		}
		if h.Get("X-Content-Type-Options") != "nosniff" || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") || !strings.HasPrefix(h.Get("Cache-Control"), "private") {
			t.Errorf("%q: %v", tc.name, h)
		}
	}
}

func TestDownload_OpensOnlyAPDFInlineOnRequest(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for content, want := range map[string]string{"%PDF-1.7": "inline", "<html><script>": "attachment"} {
		h := c.as("Uann", "GET", "/api/v1/files/"+string(c.upload("Uann", "a.pdf", content).ID)+"/content?inline=1", nil).header
		if !strings.HasPrefix(h.Get("Content-Disposition"), want) || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") {
			t.Errorf("%q: %v", content, h)
		}
	}
}

func TestAvatar(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	const path = "/api/v1/users/me/avatar"
	text, first, second := c.upload("Uann", "a.png", "text"), c.upload("Uann", "b.png", testImage(t, 1600, 800)), c.upload("Uann", "c.png", testImage(t, 8, 8))
	if first.Width != 1600 || first.Height != 800 || !first.Thumbnail {
		t.Errorf("image = %+v", first)
	}
	c.as("Uann", "PUT", path, chat.AvatarRequest{FileID: text.ID}).fails(400, problem.Invalid, "file_id")
	c.as("Ubob", "PUT", path, chat.AvatarRequest{FileID: first.ID}).fails(400, problem.Invalid, "file_id")
	for range 2 {
		var u chat.User
		if c.as("Uann", "PUT", path, chat.AvatarRequest{FileID: first.ID}).into(200, &u); u.AvatarFileID != first.ID || u.ProfileVersion != 1 {
			t.Errorf("user = %+v", u)
		}
	}
	c.as("Uann", "PUT", path, chat.AvatarRequest{FileID: second.ID}).into(200, &chat.User{})
	c.download("Ubob", first.ID).fails(404, problem.NotFound, "")
	c.sweepAfter(2 * day)
	thumbnail := c.as("Ubob", "GET", "/api/v1/files/"+string(second.ID)+"/thumbnail", nil)
	c.download("Ubob", second.ID).returns(200, string(thumbnail.body)) // the original can contain a location
	c.download("Uann", second.ID).returns(200, testImage(t, 8, 8))
	c.as("Uann", "DELETE", path, nil).into(200, &chat.User{})
	if c.sweepAfter(0); c.blobCount() != 0 {
		t.Errorf("%d blobs remain", c.blobCount())
	}
}

func TestFiles_PurgeAndOrphans(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	doomed, ch := c.channel("doomed", false), c.channel("general", false)
	gone, kept := c.upload("Uann", "a", "a"), c.upload("Uann", "b", "b")
	c.postFiles("Uann", doomed.ID, "a", gone.ID).into(201, &chat.Posted{})
	c.postFiles("Uann", ch.ID, "b", kept.ID).into(201, &chat.Posted{})
	c.as("Uroot", "DELETE", "/api/v1/admin/channels/"+string(doomed.ID), nil).returns(204, "")
	c.download("Uann", gone.ID).fails(404, problem.NotFound, "")

	ref := topology.ChannelRef{Place: place, Channel: doomed.ID}
	for _, step := range []directory.Step{directory.StepClosing, directory.StepReopen} {
		_, err := c.cached.Move(t.Context(), directory.Order{Workspace: "W1", Move: 7, Step: step, Epoch: 3, Owner: "eu-1"})
		c.check(err)
		if done, err := c.files.PurgeChannel(t.Context(), ref); err != nil || done != (step == directory.StepReopen) {
			t.Errorf("after %s, PurgeChannel = %t, %v", step, done, err)
		}
	}
	c.sweepAfter(0)
	for _, key := range []string{"W1/1/" + string(kept.ID) + "/0.ORPHAN", "W1/12/" + string(kept.ID) + "/0.OTHERCELL"} {
		c.check(c.blobs.Put(t.Context(), key, strings.NewReader("x"), 1))
	}
	for _, want := range []int{3, 2} { // a new blob may be about to get its row
		if c.check(c.files.DeleteOrphans(t.Context())); c.blobCount() != want {
			t.Errorf("%d blobs remain, want %d", c.blobCount(), want)
		}
		c.fileClock.Add(int64(day))
	}
	c.download("Uann", kept.ID).returns(200, "b")
	if c.check(c.files.PurgeWorkspace(t.Context(), place)); c.blobCount() != 1 {
		t.Errorf("%d blobs remain, want only that of the other cell", c.blobCount())
	}
}

func TestUpload_WithoutContentExpiresSoon(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for range 64 {
		_, res := c.createUpload("Uann", "a", 10)
		res.into(200, &cellapi.Upload{})
	}
	_, res := c.createUpload("Uann", "a", 10)
	res.fails(429, problem.Exhausted, "")
	c.upload("Ubob", "b", "b")
	if c.sweepAfter(11 * time.Minute); c.usedBytes() != 1 {
		t.Errorf("%d bytes are used, want 1", c.usedBytes())
	}
}
