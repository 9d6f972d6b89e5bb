package directory

import (
	"context"
	"errors"
	"time"

	"parley/cell/directory/dnd"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Profile holds the fields, other than the display name, that users set for themselves.
type Profile struct {
	Version  int64 // incremented by every change, including one to the display name
	Title    string
	Pronouns string
	Phone    string
	TimeZone string // IANA name; empty if unknown
	Status   CustomStatus
	Away     bool            // the user appears away even while active
	DND      dnd.Settings    // evaluated in TimeZone; see dnd.Evaluator
	Avatar   topology.FileID // set only by SetAvatar
}

// CustomStatus is the text and emoji shown next to a user's name.
type CustomStatus struct {
	Text, Emoji string
	Expires     int64 // µs; 0 means never
}

// At returns s, or the empty status if s has expired by now.
func (s CustomStatus) At(now time.Time) CustomStatus {
	if s.Expires != 0 && s.Expires <= now.UnixMicro() || s.Text == "" && s.Emoji == "" {
		return CustomStatus{}
	}
	return s
}

// Wire returns the user as any member of the workspace may see it at now.
func (u User) Wire(ws topology.WorkspaceID, now time.Time) chat.User {
	status := u.Profile.Status.At(now)
	out := chat.User{
		ID: u.ID, WorkspaceID: ws, Name: u.Name, DisplayName: u.DisplayName, Admin: u.Admin, Owner: u.Owner, Guest: u.Guest, Bot: u.Bot, Inactive: u.Inactive,
		Title: u.Profile.Title, TimeZone: u.Profile.TimeZone, StatusText: status.Text, StatusEmoji: status.Emoji, ProfileVersion: u.Profile.Version,
		AvatarFileID: u.Profile.Avatar, Pronouns: u.Profile.Pronouns, Phone: u.Profile.Phone, Erased: u.Erased(),
	}
	if status.Expires != 0 {
		out.StatusExpiresTS = new(chat.Timestamp(status.Expires))
	}
	return out
}

const profileColumns = `profile_version, title, time_zone, status_text, status_emoji, status_expires, away, snooze_until, dnd_days, dnd_start, dnd_end, avatar, pronouns, phone`

// UpdateProfile atomically applies edit to a user and returns the result. It stores only changes to
// DisplayName and Profile; if there are none, the version stays the same. edit may be called more
// than once.
func (d *Directory) UpdateProfile(ctx context.Context, p topology.Place, id topology.UserID, edit func(*User)) (user User, err error) {
	err = d.tx(ctx, func(tx *txn) (err error) {
		user, err = updateProfile(ctx, tx, p, id, edit)
		return err
	})
	return user, err
}

func updateProfile(ctx context.Context, tx *txn, p topology.Place, id topology.UserID, edit func(*User)) (User, error) {
	if err := lockForWrite(ctx, tx, p); err != nil {
		return User{}, err
	}
	old, err := loadUserToChange(ctx, tx, p, id)
	if err != nil {
		return User{}, err
	}
	user := old
	if edit(&user); user == old {
		return user, nil
	}
	user.Profile.Version = old.Profile.Version + 1
	if err := storeProfile(ctx, tx, p, old, user); err != nil {
		return User{}, err
	}
	return user, recordUserChange(ctx, tx, p, old, user)
}

func storeProfile(ctx context.Context, tx *txn, p topology.Place, old, u User) error {
	f := u.Profile
	err := errors.Join(ValidateText("display_name", u.DisplayName), ValidateText("title", f.Title), ValidateText("time_zone", f.TimeZone),
		ValidateText("status_text", f.Status.Text), ValidateText("status_emoji", f.Status.Emoji), ValidateText("pronouns", f.Pronouns), ValidateText("phone", f.Phone))
	if err != nil {
		return err
	}
	if u.DisplayName != old.DisplayName {
		if err := deletePrefixes(ctx, tx, p, userNames{old.Name, old.DisplayName}); err != nil {
			return err
		}
		if err := insertPrefixes(ctx, tx, p, []userNames{{old.Name, u.DisplayName}}); err != nil {
			return err
		}
	}
	entry, err := nextChangeID(ctx, tx)
	if err != nil {
		return err
	}
	args := []any{p.Workspace, p.Generation, old.ID}
	values := placeholders(&args, []any{
		ClampInt64(entry), u.DisplayName, f.Version, f.Title, f.TimeZone, f.Status.Text, f.Status.Emoji, f.Status.Expires,
		BoolToInt(f.Away), f.DND.SnoozeUntil, f.DND.Schedule.Days, f.DND.Schedule.Start, f.DND.Schedule.End, f.Avatar, f.Pronouns, f.Phone,
	})
	err = tx.exec(ctx, `UPDATE users SET (entry, display_name, `+profileColumns+`) = (`+values+`) WHERE workspace = $1 AND generation = $2 AND id = $3`, args...)
	if err != nil {
		return err
	}
	return storeSortKeys(ctx, tx, p)
}

// UpdateProfile changes a user's profile and notifies the OnStanding callbacks.
func (c *Cache) UpdateProfile(ctx context.Context, p topology.Place, id topology.UserID, edit func(*User)) (User, error) {
	user, err := c.Directory.UpdateProfile(ctx, p, id, edit)
	c.invalidateAfter(err, userChanged(p, id))
	return user, err
}
