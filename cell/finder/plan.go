package finder

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"parley/cell/change"
	"parley/cell/directory"
	"parley/cell/search"
	"parley/cell/search/query"
	"parley/cell/search/text"
	"parley/internal/problem"
	"parley/internal/topology"
)

// plan is a search with resolved names and its pagination state.
type plan struct {
	caller Caller
	query  search.Query
	until  topology.MessageID // return only older messages; empty means no bound
	limit  int
	sum    uint32 // hash of the request, which ties a cursor to one search
	asOf   int64  // with Relevant, newer messages are excluded from all pages
	skip   int    // with Relevant, the number of hits consumed by earlier pages
}

func (f *Finder) buildPlan(ctx context.Context, a Caller, r Request) (*plan, error) {
	parsed, err := query.Parse(r.Text)
	if err != nil {
		return nil, err
	}
	p := &plan{caller: a, limit: r.Limit, sum: requestHash(a, r)}
	p.query = search.Query{Place: a.Place, All: parsed.All, None: parsed.None, Order: r.Order, Everything: a.Admin}
	if !parsed.After.IsZero() {
		p.query.From = parsed.After.UnixMicro()
	}
	if !parsed.Before.IsZero() {
		p.limitTo(parsed.Before.UnixMicro())
	}
	if err := p.applyBefore(r.Before); err != nil {
		return nil, err
	}
	if p.query.Authors, err = f.resolveAuthors(ctx, a, parsed.From); err != nil {
		return nil, err
	}
	if p.query.Channels, err = f.resolveChannels(ctx, a, r.Channel, parsed.In); err != nil {
		return nil, err
	}
	if err := f.expandMentions(ctx, a, p.query.All); err != nil {
		return nil, err
	}
	if a.User != "" && !a.Admin {
		mine, err := f.Directory.ChannelsOf(ctx, a.Place, a.User)
		if err != nil {
			return nil, err
		}
		for _, m := range mine {
			p.query.Mine = append(p.query.Mine, m.Channel)
		}
	}
	return p, p.resume(r.Cursor, f.Now().UnixMicro())
}

// limitTo tightens the upper time bound to us, in Unix microseconds.
func (p *plan) limitTo(us int64) {
	if p.query.To == 0 || us < p.query.To {
		p.query.To = us
	}
}

// applyBefore applies Request.Before. A message ID encodes its timestamp with millisecond
// precision.
func (p *plan) applyBefore(s string) error {
	if s == "" {
		return nil
	}
	if id, err := change.ParseID(topology.MessageID(s)); err == nil {
		p.until = topology.MessageID(s)
		p.limitTo((id.MS + 1) * 1000)
		return nil
	}
	first, _, ok := query.Moment(s)
	if !ok {
		return problem.Field("before", "must be a message_id, or a time: %s", query.MomentForms)
	}
	p.limitTo(first.UnixMicro())
	return nil
}

// allows reports whether a message passes the query's time, author and channel filters.
func (p *plan) allows(ch topology.ChannelID, c *change.Change) bool {
	q := &p.query
	switch {
	case c.TS < q.From, q.To != 0 && c.TS >= q.To, p.until != "" && c.ID >= p.until:
		return false
	case len(q.Authors) > 0 && !slices.Contains(q.Authors, c.Author):
		return false
	default:
		return len(q.Channels) == 0 || slices.Contains(q.Channels, ch)
	}
}

// resolveAuthors resolves the from: filters to user IDs.
func (f *Finder) resolveAuthors(ctx context.Context, a Caller, names []string) ([]topology.UserID, error) {
	if len(names) == 0 {
		return nil, nil
	}
	found, err := f.Directory.UsersByName(ctx, a.Place, withLowerCase(names))
	if err != nil {
		return nil, err
	}
	var out []topology.UserID
	for _, n := range names {
		u, ok := found[n]
		if !ok {
			u, ok = found[strings.ToLower(n)]
		}
		if n == "me" && a.User != "" {
			u, ok = a.User, true
		}
		if !ok {
			return nil, problem.Field("q", "from:%s: no user in this workspace has that name or ID", n)
		}
		out = append(out, u)
	}
	return out, nil
}

func withLowerCase(names []string) (out []string) {
	for _, n := range names {
		out = append(out, n, strings.ToLower(n))
	}
	return out
}

// resolveChannels resolves the request's channel and the in: filters. It treats a channel that the
// caller may not see as nonexistent.
func (f *Finder) resolveChannels(ctx context.Context, a Caller, only topology.ChannelID, names []string) ([]topology.ChannelID, error) {
	var out []topology.ChannelID
	for _, n := range names {
		id := topology.ChannelID(n)
		row, err := f.Directory.ChannelByName(ctx, a.Place, strings.ToLower(n))
		if err == nil {
			id = row.ID
		} else if !problem.Is(err, problem.NotFound) {
			return nil, err
		}
		if err := f.checkReadable(ctx, a, id); problem.Is(err, problem.NotFound) {
			return nil, problem.Field("q", "in:%s: no channel that you can access has that name or ID", n)
		} else if err != nil {
			return nil, err
		}
		out = append(out, id)
	}
	if only == "" {
		return out, nil
	}
	if err := f.checkReadable(ctx, a, only); err != nil {
		return nil, err
	}
	if len(out) > 0 && !slices.Contains(out, only) {
		return nil, problem.Field("q", "the in: filters do not include the channel given in channel_id")
	}
	return []topology.ChannelID{only}, nil
}

func (f *Finder) checkReadable(ctx context.Context, a Caller, ch topology.ChannelID) error {
	row, err := directory.Readable(ctx, f.Directory, a.Place, a.User, a.Admin, ch)
	if err == nil && row.Importing {
		return problem.New(problem.NotFound, "no such channel")
	}
	return err
}

// expandMentions extends a term such as @ann to also match mentions by that user's ID, such as
// <@U1…>.
func (f *Finder) expandMentions(ctx context.Context, a Caller, phrases []search.Phrase) error {
	var names []string
	for _, p := range phrases {
		for _, t := range p.Any {
			if n, ok := strings.CutPrefix(t, "@"); ok && n != "" {
				names = append(names, n)
			}
		}
	}
	if len(names) == 0 {
		return nil
	}
	found, err := f.Directory.UsersByName(ctx, a.Place, names)
	if err != nil {
		return err
	}
	for i := range phrases {
		var more []string
		for _, t := range phrases[i].Any {
			if u, ok := found[strings.TrimPrefix(t, "@")]; ok && t[0] == '@' {
				more = append(more, "@"+text.Fold(string(u)))
			}
		}
		phrases[i].Any = slices.Concat(phrases[i].Any, more)
	}
	return nil
}

// cursor records where a page ended. With Relevant it holds an offset, because every new message
// changes the scores but rarely their order.
type cursor struct {
	Sum  uint32             `json:"s"`
	TS   int64              `json:"t,omitempty"`
	ID   topology.MessageID `json:"i,omitempty"`
	Skip int                `json:"n,omitempty"`
	AsOf int64              `json:"a,omitempty"`
}

// advance moves the pagination position past a hit.
func (p *plan) advance(at search.Point, rank int) {
	p.query.After, p.skip = &at, rank+1
	if p.query.Order == search.Relevant {
		p.query.After = nil
	}
}

// cursor encodes the current pagination position.
func (p *plan) cursor() string {
	c := cursor{Sum: p.sum, AsOf: p.asOf}
	if at := p.query.After; at != nil {
		c.TS, c.ID = at.TS, at.ID
	} else {
		c.Skip = p.skip
	}
	b, err := json.Marshal(c)
	if err != nil {
		return "" // unreachable: numbers and strings always marshal
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// resume restores the position from a cursor. With Relevant, it excludes messages posted since the
// first page, because they would shift the offsets.
func (p *plan) resume(s string, now int64) error {
	if p.query.Order == search.Relevant {
		p.asOf = now + 1
	}
	if s != "" {
		b, err := base64.RawURLEncoding.DecodeString(s)
		var c cursor
		if err != nil || json.Unmarshal(b, &c) != nil || c.Sum != p.sum || c.AsOf > p.asOf || c.Skip < 0 {
			return problem.Field("cursor", "must be a next_cursor returned by the same search")
		}
		if p.asOf = c.AsOf; c.ID != "" {
			p.query.After = &search.Point{TS: c.TS, ID: c.ID}
		}
		p.skip = min(c.Skip, relevantMax)
	}
	if p.asOf != 0 {
		p.limitTo(p.asOf)
	}
	return nil
}

func requestHash(a Caller, r Request) uint32 {
	h := fnv.New32a()
	for _, s := range []string{string(a.User), r.Text, string(r.Channel), r.Before, strconv.Itoa(int(r.Order))} {
		_, _ = h.Write([]byte(s)) // a hash's Write never fails
		_, _ = h.Write([]byte{0})
	}
	return h.Sum32()
}
