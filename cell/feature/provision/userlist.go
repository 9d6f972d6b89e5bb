package provision

import (
	"context"
	"time"

	"parley/internal/cache"
	"parley/internal/topology"
)

// SCIM pages by offset and reports a total with every page, and finding either costs a scan of all users. The pages of a
// long list therefore share one scan. Only the IDs are cached, and lookups by name or address never use them.
const (
	// userListTTL is how long a list can lack a user whom another service or process has added.
	userListTTL = time.Minute
	// cachedUserIDsMax limits the IDs in all lists, about 20 MB.
	cachedUserIDsMax = 500_000
)

// userList holds the sorted IDs of the users that a source sees.
type userList struct {
	ids     []topology.UserID
	expires time.Time
}

func newUserLists() *cache.Cache[topology.Place, userList] {
	lists := cache.New[topology.Place, userList](cachedUserIDsMax)
	lists.Size = func(l userList) int { return len(l.ids) }
	return lists
}

// Users returns up to limit users after the first offset, sorted by ID, and the number of all users. If there are more
// than PageMax, the result may lack those that this Service has not added itself, for up to userListTTL.
func (s *Service) Users(ctx context.Context, p topology.Place, offset, limit int) (page []UserRecord, total int, err error) {
	now := s.deps.Cache.Now()
	if list, ok := s.lists.Get(p); ok && now.Before(list.expires) {
		ids := list.page(offset, limit)
		if page, err = s.records(ctx, p, ids); err != nil || len(page) == len(ids) { // otherwise a user has been deleted
			return page, len(list.ids), err
		}
	}
	list, version := userList{expires: now.Add(userListTTL)}, s.lists.Version()
	list.ids, err = read(ctx, s, p, func(ctx context.Context, r reader) ([]topology.UserID, error) {
		return column[topology.UserID](ctx, r, `SELECT id`+visibleUsers+` ORDER BY id`, s.source)
	})
	if err != nil {
		return nil, 0, err
	}
	if len(list.ids) > PageMax {
		s.lists.PutIfCurrent(p, list, version)
	} else {
		s.lists.Invalidate(p)
	}
	page, err = s.records(ctx, p, list.page(offset, limit))
	return page, len(list.ids), err
}

func (l userList) page(offset, limit int) []topology.UserID {
	rest := l.ids[min(max(offset, 0), len(l.ids)):]
	return rest[:min(pageSize(limit), len(rest))]
}

func (s *Service) records(ctx context.Context, p topology.Place, us []topology.UserID) ([]UserRecord, error) {
	return read(ctx, s, p, func(ctx context.Context, r reader) ([]UserRecord, error) { return records(r.users(ctx, us)) })
}
