package api

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	"parley/internal/collect"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/slack/mrkdwn"
)

// A file belongs to one message. Members can read it through that message.

// fileURL matches a file's url_private, and captures its ID.
var fileURL = regexp.MustCompile(regexp.QuoteMeta(downloadPath) + `(F[0-9A-Z]{26})/`)

// fileLookupsMax limits the files that are looked up for one message.
const fileLookupsMax = 2 * chat.FilesPerMessageMax

// imageFiles returns the IDs of the uploaded files that image blocks refer to with slack_file.
func imageFiles(rich *chat.Rich) (ids []string) {
	for _, image := range mrkdwn.Images(rich) {
		id := cmp.Or(image.File.ID, image.File.URL)
		if match := fileURL.FindStringSubmatch(id); match != nil {
			id = match[1]
		}
		if id != "" && !slices.Contains(ids, id) && len(ids) < fileLookupsMax {
			ids = append(ids, id)
		}
	}
	return ids
}

// withReferencedFiles adds to files the bot's unposted files that a message shows or links to, as Slack
// shares them. It warns of the images that members cannot see.
func (r *request) withReferencedFiles(ctx context.Context, ch chat.Channel, c content, files []topology.FileID) ([]topology.FileID, error) {
	ids := imageFiles(c.rich)
	images := len(ids)
	for _, match := range fileURL.FindAllStringSubmatch(c.text, fileLookupsMax) {
		ids = append(ids, match[1])
	}
	for i, id := range ids {
		if slices.Contains(files, topology.FileID(id)) {
			continue
		}
		switch f, err := r.file(ctx, id); {
		case err != nil && !hasName(err, "file_not_found"):
			return nil, err
		case f.ChannelID == "" && f.UserID == r.User && len(files) < chat.FilesPerMessageMax:
			files = append(files, f.ID)
		case f.ChannelID != ch.ID && i < images:
			r.warn("file_not_shared", "slack_file %.80q was not shared: it must be a file of this channel, or one of up to %d that the bot has uploaded and not posted",
				id, chat.FilesPerMessageMax)
		}
	}
	return files, nil
}

// warnOfUnsharedImages warns of the images in a streamed message that are not files of its channel.
func (r *request) warnOfUnsharedImages(ctx context.Context, ch chat.Channel, rich *chat.Rich) {
	for _, id := range imageFiles(rich) {
		if f, err := r.file(ctx, id); hasName(err, "file_not_found") || err == nil && f.ChannelID != ch.ID {
			r.warn("file_not_shared", "slack_file %.80q was not shared, because a stream cannot add a file; "+
				"post it in this channel first", id)
		}
	}
}

// updatedFiles returns the files that m has after a chat.update to the content c: those that file_ids lists, or else
// its current ones, and those that c refers to.
func (r *request) updatedFiles(ctx context.Context, ch chat.Channel, m chat.Message, c content) ([]chat.File, error) {
	files, err := r.listedFiles(ctx, m)
	if err != nil {
		return nil, err
	}
	ids, err := r.withReferencedFiles(ctx, ch, c, idsOfFiles(files))
	if err != nil {
		return nil, err
	}
	for _, id := range ids[len(files):] {
		info, err := r.file(ctx, string(id))
		if err != nil {
			return nil, err
		}
		files = append(files, info.File)
	}
	return files, nil
}

// listedFiles returns the files that the argument file_ids selects for m, with those that m has first.
func (r *request) listedFiles(ctx context.Context, m chat.Message) ([]chat.File, error) {
	if r.args["file_ids"] == "" {
		return slices.Clone(m.Files), nil
	}
	wanted := r.args.list("file_ids")
	if len(wanted) > chat.FilesPerMessageMax {
		return nil, fail("max_file_sharing_exceeded", "a message can have at most %d files", chat.FilesPerMessageMax)
	}
	files := slices.DeleteFunc(slices.Clone(m.Files), func(f chat.File) bool { return !slices.Contains(wanted, string(f.ID)) })
	for i, id := range wanted {
		if slices.Contains(wanted[:i], id) || slices.Contains(idsOfFiles(m.Files), topology.FileID(id)) {
			continue
		}
		info, err := r.ownFile(ctx, id)
		if err == nil && info.ChannelID != "" { // it belongs to another message
			info.ID, err = r.copyFile(ctx, info.ID)
		}
		if err != nil {
			return nil, err
		}
		files = append(files, info.File)
	}
	return files, nil
}

// ownFile is like file, for a file that the bot has uploaded.
func (b *bot) ownFile(ctx context.Context, id string) (chat.FileInfo, error) {
	info, err := b.file(ctx, id)
	if err == nil && info.UserID != b.User {
		return chat.FileInfo{}, fail("file_not_found", "the bot did not upload file %s", id)
	}
	return info, err
}

func idsOfFiles(files []chat.File) []topology.FileID {
	return collect.Map(files, func(f chat.File) topology.FileID { return f.ID })
}

// idsNotIn returns the IDs of the files that others lacks, or nil if there are none.
func idsNotIn(files, others []chat.File) *[]topology.FileID {
	ids := slices.DeleteFunc(idsOfFiles(files), func(id topology.FileID) bool { return slices.Contains(idsOfFiles(others), id) })
	if len(ids) == 0 {
		return nil
	}
	return &ids
}
