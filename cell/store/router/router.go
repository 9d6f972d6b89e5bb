// Package router provides a cell's pub-sub between channel servers and gateways. Delivery is best
// effort. Gateways detect loss through revs, numbered beacons and Lost, and repair it from the log.
//
// The topics are "channel:{id}" (Event), "channel:{id}:typing" and "user:{id}" (small notices),
// "beacons" (Beacon; every gateway subscribes) and "presence:{workspace}".
package router

import (
	"parley/internal/topology"
)

// Bus is a cell's router. Package routertest verifies this contract:
//
//  1. Publish delivers a message to every attachment that subscribes to the topic, preserving order
//     per topic and publisher. It never blocks on a slow receiver. If an attachment's bounded queue
//     is full, the message is dropped and Lost is called before any later message is delivered.
//     Between processes, the sending side may also drop a message, which only revs and beacons
//     reveal. A receiver gets Lost when it is disconnected, and again when it reconnects, before
//     any later message.
//  2. Follow takes effect before it returns: later messages are delivered or reported lost. It is
//     idempotent, and one Unfollow undoes it. It may wait up to one second for a server. If none is
//     available it returns anyway, and Lost is called once the subscription is active.
//  3. A receiver's Deliver and Lost methods are never called concurrently.
//  4. Neither is called after Close returns.
//  5. Payloads are shared and must not be modified.
type Bus interface {
	Publish(topic string, payload []byte)
	Attach(r Receiver) Attachment
}

// Joiner is implemented by a bus that can publish the events of a group commit as a batch, with one
// wakeup per receiver. An in-process driver passes the events without encoding them.
type Joiner interface {
	// PublishAll is equivalent to calling Publish with each encoded event, in order. The bus takes
	// ownership of ps and its events; the caller must not modify them.
	PublishAll(ps []Publication)
}

// Publication is an event and the topic that it goes to.
type Publication struct {
	Topic string
	Event Event
}

// Receiver consumes the messages of an attachment's topics. Its methods must return quickly.
type Receiver interface {
	// Deliver receives a batch of messages in order.
	Deliver(ms []Message)
	// Lost signals that messages on any subscribed topic may have been dropped.
	Lost()
}

// Message is a published message. It holds either a payload or an event from PublishAll.
type Message struct {
	Topic   string
	Payload []byte
	Event   *Event // if nil, Payload holds the encoded message
}

// Attachment manages a receiver's subscriptions.
type Attachment interface {
	Follow(topic string)
	Unfollow(topic string)
	Close()
}

// Event is published by a channel server on "channel:{id}" for the confirmed changes From through
// To (currently always one change). Payload is the client event, encoded once for all recipients.
type Event struct {
	Channel  topology.ChannelRef
	Token    topology.Token
	From, To topology.Rev
	Joined   []topology.UserID
	Left     []topology.UserID
	Payload  []byte
}

// Beacon is a heartbeat that a channel server publishes on "beacons" every second for each of its
// shards, even an idle one. A gateway that sees a gap in Number or a higher fencing token fetches
// the heads of its channels in that shard. It ignores beacons with a lower token.
type Beacon struct {
	Shard   topology.Shard
	Token   topology.Token
	Owner   topology.ServerID
	Number  uint64 // sequence number, starting at 1 for each token
	Changed []Head // confirmed heads of the channels that changed since the last beacon
}

// Head is a channel's latest confirmed rev and seq.
type Head struct {
	Channel topology.ChannelRef
	Rev     topology.Rev
	Seq     topology.Seq
}

// BeaconTopic carries batches of beacons.
const BeaconTopic = "beacons"

// MovesTopic announces that a workspace has moved to another cell. The payload is the workspace ID.
const MovesTopic = "moves"

// ArrivalsTopic announces the users of a workspace that is about to move to this cell. The payload
// is an encoded Arrivals.
const ArrivalsTopic = "arrivals"

// MembersTopic carries notices for all members of a channel. The payload is an encoded Notice.
const MembersTopic = "members"

// WorkspacesTopic carries client events for all sessions of a workspace. The payload is the workspace ID, a space and
// the encoded event.
const WorkspacesTopic = "workspaces"

// ChannelTopic returns the topic for a channel's events.
func ChannelTopic(ch topology.ChannelID) string { return "channel:" + string(ch) }

// TypingTopic returns the topic for a channel's typing notices. The payload is the user ID, followed in a
// thread by a space and the ID of its root.
func TypingTopic(ch topology.ChannelID) string { return "channel:" + string(ch) + ":typing" }

// UserTopic returns the topic for a user's notices. The payload is an encoded Notice.
func UserTopic(u topology.UserID) string { return "user:" + string(u) }

// PresenceTopic returns the topic for a workspace's presence changes.
func PresenceTopic(ws topology.WorkspaceID) string { return "presence:" + string(ws) }
