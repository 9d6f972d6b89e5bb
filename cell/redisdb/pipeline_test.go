package redisdb

import (
	"context"
	"io"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"parley/cell/readstate"
	"parley/internal/problem"
	"parley/internal/topology"
)

// dialRejectingServer returns a connection to a fake server that rejects the client's password.
func dialRejectingServer(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	go func() {
		defer func() { _ = server.Close() }()
		for request := make([]byte, 4096); ; {
			if _, err := server.Read(request); err != nil {
				return
			}
			_, _ = io.WriteString(server, "-WRONGPASS invalid username-password pair\r\n")
		}
	}()
	return client, nil
}

func TestReadState_ReportsRejectedConnection(t *testing.T) {
	options := connector{}.options("fake")
	options.CredentialsProvider = func() (string, string) { return "", "outdated" }
	options.Dialer = dialRejectingServer
	client := redis.NewClient(options)
	defer func() { _ = client.Close() }()
	s := newReadState(&DB{client: client}, Deps{})
	for bucket := range readBuckets {
		s.gates.open[bucket].Store(newGeneration("first"))
	}
	ann := readstate.User{Place: topology.Place{Workspace: "acme", Generation: 1}, ID: "ann"}

	if err := s.appendToFeeds(t.Context(), []readstate.Record{{User: ann, Kind: readstate.KindPreference, Item: "theme"}}); err == nil {
		t.Error("appendToFeeds succeeded, so a move would miss the record")
	}
	if _, err := s.ListMentions(t.Context(), ann, map[topology.ChannelID]readstate.From{"general": {}}); !problem.Is(err, problem.Unavailable) {
		t.Errorf("ListMentions returned %v, want Unavailable", err)
	}
	if missing := s.gates.poll(t.Context()); len(missing) > 0 {
		t.Errorf("the gate poll reported %d buckets as lost", len(missing))
	}
}
