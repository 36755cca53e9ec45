package v3api

import (
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

const (
	// noWatchID is the ID in the response to a watch that was refused.
	noWatchID = -1

	// fragmentSize limits the events in one response to a watch that allows fragments.
	fragmentSize = 1 << 20
)

var errReservedWatchID = errors.New("pingd: the watch ID -1 is reserved")

// watchSession serves one stream of the Watch service. A single goroutine handles the requests and
// sends all responses. So "created" precedes the events of a watch, and no event follows "canceled".
// While the client does not read, that goroutine blocks with one response, and the watches fall
// behind without using more memory.
type watchSession struct {
	api     *API
	call    *call
	stream  *watch.Stream
	watches map[int64]sessionWatch
	nextID  int64 // the lowest ID that the server has not assigned yet
}

// sessionWatch is what a session must know about a watch in order to send its events.
type sessionWatch struct {
	keys     mvcc.KeyRange
	fragment bool
}

func (a *API) serveWatches(c *call) error {
	s := &watchSession{api: a, call: c, stream: a.hub.NewStream(), watches: map[int64]sessionWatch{}}
	defer s.stream.Close()
	err := s.run()
	if errors.Is(err, store.ErrNoLeader) && !c.requiresLeader() {
		// Clients give up their watches after "no leader", but resume them after a timeout.
		return rpctypes.ErrGRPCTimeout
	}
	return err
}

func (s *watchSession) run() error {
	c := s.call
	if err := s.api.store.Ready(c); err != nil {
		return err
	}
	incoming := receive[pb.WatchRequest](c, 1)
	requests := incoming.requests
	for {
		var err error
		select {
		case <-c.Done():
			err = c.Err()
		case request, ok := <-requests:
			if ok {
				err = s.handleRequest(request)
			} else {
				// The watches continue after the last request. Clients of the gateway rely on that.
				requests, err = nil, incoming.err
			}
		case <-s.stream.Ready():
			if batch, ok := s.stream.Poll(); ok {
				err = s.sendBatch(batch)
			}
		}
		if err != nil {
			return err
		}
	}
}

func (s *watchSession) handleRequest(request *pb.WatchRequest) error {
	switch r := request.RequestUnion.(type) {
	case *pb.WatchRequest_CreateRequest:
		return s.createWatch(r.CreateRequest)
	case *pb.WatchRequest_CancelRequest:
		return s.cancelWatch(r.CancelRequest.WatchId, "")
	case *pb.WatchRequest_ProgressRequest:
		s.stream.RequestProgress(s.api.store.Header().Revision)
	}
	return nil
}

func (s *watchSession) createWatch(r *pb.WatchCreateRequest) error {
	options := decodeWatch(r)
	if r.StartRevision < 0 {
		return s.refuseWatch(rpctypes.ErrCompacted)
	}
	if r.WatchId == noWatchID {
		return s.refuseWatch(errReservedWatchID)
	}
	if err := s.api.identify(s.call); errors.Is(err, access.ErrNoCredentials) || errors.Is(err, access.ErrInvalidToken) {
		return s.refuseWatch(s.api.toStatus(err))
	} else if err != nil {
		return err
	}
	if !s.call.client.MayRead(options.Range) {
		return s.refuseWatch(rpctypes.ErrGRPCPermissionDenied)
	}

	view, err := s.api.store.Serializable(s.call)
	if err != nil {
		return err
	}
	if options.Start == 0 {
		options.Start = view.Revision() + 1
	}
	id := r.WatchId
	if id == 0 {
		for s.stream.Has(s.nextID) {
			s.nextID++
		}
		id = s.nextID
	}
	if err := s.stream.Add(id, options); err != nil {
		return s.refuseWatch(err)
	}
	if r.WatchId == 0 {
		s.nextID++
	}
	s.watches[id] = sessionWatch{keys: options.Range, fragment: r.Fragment}
	return s.call.send(inflight.Events, &pb.WatchResponse{Header: s.api.header(view.Revision()), WatchId: id, Created: true})
}

func decodeWatch(r *pb.WatchCreateRequest) watch.Options {
	options := watch.Options{
		Range:          mvcc.KeyRange{Key: r.Key, End: r.RangeEnd},
		Start:          r.StartRevision,
		PrevKV:         r.PrevKv,
		ProgressNotify: r.ProgressNotify,
	}
	if len(r.Key) == 0 {
		options.Range.Key = []byte{0} // the lowest key
	}
	for _, filter := range r.Filters {
		switch filter {
		case pb.WatchCreateRequest_NOPUT:
			options.NoPut = true
		case pb.WatchCreateRequest_NODELETE:
			options.NoDelete = true
		}
	}
	return options
}

func (s *watchSession) refuseWatch(reason error) error {
	return s.call.send(inflight.Events, &pb.WatchResponse{
		Header:       s.api.currentHeader(),
		WatchId:      noWatchID,
		Created:      true,
		Canceled:     true,
		CancelReason: reason.Error(),
	})
}

// cancelWatch ends a watch. As in etcd, there is no response if the watch does not exist.
func (s *watchSession) cancelWatch(id int64, reason string) error {
	if !s.stream.Cancel(id) {
		return nil
	}
	delete(s.watches, id)
	return s.call.send(inflight.Events, &pb.WatchResponse{
		Header:       s.api.currentHeader(),
		WatchId:      id,
		Canceled:     true,
		CancelReason: reason,
	})
}

func (s *watchSession) sendBatch(batch watch.Batch) error {
	header := s.api.header(batch.Revision)
	if batch.Compacted != 0 {
		delete(s.watches, batch.ID)
		return s.call.send(inflight.Events, &pb.WatchResponse{Header: header, WatchId: batch.ID, Canceled: true, CompactRevision: batch.Compacted})
	}
	w := s.watches[batch.ID]
	if client := s.call.client; !client.Valid() {
		return access.ErrInvalidToken
	} else if len(batch.Events) > 0 && client.Restricted() && !client.MayRead(w.keys) {
		return s.cancelWatch(batch.ID, rpctypes.ErrGRPCPermissionDenied.Error()) // the user's rules have changed
	}

	for remaining := batch.Events; ; {
		count, size := measureResponse(remaining, w.fragment)
		reservation, err := s.call.conn.Account.Reserve(s.call, inflight.Events, size)
		if err != nil {
			return err
		}
		response := &pb.WatchResponse{
			Header:   header,
			WatchId:  batch.ID,
			Events:   make([]*mvccpb.Event, count),
			Fragment: count < len(remaining),
		}
		for i := range count {
			response.Events[i] = encodeEvent(remaining[i])
		}
		remaining = remaining[count:]
		err = s.call.stream.SendMsg(&Response{Message: response, Reservation: reservation})
		if err != nil || len(remaining) == 0 {
			return err
		}
	}
}

// measureResponse returns how many of the events go in the next response, and their size.
func measureResponse(events []mvcc.Event, fragment bool) (count int, size int64) {
	for _, event := range events {
		eventSize := keySize(event.KV, false) + keySize(event.Prev, false)
		if fragment && count > 0 && size+eventSize > fragmentSize {
			break
		}
		count++
		size += eventSize
	}
	return count, size
}
