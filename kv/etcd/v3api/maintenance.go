package v3api

import (
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"pingd/kv/etcd/access"
	"pingd/kv/etcd/store"
)

func (a *API) listMembers(c *call, r *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	if _, err := a.view(c, !r.Linearizable); err != nil && !errors.Is(err, store.ErrDiverged) {
		return nil, err
	}
	response := &pb.MemberListResponse{Header: a.header(0)}
	for _, m := range a.store.Members() {
		member := &pb.Member{ID: m.ID, Name: m.Name, PeerURLs: []string{m.PeerURL}, IsLearner: m.Learner}
		if m.ClientURL != "" {
			member.ClientURLs = []string{m.ClientURL}
		}
		response.Members = append(response.Members, member)
	}
	return response, nil
}

func (a *API) reportStatus(*call, *pb.StatusRequest) (*pb.StatusResponse, error) {
	header := a.currentHeader()
	stats := a.store.Current().Stats()
	response := &pb.StatusResponse{
		Header:         header,
		Version:        ServerVersion,
		StorageVersion: ClusterVersion,
		RaftTerm:       header.RaftTerm,
		DbSize:         max(stats.Bytes+stats.HistoryBytes, 1), // etcdctl divides by it
		DbSizeQuota:    stats.Quota,
		DowngradeInfo:  &pb.DowngradeInfo{},
	}
	response.DbSizeInUse = response.DbSize
	response.RaftIndex, response.RaftAppliedIndex = a.store.Indexes()
	for _, member := range a.store.Members() {
		if member.Leader {
			response.Leader = member.ID
		}
		if member.ID == header.MemberId {
			response.IsLearner = member.Learner
		}
	}
	if response.Leader == 0 {
		response.Errors = append(response.Errors, rpctypes.ErrNoLeader.Error())
	}
	if stats.Full {
		response.Errors = append(response.Errors, fmt.Sprintf("memberID:%d alarm:NOSPACE", header.MemberId))
	}
	return response, nil
}

// alarm lists the alarms. They follow from the state of the node and end with their cause, so
// disarming them succeeds and changes nothing.
func (a *API) alarm(c *call, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	if r.Action != pb.AlarmRequest_GET && !c.client.MayAdminister() {
		return nil, access.ErrPermissionDenied
	}
	if r.Action == pb.AlarmRequest_ACTIVATE {
		return nil, status.Error(codes.Unimplemented, "pingd raises and clears its alarms by itself; see pingd status")
	}
	response := &pb.AlarmResponse{Header: a.currentHeader()}
	if r.Action != pb.AlarmRequest_GET {
		return response, nil
	}

	active := pb.AlarmType_NONE
	switch view, err := a.store.Linearizable(c); {
	case errors.Is(err, store.ErrDiverged):
		active = pb.AlarmType_CORRUPT
	case err != nil:
		return nil, err
	case view.Stats().Full:
		active = pb.AlarmType_NOSPACE
	}
	if active != pb.AlarmType_NONE && (r.Alarm == pb.AlarmType_NONE || r.Alarm == active) {
		response.Alarms = []*pb.AlarmMember{{MemberID: response.Header.MemberId, Alarm: active}}
	}
	return response, nil
}

// defragment has nothing to do, because compaction frees the memory of old revisions.
func (a *API) defragment(*call, *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	return &pb.DefragmentResponse{Header: a.currentHeader()}, nil
}

func (a *API) hash(c *call, _ *pb.HashRequest) (*pb.HashResponse, error) {
	response, err := a.hashKV(c, &pb.HashKVRequest{})
	if err != nil {
		return nil, err
	}
	return &pb.HashResponse{Header: response.Header, Hash: response.Hash}, nil
}

func (a *API) hashKV(c *call, r *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	view, err := a.store.Serializable(c)
	if err != nil {
		return nil, err
	}
	if err := a.scans.take(c); err != nil {
		return nil, err
	}
	defer a.scans.release()
	response := &pb.HashKVResponse{Header: a.header(view.Revision()), HashRevision: r.Revision, CompactRevision: view.Compacted()}
	if r.Revision <= 0 {
		response.HashRevision = view.Revision()
	}
	if view.Compacted() == 0 {
		response.CompactRevision = -1 // etcd's value before the first compaction
	}
	response.Hash, err = view.Hash(response.HashRevision)
	return response, err
}

func (a *API) moveLeader(c *call, r *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	self := a.store.Header().MemberID
	members := a.store.Members()
	if !slices.ContainsFunc(members, func(m store.Member) bool { return m.ID == self && m.Leader }) {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	if !slices.ContainsFunc(members, func(m store.Member) bool { return m.ID == r.TargetID && !m.Learner }) {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	if r.TargetID != self {
		if err := a.store.MoveLeader(c, r.TargetID); err != nil {
			return nil, err
		}
	}
	return &pb.MoveLeaderResponse{Header: a.currentHeader()}, nil
}
