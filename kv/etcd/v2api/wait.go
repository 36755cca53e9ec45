package v2api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/watch"
)

// serveWait responds with the next event at a path, or with all further events if req.stream is set.
//
// As in etcd, the headers are sent at once, so a later failure can only end the response with an
// empty body. Clients then repeat the request and get the error.
func (h *handler) serveWait(ctx context.Context, w http.ResponseWriter, client access.Client, req *keysRequest) error {
	permitted := func() bool {
		if req.recursive {
			return client.MayRead(below(req.path))
		}
		return mayUse(client.MayRead, req.path)
	}
	if !permitted() {
		return errUnauthorized
	}
	t, err := h.readTree(ctx, false)
	if err != nil {
		return err
	}
	from := req.waitIndex
	if from == 0 {
		from = t.Revision() + 1
	}
	if from < t.Compacted() {
		cause := fmt.Sprintf("the requested history has been cleared [%d/%d]", t.Compacted(), from)
		return newError(indexCleared, cause, t.Revision())
	}
	stream, err := h.watchPath(req, from)
	if err != nil {
		return err
	}
	defer func() { stream.Close() }()

	h.setHeaders(w, t.Revision())
	out := deadlineWriter{w}
	for out.flush() == nil {
		revision, changes := nextRevision(ctx, stream)
		if revision == 0 || !permitted() {
			break
		}
		current := tree{h.store.Current()}
		events := current.eventsOf(revision, changes, req, h.store.Now())
		if !req.stream {
			events = current.preferRegistry(events)
		}
		for _, e := range events {
			if !e.Node.Dir && !client.MayRead(single(e.Node.Key)) {
				continue
			}
			if e.PrevNode != nil && !e.PrevNode.Dir && !client.MayRead(single(e.PrevNode.Key)) {
				e.PrevNode = nil // a file that a directory has replaced
			}
			if json.NewEncoder(out).Encode(e) != nil || !req.stream {
				return nil
			}
		}
		stream.Close()
		next, err := h.watchPath(req, revision+1)
		if err != nil {
			break
		}
		stream = next
	}
	return nil
}

// watchedPrefixes are the parts of the keyspace in which a wait has a watch: files and markers.
var watchedPrefixes = [...]string{"", MarkerPrefix}

// watchPath returns a stream that reports the changes of files and markers at a path. For a
// recursive wait, it also reports some siblings, such as /a-b for /a.
func (h *handler) watchPath(req *keysRequest, from int64) (*watch.Stream, error) {
	stream := h.hub.NewStream()
	for id, prefix := range watchedPrefixes {
		r := single(prefix + req.path)
		if req.recursive {
			r.End = below(prefix + req.path).End
		}
		// A wait counts as one watch.
		opts := watch.Options{Range: r, Start: from, PrevKV: true, OneRevision: true, Internal: prefix == MarkerPrefix}
		if err := stream.Add(int64(id), opts); err != nil {
			stream.Close()
			return nil, err
		}
	}
	return stream, nil
}

// nextRevision returns the earliest revision that any watch of the stream reports, with its changes.
// It returns 0 if ctx is done or the history has been compacted. It uses up the stream.
func nextRevision(ctx context.Context, stream *watch.Stream) (earliest int64, changes []mvcc.Event) {
	for range watchedPrefixes {
		batch, err := stream.Next(ctx)
		if err != nil || batch.Compacted != 0 {
			return 0, nil
		}
		if batch.ID == watch.AllWatches {
			break
		}
		switch revision := batch.Events[0].KV.ModRevision; {
		case earliest == 0 || revision < earliest:
			earliest, changes = revision, batch.Events
		case revision == earliest:
			changes = append(changes, batch.Events...)
		}
		// Watches are not ordered among each other. The notification proves that the other watch has
		// nothing earlier.
		stream.Cancel(batch.ID)
		stream.RequestProgress(earliest)
	}
	return earliest, changes
}

// eventsOf translates the changes of one revision into the events that a wait reports.
func (t tree) eventsOf(revision int64, changes []mvcc.Event, req *keysRequest, now int64) []event {
	if subject := t.subjectOf(revision); subject != nil {
		if dir, isMarker := strings.CutPrefix(string(subject.Key), MarkerPrefix); isMarker {
			removesPath := subject.Deleted() && within(req.path, dir)
			if subject.Cause == mvcc.Refreshed || !removesPath && !req.observes(dir) {
				return nil
			}
			previous := entry{path: dir, dir: true, kv: t.Previous(subject)}
			for _, change := range changes {
				if string(change.KV.Key) == dir && !subject.Deleted() {
					previous = entry{path: dir, kv: change.Prev} // the directory replaces a file
				}
			}
			return []event{t.eventOf(entry{path: dir, dir: true, kv: subject}, previous, now)}
		}
	}
	var events []event
	for _, change := range changes {
		p := string(change.KV.Key)
		if change.KV.Cause != mvcc.Refreshed && req.observes(p) {
			events = append(events, t.eventOf(entry{path: p, kv: change.KV}, entry{path: p, kv: change.Prev}, now))
		}
	}
	return events
}

// preferRegistry reorders the events of a revision for a wait that reports only one of them. confd
// waits at the root and ignores events about other keys than its own, so it would keep a backend that
// has ended together with another key.
func (t tree) preferRegistry(events []event) []event {
	prefixes := t.Settings().Bridged
	for i, e := range events {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(e.Node.Key, prefix) }) {
			events[0], events[i] = e, events[0]
			break
		}
	}
	return events
}

// subjectOf returns the first change of a revision, or nil if the tree does not have the revision.
func (t tree) subjectOf(revision int64) *mvcc.KeyValue {
	for kv := range t.Changes(revision) {
		if kv.ModRevision != revision {
			break
		}
		return kv
	}
	return nil
}

// observes reports whether a wait reports the changes at a path. A recursive wait does not look into
// hidden directories.
func (r *keysRequest) observes(p string) bool {
	if !addressable(p) || !within(p, r.path) {
		return false
	}
	rest := p[len(withSlash(r.path))-1:]
	return rest == "" || r.recursive && !strings.Contains(rest, "/_")
}

// eventOf describes a change. previous.kv is nil if there was no entry, or if it has been compacted.
func (t tree) eventOf(changed, previous entry, now int64) event {
	e := event{Action: actionOf(changed.kv.Cause, changed.kv.Deleted()), Node: t.describe(changed, now)}
	e.Node.ModifiedIndex = changed.kv.ModRevision
	if previous.kv != nil {
		e.PrevNode = t.describe(previous, now)
	}
	if changed.kv.Deleted() {
		e.Node.Value = nil
		if previous.kv != nil {
			e.Node.CreatedIndex = previous.kv.CreateRevision
		}
	}
	return e
}
