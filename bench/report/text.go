package report

// text returns the fixed text of a page. It describes methods and contains no measured values.
func (c Config) text() (title, method string) {
	if c.Engines {
		return introEngines, methodEngines + methodValues
	}
	if c.Publish || len(c.Only) == 0 {
		return intro, methodPublished
	}
	return intro, methodEmbedded + methodValues
}

const intro = `# Benchmarks

` + "`make bench`" + ` measures Parley on embedded stores. The servers and the load generator are separate processes that share one
host's cores and disk, and connect over loopback. ` + "`make bench ONLY=all`" + ` also runs the unpublished workloads.
`

const methodPublished = `- **The working day** runs on ` + "`parley serve`" + ` over TLS. Each second, 10,000 sockets send 100 posts with 10 recipients each, 1,000 read
  marks and 1,000 heartbeats, and open 50 channels. A run starts new servers, warms up for 10 s and measures 30 s.
- **One machine** has 10,000 users, all connected, and 100,000 earlier messages. A [larger company](operations/capacity.md#a-working-day) takes too long to create.
- **Three machines**, with the default standby, get a fifth of those users, messages and rates, because the full load would measure four
  processes competing for two cores. One machine also runs that size for comparison. CPU is the sum of all servers.
- **Machine loss** suspends the primary of those three, so it closes no connections. Its users notice by the
  [rules of the real clients](api/protocol.md#writing-a-reliable-client).
  A **reboot** kills it and starts it 20 s later. A **move** goes to the machine without a copy, and its wait covers both copy and cutover.
- The **starved primary** is also the Raft leader, among three machines with 20 workspaces. It is stopped again and again for 25 s, in another
  [random rhythm](operations/drills.md#gray-failures) in each run, and Parley [evacuates](operations/evacuation.md) it.
- A **zone drain** empties the busiest of three such machines, each in its own zone. A **restart** stops the primary of the 2,000 users with
  SIGTERM and starts it again, as an upgrade does.
- The **hot workspace** shares one of three machines with a neighbor that sends 30 posts/s, and starts to send 60. Each post has 100
  recipients. In the first run, a burst of 120 posts/s for 20 s comes earlier, and must not be
  [rebalanced](operations/moves.md#automatic-rebalancing).
- A **wait** lasts from when a post was due until its ack or delivery. At 20 posts/s, the longest wait can understate a pause by about 50 ms.
- **The highest post rate** uses one process, 1,000 channels with 10 online members, and 2,000 sockets without TLS. Posts arrive at random
  times, regardless of the responses. Short trials, with one retry, choose where to start. One trial of 20 s then decides each rate: no post may be rejected, and background
  work may lag by at most 3 % of the rate. A search has a resolution of 15 %. The baseline only syncs posts to disk and forwards them.
- A run that misses a limit or has errors counts, and is not repeated.
`

const timelineNotes = `Each point is the slowest of the posts that were due within 250 ms, in the run with the median wait on a surviving edge.
`

const methodEmbedded = `- The server, the baseline and the load generator are separate processes that connect over loopback. Each user has one socket, and uses
  TLS only in the rows that say so.
- A post travels from the socket through the edge to the cell, is synced to disk, and returns the same way. The edge reaches the cell through
  memory, as in ` + "`parley serve`" + `, except in the rows that say QUIC. The control plane, etcd and the workers share that process.
- At a fixed rate, latency counts from the time at which a post was due, even if the load generator sent it late.
`

const methodValues = `- Runs alternate between Parley and the baseline. A value is the median of the runs, with their range in parentheses if there were several.
- Errors are lost, duplicated, reordered or rejected messages, timeouts and broken sockets. A row with errors or an aborted run has no result.
`

const introEngines = `# Benchmarks on external database servers

` + "`make bench-engines`" + ` measures a cell on one node each of Cassandra, Kafka, Redis, Postgres and Elasticsearch (the engines). All processes share
the machine's cores, so the results show what the work costs and whether it divides among replicas, but not the highest throughput.
`

const methodEngines = `- The cell's replicas, its edge, etcd, the control node and the load generator are separate processes. A post travels through the edge and over QUIC to
  the cell and Cassandra.
- The working day has a tenth of its users and rates: 1,000 of 5,000 users are connected, and send 10 posts and 100 read marks per second at random times.
  The workspace has 20,000 earlier messages. A run measures 30 s after a warm-up of 30 s.
- The engines run without the JVM's optimizing compiler, which would occupy the machine for minutes. Only the search workload uses it.
`

const replicaNotes = `- Each replica has a gateway, a channel server and all workers. Every run restarts the replicas, so their caches start empty.
- 1,000 ms of CPU time per second are one core. "Above idle" subtracts what the same processes used before the users connected.
- A user action is a post, read mark, history page, presence subscription, reconnect, reaction or search. The requests include background work.
- With BEFORE=COMMIT, the baseline of one replica is that commit's build, which runs on the same data.
`

const moveAndSearchNotes = `- The longest wait is that of any user's action, from the start of the move until 10 s after its end. Nothing is subtracted.
- Search may lag by 2 s.
`

const openLoopNotes = `- Posts arrive at random times (a Poisson process) in random channels, regardless of the server's responses.
- The highest rate is one at which a long trial keeps the delivery p99 below 200 ms, no post is rejected, and the backlog of background work
  grows by at most 3 % of the post rate. The search is accurate to 15 %. A result of 0 means that it found no such rate.
- A stall of the machine can end a search early, so two searches can differ by far more than that. To compare builds, use the CPU time per delivery.
- Server CPU time includes history writes and indexing. The users have no devices, so the server sends no push notifications.
- A baseline without a name is the earlier build.
`

const fanOutNotes = `- These posts run in a closed loop: the next one is sent when an earlier one is acked and delivered to every socket. In the fan-out rows,
  all sockets are in one channel and take turns to post 300-byte messages.
- The raw hub stores nothing, and the raw durable hub syncs each batch to disk. Neither authenticates, keeps history or indexes.
- The baseline for idle sockets is the raw hub. Kernel buffers are not counted.
`

const overloadNotes = `- The heavy workspace has the open-loop population. Its HTTP overloads come from 256 clients that ignore ` + "`Retry-After`" + `. Refusals of its requests
  are not errors. The light workspace also makes one HTTP request of each kind per second, without retries.
- The capacity is the highest open-loop rate with a p99 below 200 ms. In the rows of the light workspace, it is the higher throughput of a closed loop
  with 256 posts in flight.
- Latency is normal again when the p99 at 200 posts/s stays for three seconds within 3 times the quiet p99, or 50 ms if that is more.
- The standby and the destination of the move are a second process on the same cores.
`
