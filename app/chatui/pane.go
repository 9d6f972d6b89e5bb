package chatui

import (
	"slices"
	"sort"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// maxPaneItems bounds the items of a pane: those farthest from what is read go first.
const maxPaneItems = 2000

// item is a message, or a notice, with the rows it was last drawn as.
type item struct {
	order    topology.Seq // a notice has that of what was last before it
	msg      chat.Message // without an id: a notice
	notice   notice
	isError  bool // the notice is of something that went wrong
	preview  bool // one row only: a reply, told of in its channel
	expanded bool // all rows, however many
	cached   bool // from when the channel was open before: shown until there is news

	rows  []string // as they were drawn
	width int      // for this width
	cells cells    // measured so
	names int      // with these names
}

// pane is a list of items of which some rows are seen, counted from the end, so
// that neither what comes in front nor what comes behind moves what is read.
type pane struct {
	draw     *renderer
	items    []*item
	byID     map[topology.MessageID]*item
	width    int
	height   int
	offset   int // rows below the last one seen
	selected *item

	start    startPosition // where it opens
	loaded   bool          // there has been an answer
	hasOlder bool          // there are more in front
	hasNewer bool          // there are more behind
	missed   bool          // something came meanwhile that belongs there
	loading  bool
	stalled  bool // loading failed; scrolling tries again

	unread   topology.MessageID // a line says "new" before this one
	scrollTo topology.MessageID // this one is to be seen, with what came before it
}

// startPosition is where a channel opens: at its first unread message, or at one that was found.
type startPosition struct {
	read   topology.MessageID // up to here, if anything was
	unread uint64
	at     topology.MessageID
}

// cursor is the message behind which a channel is loaded first; "" = its end is.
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

// addPage takes a page in: what comes before the first message, or, newer, behind the last.
// The first page takes the place of what is there from before.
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
	if newer { // what is read stays where it is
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
		it.order = p.last()
		p.put(it)
	}
	if newer {
		p.dropFirst()
	} else {
		p.dropLast()
	}
}

// dropCached takes out what is there from before, and what was told since: that belongs behind
// the messages which are to come.
func (p *pane) dropCached() (since []*item) {
	var live []*item
	for _, it := range p.items {
		if !it.cached && it.msg.MessageID != "" && !it.preview {
			live = append(live, it)
			continue
		}
		p.unindex(it)
		if !it.cached {
			since = append(since, it)
		}
	}
	p.items = live
	return since
}

// initPosition finds where the channel opens.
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

// scrollToTarget brings into view what is aimed at, below some of what came before it, which may
// have to be loaded first.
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

// maxCachedMessages is how many messages are kept of a channel that is not open.
const maxCachedMessages = 100

// messages are the last ones, to be shown when the channel is opened again.
func (p *pane) messages() (all []chat.Message) {
	for _, it := range slices.Backward(p.items) {
		if it.msg.MessageID != "" && !it.preview && len(all) < maxCachedMessages {
			all = append(all, it.msg)
		}
	}
	return all
}

// showCached shows messages from before until there is news.
func (p *pane) showCached(messages []chat.Message) {
	for _, msg := range messages {
		p.put(&item{order: msg.Seq, msg: msg, cached: true})
	}
}

// put takes a message in where it belongs; one that is there gives its number of
// replies.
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

// addText adds a notice at the end.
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

// updateReplyCount says that a message has at least n replies.
func (p *pane) updateReplyCount(id topology.MessageID, n uint64) {
	if it := p.byID[id]; it != nil && it.msg.ReplyCount < n {
		it.msg.ReplyCount, it.rows = n, nil
	}
}

// dropFirst keeps the bound where the pane grew at its end.
func (p *pane) dropFirst() {
	for len(p.items) > maxPaneItems {
		p.unindex(p.items[0])
		p.items = p.items[1:]
		p.hasOlder = true
	}
}

// dropLast keeps the bound where the pane grew in front.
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

// newest is the newest message, replies that are told of excepted.
func (p *pane) newest() (chat.Message, bool) {
	for _, it := range slices.Backward(p.items) {
		if it.msg.MessageID != "" && !it.preview {
			return it.msg, true
		}
	}
	return chat.Message{}, false
}

// lastVisible is the newest message of which the end is in view.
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

// oldest is the first message there is.
func (p *pane) oldest() topology.MessageID {
	for _, it := range p.items {
		if it.msg.MessageID != "" && !it.preview {
			return it.msg.MessageID
		}
	}
	return ""
}

// rows are those of the item at i, below its day if that begins with it.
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

// render is an item, wrapped once for each width.
func (p *pane) render(it *item) []string {
	if names := p.draw.names.Edition(); it.rows == nil || it.width != p.width || it.cells != p.draw.cells || it.names != names {
		it.rows, it.width, it.cells, it.names = p.draw.item(it, p.width), p.width, p.draw.cells, names
	}
	return it.rows
}

// view is the rows to be seen, and whether they begin with the pane's first.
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
		p.offset = max(0, below-p.height) // scrolled beyond the first
	}
}

func (p *pane) top() bool {
	_, top := p.view()
	return top
}

// gutter is an item's rows with the mark of the selected one before them.
func (p *pane) gutter(it *item) []string {
	if it != p.selected {
		return p.render(it)
	}
	rows := slices.Clone(p.render(it))
	for n, r := range rows {
		rows[n] = "▌" + r[1:] // each row begins with a space for it
	}
	return rows
}

func (p *pane) scroll(rows int) {
	p.offset = max(0, p.offset+rows)
	p.stalled, p.scrollTo = false, ""
}

// moveSelection moves the selection by a message up (-1) or down (1), and the view with it.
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
