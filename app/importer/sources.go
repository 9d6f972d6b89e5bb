package importer

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Made is a channel that an import made or is filling.
type Made struct {
	Channel  string             `json:"channel"`
	ID       topology.ChannelID `json:"id"`
	TopLevel topology.Seq       `json:"top_level"` // messages, without replies
	Finished bool               `json:"finished"`  // people see it
	Posted   bool               `json:"posted"`    // somebody has posted there since

	rev topology.Rev
}

// Source is where channels came from, with them.
type Source struct {
	Source   string `json:"source"`
	Channels []Made `json:"channels"`
}

// Sources are the channels that imports made, by where they came from.
func Sources(ctx context.Context, api Channels) ([]Source, error) {
	all, err := Imports(ctx, api)
	if err != nil {
		return nil, err
	}
	out := []Source{}
	for i := range all {
		a := &all[i]
		name := sourceOf(a)
		at, found := slices.BinarySearchFunc(out, name, func(s Source, name string) int { return cmp.Compare(s.Source, name) })
		if !found {
			out = slices.Insert(out, at, Source{Source: name})
		}
		out[at].Channels = append(out[at].Channels, Made{
			Channel: a.Name, ID: a.ID, TopLevel: a.Seq, Finished: !a.Importing, Posted: a.Posted, rev: a.Rev,
		})
	}
	return out, nil
}

// sourceOf is a channel's origin without the channel, or, of imports made by versions
// that noted none, the file.
func sourceOf(a *chat.AdminChannel) string {
	if i := strings.LastIndexByte(a.Origin, '/'); i > 0 {
		return a.Origin[:i]
	}
	return "file:" + a.ImportDigest[:min(len(a.ImportDigest), 12)]
}

// Find is the channels of a source, or the one channel of a name or id.
func Find(all []Source, ref string) ([]Made, error) {
	for _, s := range all {
		if s.Source == ref {
			return s.Channels, nil
		}
	}
	for _, s := range all {
		for _, ch := range s.Channels {
			if ch.Channel == ref || ch.Channel == strings.TrimPrefix(ref, "#") || string(ch.ID) == ref {
				return []Made{ch}, nil
			}
		}
	}
	return nil, problem.New(problem.NotFound, "no import made %q: `parley import list` names sources and channels", ref)
}

// Drop deletes a channel that an import made, unless somebody has posted there: false is
// that it is left.
func Drop(ctx context.Context, api Channels, ch Made) (bool, error) {
	if ch.Posted {
		return false, nil
	}
	at := ch.rev
	if !ch.Finished {
		at = 0 // nobody sees it
	}
	err := remove(ctx, api, ch.ID, ch.Channel, at)
	if problem.Is(err, problem.Conflict) { // somebody has just posted, or come in
		return false, nil
	}
	return err == nil, err
}

// remove deletes a channel. That it isn't found is good only if it is gone: a cell of an
// earlier version finds no way to delete one.
func remove(ctx context.Context, api Channels, id topology.ChannelID, name string, at topology.Rev) error {
	err := api.DeleteChannel(ctx, id, at)
	if !problem.Is(err, problem.NotFound) {
		return err
	}
	now, gone := api.AdminChannel(ctx, name)
	if problem.Is(gone, problem.NotFound) || (gone == nil && now.ID != id) {
		return nil
	}
	return problem.Wrap(err, problem.Unsupported, "channel %s can't be deleted: its cell must be of this version", name)
}
