package edge

import (
	"sync"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// socketsPerUser is far more than one user's tabs, phones and scripts need.
	socketsPerUser = 1000
	// The last tenth of an edge's sockets is for users who hold less than a 500th of that tenth, which is
	// 10 sockets by default.
	userReserveDivisor, usersInReserve = 10, 500
	// The last 50th is for workspaces that hold less than an equal share of all sockets.
	workspaceReserveDivisor = 50
)

// socketShares divides an edge's sockets among users and workspaces. A socket cannot be taken back, so
// the last ones are reserved for those who have few. A workspace that is alone may use all of them.
type socketShares struct {
	max int

	mu          sync.Mutex
	total       int
	byUser      map[userKey]int
	byWorkspace map[topology.WorkspaceID]int
}

func newSocketShares(limit int) *socketShares {
	return &socketShares{max: limit, byUser: map[userKey]int{}, byWorkspace: map[topology.WorkspaceID]int{}}
}

// acquire counts a new socket, unless that would exceed a limit. The caller must release it.
func (s *socketShares) acquire(user userKey) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	free, userReserve := s.max-s.total, s.max/userReserveDivisor
	switch {
	case s.byUser[user] >= socketsPerUser:
		return &problem.Error{Kind: problem.Exhausted, Msg: "this user has too many connections to this edge", RetryAfter: time.Minute}
	case free <= 0,
		free <= userReserve && s.byUser[user] >= max(userReserve/usersInReserve, 1),
		free <= s.max/workspaceReserveDivisor && s.byWorkspace[user.workspace]*len(s.byWorkspace) >= s.max:
		return &problem.Error{Kind: problem.Unavailable, Msg: "this edge has reached its connection limit; GET /api/v1/edges lists others", RetryAfter: 2 * time.Second}
	}
	s.total++
	s.byUser[user]++
	s.byWorkspace[user.workspace]++
	return nil
}

func (s *socketShares) release(user userKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
	if s.byWorkspace[user.workspace]--; s.byWorkspace[user.workspace] == 0 {
		delete(s.byWorkspace, user.workspace)
	}
}
