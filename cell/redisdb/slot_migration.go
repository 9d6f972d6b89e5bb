package redisdb

import (
	"context"
	"crypto/rand"
	"strings"

	"github.com/redis/go-redis/v9"

	"parley/internal/sleep"
)

// A cluster may give a bucket's slot to another server while it is in use. That server has all
// of the bucket then, but not the script, just as one that took over from a server that died and
// was behind. The server before tells the two apart, and a generation's name says which it was:
// if that one is a primary still, knows the generation, and names the new server as the slot's, it has
// handed over all that it had. When a replica has taken over, the former primary becomes a
// replica in the same moment in which it hears who has its slots.

// bucketStatus is what became of a bucket whose server does not know its generation.
type bucketStatus int

const (
	bucketLost      bucketStatus = iota // it has to be filled again
	bucketMigrating                     // its slot is on the way to another server, or this side's knowledge is old
	bucketMigrated                      // it is there, whole
)

// migrationCheck is what a look at the gates finds out about servers. Each is asked once.
type migrationCheck struct {
	g         *gates
	primaries map[string]*redis.Client // by address; nil = away, or a replica now
	nextGens  map[string]*generation   // by address: what buckets go on as
}

func (g *gates) newMigrationCheck() *migrationCheck {
	return &migrationCheck{g: g, primaries: map[string]*redis.Client{}, nextGens: map[string]*generation{}}
}

func (m *migrationCheck) close() {
	for _, c := range m.primaries {
		if c != nil {
			_ = c.Close() // it was only asked
		}
	}
}

// primary is the server at an address, if it is a primary.
func (m *migrationCheck) primary(ctx context.Context, addr string) *redis.Client {
	if c, cached := m.primaries[addr]; cached {
		return c
	}
	c := redis.NewClient(m.g.s.d.connector.options(addr))
	role, err := c.Do(ctx, "ROLE").Slice()
	if err != nil || len(role) == 0 || role[0] != "master" {
		_ = c.Close() // it is of no use
		c = nil
	}
	m.primaries[addr] = c
	return c
}

// status finds out what became of a bucket.
func (m *migrationCheck) status(ctx context.Context, bucket int, gen *generation) bucketStatus {
	home := gen.serverAddr()
	if home == "" {
		return bucketLost
	}
	previous := m.primary(ctx, home)
	if previous == nil {
		return bucketLost
	}
	if knows, err := previous.ScriptExists(ctx, gen.sha).Result(); err != nil || len(knows) != 1 || !knows[0] {
		return bucketLost // it has restarted
	}
	err := previous.Get(ctx, m.g.key(bucket)).Err()
	if !redis.HasErrorPrefix(err, "MOVED") {
		return bucketMigrating
	}
	_, now, err2 := m.g.server(ctx, bucket)
	if to := err.Error()[strings.LastIndexByte(err.Error(), ' ')+1:]; err2 != nil || to != now {
		m.g.s.d.requestRefresh()
		return bucketMigrating
	}
	return bucketMigrated
}

// reopen has a bucket go on where it has arrived, under a name of its own: the server before
// must not be able to go on with the old one, should it become a replica and take over later.
func (m *migrationCheck) reopen(ctx context.Context, bucket int, gen *generation) error {
	at, home, err := m.g.server(ctx, bucket)
	if err != nil {
		return err
	}
	next := m.nextGens[home]
	if next == nil {
		next = newGeneration(generationName(rand.Text(), home))
		if err := at.ScriptLoad(ctx, scriptOf(next.name)).Err(); err != nil {
			return err
		}
		m.nextGens[home] = next
	}
	// Only one process does it: the others find another name at the gate.
	return at.EvalSha(ctx, next.sha, []string{m.g.key(bucket)}, gateOpen+gen.name, opOpen, gateOpen+next.name).Err()
}

// resolveMigrations decides about buckets whose servers don't know their generation, and gives those that
// have lost something.
func (g *gates) resolveMigrations(ctx context.Context, suspects map[int]*generation) (missing []int) {
	if len(suspects) == 0 {
		return nil
	}
	m := g.newMigrationCheck()
	defer m.close()
	for b, gen := range suspects {
		switch m.status(ctx, b, gen) {
		case bucketLost:
			missing = append(missing, b)
			continue
		case bucketMigrated:
			if err := m.reopen(ctx, b, gen); err != nil && !isGenerationLost(err) {
				g.s.d.log.Warn("read state has another server, and can't go on there yet; trying again", "err", err)
			} else if err == nil {
				g.s.d.log.Info("read state goes on at another server", "bucket", b)
			}
		case bucketMigrating:
		}
		notify(g.wake) // to look again
	}
	return missing
}

// isSlotMigrating reports whether a command was refused because its slot is moving: its keys are at two
// servers just now, or each has named another more often than the library goes on.
func isSlotMigrating(err error) bool {
	return err != nil && (redis.HasErrorPrefix(err, "TRYAGAIN") || redis.HasErrorPrefix(err, "MOVED") || redis.HasErrorPrefix(err, "ASK"))
}

// retryWhileMigrating repeats a command while its slot is moving, as long as a call waits for a gate.
func retryWhileMigrating(ctx context.Context, do func() error) error {
	err := do()
	if !isSlotMigrating(err) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, gateWaitTimeout)
	defer cancel()
	for isSlotMigrating(err) && sleep.For(ctx, gateRetryDelay) == nil {
		err = do()
	}
	return err
}
