package api

import (
	"context"
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/slack/mrkdwn"
)

const (
	uploadPath   = chat.SlackAPIPath + "upload/" // followed by an upload token
	downloadPath = chat.SlackAPIPath + "files/"  // followed by ID/NAME
	// stallTimeout ends a transfer that makes no progress. A transfer has no overall timeout.
	stallTimeout = time.Minute
)

func filesGetUploadURL(ctx context.Context, r *request) (object, error) {
	name, err := r.args.required("filename")
	if err != nil {
		return nil, err
	}
	size, err := strconv.ParseInt(r.args["length"], 10, 64)
	if err != nil || size < 0 {
		return nil, fail("invalid_arguments", "length must be the file's size in bytes")
	}
	id, err := r.client.ReserveUpload(ctx, name, size)
	if err != nil {
		return nil, rename(rename(err, problem.TooLarge, "file_upload_size_restricted"), problem.Unsupported, "file_uploads_disabled")
	}
	token := r.credential // Python's SDK sends no token with the content, so the URL is the credential
	token.Kind, token.File, token.Secret = cellapi.UploadToken, id, cellapi.UploadSecret(token.Hash(), id)
	return object{"file_id": id, "upload_url": r.baseURL + uploadPath + token.Token()}, nil
}

// sharedFile is an element of the files argument of files.completeUploadExternal.
type sharedFile struct {
	ID    topology.FileID `json:"id"`
	Title string          `json:"title"`
}

// filesCompleteUpload posts uploaded files. Clients show a file by its name, so the message's text has the
// titles that differ from the names.
func filesCompleteUpload(ctx context.Context, r *request) (object, error) {
	var shared []sharedFile
	if json.Unmarshal([]byte(r.args["files"]), &shared) != nil || len(shared) == 0 || len(shared) > chat.FilesPerMessageMax {
		return nil, fail("invalid_arguments", `files must be a JSON array of 1 to %d objects such as {"id":"F123"}`, chat.FilesPerMessageMax)
	}
	text, titles := r.args["initial_comment"], map[topology.FileID]string{}
	files, fileIDs := make([]object, len(shared)), make([]topology.FileID, len(shared))
	for i, f := range shared {
		info, err := r.ownFile(ctx, string(f.ID))
		if err != nil {
			return nil, err
		}
		files[i], fileIDs[i] = r.slackFile(info.File, info.UserID, info.TS), f.ID
		if f.Title != "" && f.Title != info.Name {
			files[i]["title"], titles[f.ID], text = f.Title, f.Title, text+"\n"+mrkdwn.Escape(f.Title)
		}
	}
	r.args["text"] = strings.TrimPrefix(text, "\n")
	if err := r.shareFiles(ctx, fileIDs, titles); err != nil || r.posted.MessageID == "" {
		return object{"files": files}, err
	}
	for _, f := range files {
		f["permalink"] = r.messageLink(r.posted)
	}
	return object{"files": files}, nil
}

// shareFiles posts files to the channels that the request names, if any.
func (r *request) shareFiles(ctx context.Context, files []topology.FileID, titles map[topology.FileID]string) error {
	channels, err := r.uploadChannels(ctx)
	if len(channels) == 0 {
		return err
	}
	var c content
	if strings.TrimSpace(r.args["text"]) != "" || r.args["blocks"] != "" {
		in := r.author()
		in.FileTitles = titles
		if c, err = r.withControlIDs(r.args.compose(in)); err != nil {
			return err
		}
	}
	if _, err := r.post(ctx, channels[0], c, files); err != nil {
		return err
	}
	r.postCopies(ctx, channels[1:], c, files)
	return nil
}

// file returns a completely uploaded file that the bot can read.
func (b *bot) file(ctx context.Context, id string) (chat.FileInfo, error) {
	if !ids.Valid(ids.File, id) {
		return chat.FileInfo{}, fail("file_not_found", "%.80q is not a file ID", id)
	}
	info, err := b.client.File(ctx, topology.FileID(id))
	return info, rename(rename(err, problem.NotFound, "file_not_found"), problem.Conflict, "file_not_found")
}
