package v3api

import (
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/watch"
)

// Clients recognize these errors by their text.
var (
	errNoLeaderKey = status.Error(codes.Unknown, `"leader" field must be provided`)
	errNotElected  = status.Error(codes.Unknown, "election: not leader")
	errNoneElected = status.Error(codes.Unknown, "election: no leader")
)

func (a *API) campaign(c *call, r *v3electionpb.CampaignRequest) (*v3electionpb.CampaignResponse, error) {
	elected, revision, err := a.acquire(c, r.Name, r.Lease, r.Value)
	if err != nil {
		return nil, err
	}
	leader := &v3electionpb.LeaderKey{Name: r.Name, Key: elected.Key, Rev: elected.CreateRevision, Lease: elected.Lease}
	return &v3electionpb.CampaignResponse{Header: a.header(revision), Leader: leader}, nil
}

func (a *API) proclaim(c *call, r *v3electionpb.ProclaimRequest) (*v3electionpb.ProclaimResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderKey
	}
	if r.Leader.Rev == 0 {
		return nil, errNotElected // the comparison would hold for an absent key
	}
	put := mvcc.Op{Put: &mvcc.Put{Key: r.Leader.Key, Value: r.Value, Lease: r.Leader.Lease, IgnoreLease: r.Leader.Lease == 0}}
	response, err := a.writeOp(c, r, mvcc.Op{Txn: ifCreatedAt(r.Leader.Key, r.Leader.Rev, put)})
	if err != nil {
		return nil, err
	}
	if !response.Txn.Succeeded {
		return nil, errNotElected
	}
	return &v3electionpb.ProclaimResponse{Header: a.header(response.Revision)}, nil
}

func (a *API) resign(c *call, r *v3electionpb.ResignRequest) (*v3electionpb.ResignResponse, error) {
	if r.Leader == nil {
		return nil, errNoLeaderKey
	}
	response, err := a.write(c, deleteIfCreatedAt(r.Leader.Key, r.Leader.Rev))
	if err != nil {
		return nil, err
	}
	return &v3electionpb.ResignResponse{Header: a.header(response.Revision)}, nil
}

// findElected returns the first key of a queue at a revision, or nil if the queue is empty.
func (a *API) findElected(c *call, view *mvcc.View, queue mvcc.KeyRange, revision int64) (*mvcc.KeyValue, error) {
	if !c.client.MayRead(queue) {
		return nil, access.ErrPermissionDenied
	}
	first := &mvcc.Range{KeyRange: queue, Revision: revision, SortTarget: mvcc.ByCreateRevision, SortOrder: mvcc.Ascending, Limit: 1}
	result, err := a.evaluate(c, view, &mvcc.Op{Range: first})
	if err != nil || len(result.Range.KVs) == 0 {
		return nil, err
	}
	return result.Range.KVs[0], nil
}

func (a *API) getElected(c *call, r *v3electionpb.LeaderRequest) (*v3electionpb.LeaderResponse, error) {
	view, err := a.store.Linearizable(c)
	if err != nil {
		return nil, err
	}
	elected, err := a.findElected(c, view, queueKeys(r.Name), view.Revision())
	if err != nil {
		return nil, err
	}
	if elected == nil {
		return nil, errNoneElected
	}
	return &v3electionpb.LeaderResponse{Header: a.header(view.Revision()), Kv: encodeKey(elected)}, nil
}

// observeElection sends the elected key, and then each new key or value. If the client falls behind
// a compaction, it continues with the oldest state that is left.
func (a *API) observeElection(c *call, r *v3electionpb.LeaderRequest) error {
	queue := queueKeys(r.Name)
	var reported *mvcc.KeyValue
	reportAt := func(revision int64) error {
		view := a.store.Current()
		revision = max(revision, view.Compacted())
		elected, err := a.findElected(c, view, queue, revision)
		if err != nil || elected == nil {
			return err
		}
		if reported != nil && reported.ModRevision == elected.ModRevision && string(reported.Key) == string(elected.Key) {
			return nil
		}
		reported = elected
		return c.send(inflight.Events, &v3electionpb.LeaderResponse{Header: a.header(revision), Kv: encodeKey(elected)})
	}

	view, err := a.store.Linearizable(c)
	if err != nil {
		return err
	}
	stream := a.hub.NewStream()
	defer stream.Close()
	for start := view.Revision(); ; {
		if err := reportAt(start); err != nil {
			return err
		}
		if err := stream.Add(0, watch.Options{Range: queue, Start: start + 1}); err != nil {
			return err
		}
		if start, err = forEachRevision(c, stream, reportAt); err != nil {
			return err
		}
	}
}

// forEachRevision calls visit with each revision that has events, until the only watch of the
// stream has fallen behind a compaction. It returns the revision of that compaction.
func forEachRevision(c *call, stream *watch.Stream, visit func(revision int64) error) (compacted int64, err error) {
	var visited int64
	for {
		batch, err := stream.Next(c)
		if err != nil || batch.Compacted != 0 {
			return batch.Compacted, err
		}
		for _, event := range batch.Events {
			if event.KV.ModRevision == visited {
				continue
			}
			visited = event.KV.ModRevision
			if err := visit(visited); err != nil {
				return 0, err
			}
		}
	}
}
