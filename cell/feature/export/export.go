// Package export gives admins audited read access to all data of a workspace, and users to their own channels.
//
// An export has no state of its own. Its ID holds its terms, signed with a key in the workspace's
// settings, so it stays valid when the workspace moves.
package export

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Service starts and reads exports.
type Service struct {
	Directory *directory.Cache
	Channels  channel.Servers
	Authors   *authorindex.Index // for personal exports
	Now       func() time.Time
}

// PersonalAction is the audit action for the start of a personal export.
const PersonalAction = "export.start_personal"

// Caller is an admin or a service token, or any user if Personal is set.
type Caller struct {
	Place topology.Place
	User  topology.UserID // empty for a service token
	Owner bool
	// Personal limits the export to the channels that User can read without admin rights.
	Personal bool
	// ByOperator extends a personal export to all channels. The caller is then a service token.
	ByOperator bool
}

// secret returns the key that signs c's exports. Personal exports have their own, so that no release
// accepts the ID of one for an export of the workspace.
func (c Caller) secret(key string) []byte {
	if c.Personal {
		key += "/personal"
	}
	if c.ByOperator {
		key += "/operator"
	}
	return []byte(key)
}

// mayReadPrivate returns an error unless c is a user who owns the workspace.
func (c Caller) mayReadPrivate() error {
	if c.User == "" || !c.Owner {
		return problem.New(problem.Denied, "only a workspace owner can export private channels and direct messages")
	}
	return nil
}

// terms is the content of an export's ID.
type terms struct {
	jwt.RegisteredClaims
	Private bool           `json:"private,omitempty"`
	Started chat.Timestamp `json:"started"`
}

func signingKey() directory.SettingKey { return directory.SettingKey{Name: "export_key"} }

// Start records an export in the audit log and returns it.
func (s *Service) Start(ctx context.Context, c Caller, private bool) (chat.Export, error) {
	entry := directory.AuditEntry{Actor: c.User, Action: "export.start", Detail: "public channels"}
	if c.ByOperator {
		entry = directory.AuditEntry{Action: PersonalAction, Target: string(c.User)}
	} else if c.Personal {
		entry.Action, entry.Detail = PersonalAction, ""
	} else if private {
		if err := c.mayReadPrivate(); err != nil {
			return chat.Export{}, err
		}
		entry.Action, entry.Detail = "export.start_private", "all channels and direct messages"
	}
	key, err := s.Directory.InitSetting(ctx, c.Place, signingKey(), rand.Text()+rand.Text())
	if err != nil {
		return chat.Export{}, err
	}
	if err := s.Directory.Audit(ctx, c.Place, entry); err != nil {
		return chat.Export{}, err
	}
	now := s.Now()
	t := terms{Private: private, Started: chat.Timestamp(now.UnixMicro())}
	t.Subject, t.ExpiresAt = string(c.User), jwt.NewNumericDate(now.Add(chat.ExportLife))
	id, err := jwt.NewWithClaims(jwt.SigningMethodHS256, t).SignedString(c.secret(key))
	return t.toWire(id, c), err
}

func (t terms) toWire(id string, c Caller) chat.Export {
	return chat.Export{
		ID: id, WorkspaceID: c.Place.Workspace, Private: t.Private, StartedTS: t.Started,
		ExpiresTS: chat.Timestamp(t.ExpiresAt.UnixMicro()), DownloadPath: "/api/v1/admin/exports/" + id + "/download",
	}
}

// OperatorOf returns the Caller with which a service token can open a personal export, which verifies the ID.
func OperatorOf(p topology.Place, id string) Caller {
	var t terms
	_, _, _ = jwt.NewParser().ParseUnverified(id, &t) // Open refuses a malformed ID
	return Caller{Place: p, User: topology.UserID(t.Subject), Personal: true, ByOperator: true}
}

// Open returns a reader for an export that c has started and is still allowed to read.
func (s *Service) Open(ctx context.Context, c Caller, id string) (*Reader, error) {
	key, err := s.Directory.Setting(ctx, c.Place, signingKey())
	if err != nil {
		return nil, err
	}
	var t terms
	_, err = jwt.ParseWithClaims(id, &t, func(*jwt.Token) (any, error) { return c.secret(key), nil },
		jwt.WithValidMethods([]string{jwt.SigningMethodHS256.Name}), jwt.WithExpirationRequired(), jwt.WithTimeFunc(s.Now))
	switch {
	case key != "" && errors.Is(err, jwt.ErrTokenExpired):
		return nil, problem.New(problem.Denied, "the export has expired; start a new one")
	case key == "" || err != nil || t.Subject != string(c.User):
		return nil, problem.New(problem.Denied, "you have not started this export; start a new one")
	}
	if t.Private {
		if err := c.mayReadPrivate(); err != nil {
			return nil, err
		}
	}
	return &Reader{Export: t.toWire(id, c), s: s, place: c.Place, caller: c}, nil
}
