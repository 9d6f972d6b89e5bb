package chatui

import (
	"math"
	"slices"
	"sort"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// maxPaneItems limits the size of a pane. Items farthest from the viewport are evicted first.
const maxPaneItems = 2000

// item is a message or notice with its cached rendering.
type item struct {
	order    topology.Seq // a notice uses the order of the preceding item
	msg      chat.Message // has no ID for a notice
	notice   notice
	isError  bool // the notice is an error
	preview  bool // one-line preview of a reply, shown in the channel
	expanded bool // never truncated
	cached   bool // from the view cache; shown until the first page loads

	rows  []string // cached rendering
	width int      // width used for rows
	cells cells    // measuring method used for rows
	names int      // Names.Edition used for rows
}

// pane is a scrollable list of items. The scroll offset counts from the bottom and is adjusted on
// append, so adding items at either end does not move the viewport.
type pane struct {
	draw     *renderer
	items    []*item
	byID     map[topology.MessageID]*item
	width    int
	height   int
	offset   int // rows below the viewport
	selected *item

	start    startPosition // initial position
	loaded   bool          // the first page has loaded
	hasOlder bool          // older messages can be loaded
	hasNewer bool          // newer messages can be loaded
	missed   bool          // a live message was skipped while hasNewer was set
	loading  bool
	stalled  bool // loading failed; scrolling retries

	unread   topology.MessageID // message below the "new" divider
	scrollTo topology.MessageID // message to scroll into view, with some preceding context
}

// startPosition is where a channel opens: at its first unread message or at a search result.
type startPosition struct {
	read   topology.MessageID // read position, if any
	unread uint64
	at     topology.MessageID
}

// cursor returns the message after which the first page starts, or "" to load the latest page.
func (s startPosition) cursor() topology.MessageID {
	switch {
	case s.at != "":
		return s.at
	case s.unread >= exactUnreadLimit:
		return s.read
	default:
		return ""
	}
}

func newPane(draw *renderer) *pane {
	return &pane{draw: draw, byID: map[topology.MessageID]*item{}}
}

// addPage adds a page of older or newer messages. The first page replaces any cached messages.
func (p *pane) addPage(page chat.MessagePage, newer bool) {
	var since []*item
	if !p.loaded {
		since = p.dropCached()
	}
	last, up := len(p.items), p.offset
	if newer {
		p.hasNewer, p.offset = false, 0
	} else {
		p.hasOlder = page.HasMore
	}
	for _, msg := range page.Messages {
		p.put(&item{order: msg.Seq, msg: msg})
	}
	if newer { // keep the viewport in place
		for i := last; i < len(p.items); i++ {
			up += len(p.rows(i))
		}
		p.hasNewer, p.missed, p.offset = page.HasMore || p.missed, false, up
	}
	if !p.loaded {
		p.loaded = true
		p.initPosition()
	}
	for _, it := range since {
		it.order = min(it.order, p.last())
		p.put(it)
	}
	if newer {
		p.dropFirst()
	} else {
		p.dropLast()
	}
}

// dropCached removes the cached messages. It also removes and returns the notices and reply
// previews, which the caller re-adds after the first page. Each gets the highest order that keeps it
// above the messages that arrived after it.
func (p *pane) dropCached() (since []*item) {
	var live []*item
	highest := topology.Seq(math.MaxUint64)
	for _, it := range slices.Backward(p.items) {
		if !it.cached && it.msg.MessageID != "" && !it.preview {
			live, highest = append(live, it), it.order-1
			continue
		}
		p.unindex(it)
		if !it.cached {
			it.order = highest
			since = append(since, it)
		}
	}
	slices.Reverse(live)
	slices.Reverse(since)
	p.items = live
	return since
}

// initPosition sets the initial scroll target and the "new" divider.
func (p *pane) initPosition() {
	p.offset, p.scrollTo = 0, p.start.at
	if p.scrollTo != "" || p.start.unread == 0 {
		return
	}
	left := p.start.unread
	for _, it := range slices.Backward(p.items) {
		id := it.msg.MessageID
		if id == "" || it.preview || it.msg.UserID == p.draw.me {
			continue
		}
		if id <= p.start.read {
			break
		}
		p.unread = id
		if left--; left == 0 && p.start.read == "" {
			break
		}
	}
	p.scrollTo = p.unread
}

// scrollToTarget brings p.scrollTo into view below some preceding messages. The target stays set
// until those have loaded.
func (p *pane) scrollToTarget() {
	it := p.byID[p.scrollTo]
	if p.scrollTo == "" || it == nil || !p.loaded {
		return
	}
	if p.scrollTo == p.start.at {
		p.selected = it
	}
	at := slices.Index(p.items, it)
	above, below := p.height/3, 0
	for i := at; i < len(p.items); i++ {
		below += len(p.rows(i))
	}
	p.offset = max(0, below+above-p.height)
	for i := at - 1; i >= 0 && above > 0; i-- {
		above -= len(p.rows(i))
	}
	if above <= 0 || !p.hasOlder || p.stalled {
		p.scrollTo = ""
	}
}

// maxCachedMessages limits the messages cached per closed channel or thread.
const maxCachedMessages = 100

// messages returns the latest messages, for the view cache.
func (p *pane) messages() (all []chat.Message) {
	for _, it := range slices.Backward(p.items) {
		if it.msg.MessageID != "" && !it.preview && len(all) < maxCachedMessages {
			all = append(all, it.msg)
		}
	}
	return all
}

// showCached displays cached messages until the first page loads.
func (p *pane) showCached(messages []chat.Message) {
	for _, msg := range messages {
		p.put(&item{order: msg.Seq, msg: msg, cached: true})
	}
}

// put inserts an item in order. For a duplicate message, it only updates the reply count.
func (p *pane) put(it *item) {
	id := it.msg.MessageID
	if was := p.byID[id]; id != "" && was != nil {
		p.updateReplyCount(id, it.msg.ReplyCount)
		return
	}
	at := sort.Search(len(p.items), func(i int) bool { return p.items[i].order > it.order })
	last := at == len(p.items)
	if last && p.hasNewer && id != "" {
		p.missed = true
		return
	}
	p.items = slices.Insert(p.items, at, it)
	if id != "" {
		p.byID[id] = it
	}
	if last && p.offset > 0 {
		p.offset += len(p.rows(at))
	}
}

// addText appends a plain-text notice.
func (p *pane) addText(text string, isError bool) { p.addNotice(notice{text: text}, isError) }

func (p *pane) addNotice(n notice, isError bool) {
	p.put(&item{order: p.last(), notice: n, isError: isError})
	p.dropFirst()
}

func (p *pane) last() topology.Seq {
	if len(p.items) == 0 {
		return 0
	}
	return p.items[len(p.items)-1].order
}

// updateReplyCount raises a message's reply count to at least n.
func (p *pane) updateReplyCount(id topology.MessageID, n uint64) {
	if it := p.byID[id]; it != nil && it.msg.ReplyCount < n {
		it.msg.ReplyCount, it.rows = n, nil
	}
}

// dropFirst evicts the oldest items beyond maxPaneItems.
func (p *pane) dropFirst() {
	for len(p.items) > maxPaneItems {
		p.unindex(p.items[0])
		p.items = p.items[1:]
		p.hasOlder = true
	}
}

// dropLast evicts the newest items beyond maxPaneItems.
func (p *pane) dropLast() {
	for len(p.items) > maxPaneItems {
		end := len(p.items) - 1
		p.offset = max(0, p.offset-len(p.rows(end)))
		p.unindex(p.items[end])
		p.items = p.items[:end]
		p.hasNewer = true
	}
}

func (p *pane) unindex(it *item) {
	delete(p.byID, it.msg.MessageID)
	if p.selected == it {
		p.selected = nil
	}
}

// newest returns the newest message, ignoring reply previews.
func (p *pane) newest() (chat.Message, bool) {
	for _, it := range slices.Backward(p.items) {
		if it.msg.MessageID != "" && !it.preview {
			return it.msg, true
		}
	}
	return chat.Message{}, false
}

// lastVisible returns the newest message whose last row is in view.
func (p *pane) lastVisible() (chat.Message, bool) {
	below := 0
	for i, it := range slices.Backward(p.items) {
		if below >= p.offset && it.msg.MessageID != "" && !it.preview {
			return it.msg, true
		}
		below += len(p.rows(i))
	}
	return chat.Message{}, false
}

// oldest returns the ID of the oldest loaded message.
func (p *pane) oldest() topology.MessageID {
	for _, it := range p.items {
		if it.msg.MessageID != "" && !it.preview {
			return it.msg.MessageID
		}
	}
	return ""
}

// rows returns the rows of item i, preceded by any date or "new" divider.
func (p *pane) rows(i int) []string {
	rows := p.gutter(p.items[i])
	if p.items[i].msg.MessageID == "" {
		return rows
	}
	if p.items[i].msg.MessageID == p.unread {
		rows = slices.Concat([]string{p.draw.unreadDivider(p.width)}, rows)
	}
	today := formatDay(p.items[i].msg.TS)
	for _, before := range slices.Backward(p.items[:i]) {
		if before.msg.MessageID == "" {
			continue
		}
		if formatDay(before.msg.TS) == today {
			return rows
		}
		break
	}
	return slices.Concat([]string{p.draw.dayDivider(today, p.width)}, rows)
}

// render returns the rows of an item, from its cache if that is still valid.
func (p *pane) render(it *item) []string {
	if names := p.draw.names.Edition(); it.rows == nil || it.width != p.width || it.cells != p.draw.cells || it.names != names {
		it.rows, it.width, it.cells, it.names = p.draw.item(it, p.width), p.width, p.draw.cells, names
	}
	return it.rows
}

// view returns the visible rows and whether they include the top of the pane.
func (p *pane) view() (rows []string, top bool) {
	for {
		below := 0
		i := len(p.items)
		rows = rows[:0]
		for i > 0 && below < p.offset+p.height {
			i--
			for _, r := range slices.Backward(p.rows(i)) {
				if below++; below > p.offset && below <= p.offset+p.height {
					rows = append(rows, r)
				}
			}
		}
		if i > 0 || below >= p.offset+p.height || p.offset == 0 {
			slices.Reverse(rows)
			return rows, i == 0 && below <= p.offset+p.height
		}
		p.offset = max(0, below-p.height) // scrolled past the top
	}
}

func (p *pane) top() bool {
	_, top := p.view()
	return top
}

// gutter renders an item, with a selection marker if it is selected.
func (p *pane) gutter(it *item) []string {
	if it != p.selected {
		return p.render(it)
	}
	rows := slices.Clone(p.render(it))
	for n, r := range rows {
		rows[n] = "▌" + r[1:] // every row starts with a space reserved for the marker
	}
	return rows
}

func (p *pane) scroll(rows int) {
	p.offset = max(0, p.offset+rows)
	p.stalled, p.scrollTo = false, ""
}

// moveSelection selects the previous (-1) or next (1) message and scrolls it into view.
func (p *pane) moveSelection(step int) {
	p.stalled, p.scrollTo = false, ""
	at := slices.Index(p.items, p.selected)
	if p.selected == nil {
		if step > 0 {
			return
		}
		at = len(p.items)
	}
	for at += step; at >= 0 && at < len(p.items); at += step {
		if it := p.items[at]; it.msg.MessageID == "" && it.notice.result == nil {
			continue
		}
		p.selected = p.items[at]
		below := 0
		for i := at + 1; i < len(p.items); i++ {
			below += len(p.rows(i))
		}
		p.offset = min(max(p.offset, below+len(p.rows(at))-p.height), below)
		return
	}
	if step > 0 {
		p.selected, p.offset = nil, 0
	}
}
