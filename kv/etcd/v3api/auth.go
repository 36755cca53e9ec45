package v3api

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"pingd/kv/etcd/access"
)

func (a *API) authenticate(c *call, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if err := a.store.Ready(c); err != nil {
		return nil, err
	}
	token, err := a.auth.Login(access.WithPeer(c, c.conn.Addr), r.Name, r.Password)
	if err != nil {
		return nil, err
	}
	c.conn.Admit()
	return &pb.AuthenticateResponse{Header: a.currentHeader(), Token: token}, nil
}

func (a *API) reportAuthStatus(c *call, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	if err := a.store.Ready(c); err != nil {
		return nil, err
	}
	// A change of the users invalidates no tokens, so their revision stays at etcd's initial value.
	return &pb.AuthStatusResponse{Header: a.currentHeader(), Enabled: a.auth.Enabled(), AuthRevision: 1}, nil
}
