// Package skewed generates a workspace in which a few users, channels and threads hold most of the data. Tests and
// benchmarks run an operation in a small and in a large one, to find work that grows with the workspace instead of the result.
package skewed

// Size is the size of a workspace.
type Size struct {
	Users       int
	Channels    int
	Memberships int // approximately; the largest channel has all users
	Messages    int // imported ones; the largest channel has half of them

	// The busiest user's:
	BusyChannels  int
	Conversations int
	Mentions      int // all unread
	Threads       int // followed, each with an unread reply

	Replies      int // in the longest thread
	Reactions    int // on its root; at most 3,175
	Emoji        int
	Files        int
	GroupMembers int
}

// Small returns the size of a small team's workspace. Each of its lists fills a page of ten.
func Small() Size {
	return Size{
		Users: 50, Channels: 20, Memberships: 250, Messages: 1000,
		BusyChannels: 20, Conversations: 12, Mentions: 30, Threads: 15,
		Replies: 30, Reactions: 15, Emoji: 20, Files: 20, GroupMembers: 15,
	}
}

// Large returns the size of a large company's workspace, multiplied by factor. No part is smaller than in Small.
func Large(factor float64) Size {
	s := Small()
	for part, full := range map[*int]float64{
		&s.Users: 30_000, &s.Channels: 8000, &s.Memberships: 100_000, &s.Messages: 220_000,
		&s.BusyChannels: 2000, &s.Conversations: 500, &s.Mentions: 7000, &s.Threads: 3000,
		&s.Replies: 10_000, &s.Reactions: 3000, &s.Emoji: 2000, &s.Files: 2000, &s.GroupMembers: 5000,
	} {
		*part = max(*part, int(full*factor))
	}
	return s
}
