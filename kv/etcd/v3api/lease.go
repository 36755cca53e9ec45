package v3api

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
)

// maxRenewals is the number of keepalive requests of one stream that can share a log entry.
const maxRenewals = 512

func (a *API) grantLease(c *call, r *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	response, err := a.write(c, &mvcc.Request{Grant: &mvcc.Grant{ID: r.ID, TTL: r.TTL}})
	if err != nil {
		return nil, err
	}
	lease := response.Leases[0]
	return &pb.LeaseGrantResponse{Header: a.header(response.Revision), ID: lease.ID, TTL: lease.TTL}, nil
}

func (a *API) revokeLease(c *call, r *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	response, err := a.write(c, &mvcc.Request{Revoke: &mvcc.Revoke{ID: r.ID}})
	if err != nil {
		return nil, err
	}
	return &pb.LeaseRevokeResponse{Header: a.header(response.Revision)}, nil
}

// keepLeasesAlive renews leases until the client closes the stream. The requests that arrive while
// one renewal is being committed share the next one.
func (a *API) keepLeasesAlive(c *call) error {
	incoming := receive[pb.LeaseKeepAliveRequest](c, maxRenewals)
	for {
		select {
		case <-c.Done():
			return c.Err()
		case first, ok := <-incoming.requests:
			if !ok {
				return incoming.err
			}
			ids := []int64{first.ID}
			for range min(len(incoming.requests), maxRenewals-1) {
				ids = append(ids, (<-incoming.requests).ID)
			}
			if err := a.renewLeases(c, ids); err != nil {
				return err
			}
		}
	}
}

func (a *API) renewLeases(c *call, ids []int64) error {
	response, err := a.write(c, &mvcc.Request{Renew: &mvcc.Renew{IDs: ids}})
	if err != nil {
		return err
	}
	header := a.header(response.Revision)
	for i, lease := range response.Leases {
		if err := c.send(inflight.Ordinary, &pb.LeaseKeepAliveResponse{Header: header, ID: ids[i], TTL: lease.TTL}); err != nil {
			return err
		}
	}
	return nil
}

func (a *API) describeLease(c *call, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	view, err := a.store.Linearizable(c)
	if err != nil {
		return nil, err
	}
	response := &pb.LeaseTimeToLiveResponse{Header: a.header(view.Revision()), ID: r.ID, TTL: -1}
	lease, found := view.Lease(r.ID)
	if !found {
		return response, nil
	}
	response.GrantedTTL = lease.TTL
	response.TTL = min(max((lease.Deadline-a.store.Now())/1000, 0), lease.TTL)
	if !r.Keys {
		return response, nil
	}

	var size int64
	for key := range view.LeaseKeys(r.ID) {
		if !c.client.MayRead(mvcc.KeyRange{Key: key}) {
			return nil, access.ErrPermissionDenied
		}
		size += int64(keyOverhead + len(key))
	}
	if err := a.reserve(c, size); err != nil {
		return nil, err
	}
	for key := range view.LeaseKeys(r.ID) {
		response.Keys = append(response.Keys, key)
	}
	return response, nil
}

// listLeases lists the leases whose keys the client may read.
func (a *API) listLeases(c *call, _ *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	view, err := a.store.Linearizable(c)
	if err != nil {
		return nil, err
	}
	if err := a.reserve(c, view.Stats().Leases*keyOverhead); err != nil {
		return nil, err
	}
	readsAll := !c.client.Restricted()
	response := &pb.LeaseLeasesResponse{Header: a.header(view.Revision())}
	for lease := range view.Leases() {
		if readsAll || mayReadLease(c.client, view, lease.ID) {
			response.Leases = append(response.Leases, &pb.LeaseStatus{ID: lease.ID})
		}
	}
	return response, nil
}

func mayReadLease(client access.Client, view *mvcc.View, id int64) bool {
	for key := range view.LeaseKeys(id) {
		if !client.MayRead(mvcc.KeyRange{Key: key}) {
			return false
		}
	}
	return true
}
