// Package watch delivers the changes of the etcd keyspace to watchers.
//
// The obvious design copies each event into a queue for each matching watch. A client that stops
// reading then fills its queue, and the server must either hold memory without bound or drop
// events. Here a watch is only a cursor: the first revision that it has not reported. The events
// stay in the history of the keyspace, and the goroutine that sends them reads them from an
// immutable view when the client is ready. A cursor cannot skip or repeat a revision, whatever
// happens to the node in between.
//
// If every watch examined every change, the work would be the product of the two. So one
// dispatcher (Hub.Run) examines each change once, finds the matching watches in an index, and
// appends them to the queue of their Stream. The reader of the stream takes the watches from that
// queue in turn. A watch is in one of three states:
//
//	state     in the index  in the queue  unreported changes
//	synced    yes           no            none
//	notified  yes           yes           only in the revision of its cursor
//	behind    no            yes           in any revision from its cursor on
//
//	from      event                                        to
//	(new)     it starts after the dispatched revision      synced
//	(new)     it starts in the history                     behind
//	synced    a change matches                             notified
//	notified  a change of a later revision matches         behind
//	notified  the reader takes it                          synced
//	behind    the reader takes it                          synced
//	synced    the reader's batch was full                  behind
//	any       it needs revisions that have been discarded  behind, and then it ends as compacted
//
// The cursor of a synced watch advances implicitly with the dispatcher, so compaction never
// overtakes a watch on a quiet key. A watch whose client does not read leaves the index at its
// second change and costs nothing from then on.
//
// The view of a node does not always advance in small steps. After the installation of a snapshot
// it may lack revisions that the dispatcher has not seen; the watches that may have missed a change
// end as compacted. While a node rebuilds its data, the view goes back; the cursors stay where they
// are, and the watches are silent until the node has caught up.
package watch
