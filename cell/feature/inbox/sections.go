package inbox

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"parley/cell/store/readstate"
	"parley/cell/store/router"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Items of Sidebar records. Each property has its own record, so that devices that change different
// ones concurrently do not overwrite each other.
const (
	itemName      = "name/"      // followed by a section ID; a custom section exists while it has a name
	itemCollapsed = "collapsed/" // followed by a section ID
	itemChannel   = "channel/"   // followed by a channel ID; the value is a section ID
	itemPrevious  = "previous/"  // followed by a channel ID; the value is the section that it was in when it was last starred
	itemOrder     = "order"      // the value lists section IDs, separated by spaces
)

// sectionIDsMax limits the IDs that a user's sections have ever had. The records of a deleted section must
// stay, because they supersede the versions that a move or a standby has copied.
const sectionIDsMax = 10 * chat.SectionsMax

var sectionID = regexp.MustCompile(`^[A-Za-z0-9_-]{1,32}$`)

func builtInSections() []string {
	return []string{chat.SectionStarred, chat.SectionChannels, chat.SectionDirects}
}

// layout holds a user's Sidebar records, and the changes to them that are not yet stored.
type layout struct {
	user    readstate.User
	records map[string]readstate.Record
	changed []readstate.Record
}

// Sidebar returns a user's sections.
func (s *Service) Sidebar(ctx context.Context, u readstate.User) (chat.Sidebar, error) {
	l, err := s.loadLayout(ctx, u)
	if err != nil {
		return chat.Sidebar{}, err
	}
	placed, err := s.visibleFlags(ctx, l.placements())
	var out chat.Sidebar
	for _, id := range l.order() {
		section := chat.Section{ID: id, Name: l.records[itemName+id].Value, Collapsed: l.records[itemCollapsed+id].Value != "", ChannelIDs: []topology.ChannelID{}}
		for _, r := range placed {
			if r.Value == id {
				section.ChannelIDs = append(section.ChannelIDs, r.Channel)
			}
		}
		slices.Sort(section.ChannelIDs)
		out.Sections = append(out.Sections, section)
	}
	return out, err
}

// isDefault reports whether a sidebar is the same as a new user's.
func isDefault(sidebar chat.Sidebar) bool {
	return slices.EqualFunc(sidebar.Sections, builtInSections(), func(s chat.Section, id string) bool {
		return s.ID == id && !s.Collapsed && len(s.ChannelIDs) == 0
	})
}

// CreateSection creates a custom section, or renames it if it exists.
func (s *Service) CreateSection(ctx context.Context, u readstate.User, id, name string) error {
	if !sectionID.MatchString(id) {
		return problem.Field("section_id", "must have 1 to 32 ASCII letters, digits, underscores or hyphens")
	}
	return s.changeLayout(ctx, u, func(l *layout) error {
		if custom := l.customSections(); len(custom) >= chat.SectionsMax && !slices.Contains(custom, id) {
			return problem.New(problem.Conflict, "you have reached the limit of %d sections; delete one first", chat.SectionsMax)
		}
		if _, used := l.records[itemName+id]; !used && l.usedIDs() >= sectionIDsMax {
			return problem.New(problem.Conflict, "you have reached the limit of %d sections including deleted ones; rename a section, or reuse the ID of a deleted one", sectionIDsMax)
		}
		return l.rename(id, name)
	})
}

// ChangeSection renames, collapses or moves a section. If one change is invalid, it makes none.
func (s *Service) ChangeSection(ctx context.Context, u readstate.User, id string, c chat.SectionChange) error {
	return s.changeLayout(ctx, u, func(l *layout) error {
		order := l.order()
		at := slices.Index(order, id)
		if at < 0 {
			return errNoSection()
		}
		if c.Collapsed != nil {
			value := ""
			if *c.Collapsed {
				value = "1"
			}
			l.set(itemCollapsed+id, "", value)
		}
		if c.Position != nil {
			order = slices.Delete(order, at, at+1)
			l.set(itemOrder, "", strings.Join(slices.Insert(order, min(max(*c.Position, 0), len(order)), id), " "))
		}
		if c.Name == nil {
			return nil
		}
		return l.rename(id, *c.Name)
	})
}

// DeleteSection deletes a custom section. Its conversations return to their built-in sections.
func (s *Service) DeleteSection(ctx context.Context, u readstate.User, id string) error {
	if slices.Contains(builtInSections(), id) {
		return problem.Field("section_id", "a built-in section cannot be deleted")
	}
	return s.changeLayout(ctx, u, func(l *layout) error {
		l.set(itemName+id, "", "")
		l.set(itemCollapsed+id, "", "")
		for _, r := range l.records {
			if r.Channel != "" && r.Value == id {
				l.set(r.Item, r.Channel, "")
			}
		}
		return nil
	})
}

// MoveToSection stars one of a user's conversations or moves it to a custom section.
func (s *Service) MoveToSection(ctx context.Context, u readstate.User, ch topology.ChannelID, id string) error {
	if id == chat.SectionChannels || id == chat.SectionDirects {
		return problem.Field("section_id", "must be starred or a custom section; use DELETE to return a conversation to its built-in section")
	}
	if _, err := s.requireMember(ctx, u, ch); err != nil {
		return err
	}
	return s.changeLayout(ctx, u, func(l *layout) error {
		if !slices.Contains(l.order(), id) {
			return errNoSection()
		}
		placed, err := s.visibleFlags(ctx, l.placements())
		if err != nil {
			return err
		}
		item := itemChannel + string(ch)
		if len(placed) >= chat.SectionChannelsMax && l.records[item].Value == "" {
			return problem.New(problem.Conflict, "you have reached the limit of %d conversations in sections; remove one first", chat.SectionChannelsMax)
		}
		if from := l.records[item].Value; id == chat.SectionStarred && from != id {
			l.set(itemPrevious+string(ch), ch, from)
		}
		l.set(item, ch, id)
		return nil
	})
}

// RemoveFromSection returns a conversation to its built-in section.
func (s *Service) RemoveFromSection(ctx context.Context, u readstate.User, ch topology.ChannelID) error {
	return s.changeLayout(ctx, u, func(l *layout) error {
		l.set(itemChannel+string(ch), ch, "")
		return nil
	})
}

// Unstar returns a starred conversation to the section that it was in before. Any other conversation stays where it is.
func (s *Service) Unstar(ctx context.Context, u readstate.User, ch topology.ChannelID) error {
	return s.changeLayout(ctx, u, func(l *layout) error {
		item := itemChannel + string(ch)
		id := l.records[item].Value
		if id == chat.SectionStarred {
			id = l.records[itemPrevious+string(ch)].Value
		}
		l.set(item, ch, id)
		return nil
	})
}

func errNoSection() error {
	return problem.New(problem.NotFound, "the section does not exist; it may have been deleted on another device")
}

func (s *Service) loadLayout(ctx context.Context, u readstate.User) (*layout, error) {
	rs, err := readstate.AllRecords(ctx, s.Store, readstate.Query{User: u, Kind: readstate.KindSidebar})
	l := &layout{user: u, records: make(map[string]readstate.Record, len(rs))}
	for _, r := range rs {
		l.records[r.Item] = r
	}
	return l, err
}

func (s *Service) changeLayout(ctx context.Context, u readstate.User, change func(*layout) error) error {
	l, err := s.loadLayout(ctx, u)
	if err != nil {
		return err
	}
	if err := change(l); err != nil || len(l.changed) == 0 {
		return err
	}
	return s.put(ctx, u, router.Notice{Kind: router.NoticeInbox}, l.changed...)
}

// set writes the next version of a record even if its value stays, because the request may be the
// retry of a write that is not durable.
func (l *layout) set(item string, ch topology.ChannelID, value string) {
	if old, exists := l.records[item]; exists || value != "" {
		l.changed = append(l.changed, readstate.Record{User: l.user, Channel: ch, Kind: readstate.KindSidebar, Item: item, Version: old.Version + 1, Value: value})
	}
}

func (l *layout) rename(id, name string) error {
	if slices.Contains(builtInSections(), id) {
		return problem.Field("name", "a built-in section cannot be renamed")
	}
	name = strings.TrimSpace(name)
	if name == "" || utf8.RuneCountInString(name) > chat.SectionNameMax || strings.ContainsFunc(name, unicode.IsControl) {
		return problem.Field("name", "a section's name must be one line of 1 to %d characters", chat.SectionNameMax)
	}
	l.set(itemName+id, "", name)
	return nil
}

// placements returns the records of the conversations that are in a section.
func (l *layout) placements() (rs []readstate.Record) {
	for item, r := range l.records {
		if strings.HasPrefix(item, itemChannel) && r.Value != "" {
			rs = append(rs, r)
		}
	}
	return rs
}

// usedIDs counts the custom sections, including deleted ones.
func (l *layout) usedIDs() (n int) {
	for item := range l.records {
		if strings.HasPrefix(item, itemName) {
			n++
		}
	}
	return n
}

// customSections returns the sorted IDs of the custom sections.
func (l *layout) customSections() (ids []string) {
	for item, r := range l.records {
		if id, ok := strings.CutPrefix(item, itemName); ok && r.Value != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// order returns the IDs of all sections in display order. Sections that were created since the last
// reordering come before the channels.
func (l *layout) order() []string {
	order, custom := strings.Fields(l.records[itemOrder].Value), l.customSections()
	if !slices.Contains(order, chat.SectionChannels) {
		order = builtInSections()
	}
	order = slices.DeleteFunc(order, func(id string) bool { return !slices.Contains(custom, id) && !slices.Contains(builtInSections(), id) })
	custom = slices.DeleteFunc(custom, func(id string) bool { return slices.Contains(order, id) })
	return slices.Insert(order, slices.Index(order, chat.SectionChannels), custom...)
}
