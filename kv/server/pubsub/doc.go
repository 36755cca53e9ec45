// Package pubsub implements Redis Pub/Sub and keyspace notifications for one node.
//
// A [Hub] maps channels and patterns to subscribers, and each connection manages its own
// subscriptions through a [Session]. The package does no I/O: it passes encoded messages to a
// [Subscriber], which must buffer them without blocking. The store carries a PUBLISH to every node,
// where it arrives at [Hub.Deliver].
//
// [Events] turns the engine's keyspace events into messages on the __keyspace@N__ and
// __keyevent@N__ channels. Every node applies every log entry, so each node notifies its own
// subscribers. If events are ever lost, all subscribers are disconnected, because a client that has
// to reconnect knows that it may have missed something.
package pubsub
