package gateway

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// methodsByPath maps each path, without its prefix, to the full name of a gRPC method.
var methodsByPath = map[string]string{
	"kv/range":       pb.KV_Range_FullMethodName,
	"kv/put":         pb.KV_Put_FullMethodName,
	"kv/deleterange": pb.KV_DeleteRange_FullMethodName,
	"kv/txn":         pb.KV_Txn_FullMethodName,
	"kv/compaction":  pb.KV_Compact_FullMethodName,

	"watch": pb.Watch_Watch_FullMethodName,

	"lease/grant":         pb.Lease_LeaseGrant_FullMethodName,
	"lease/revoke":        pb.Lease_LeaseRevoke_FullMethodName,
	"kv/lease/revoke":     pb.Lease_LeaseRevoke_FullMethodName,
	"lease/keepalive":     pb.Lease_LeaseKeepAlive_FullMethodName,
	"lease/timetolive":    pb.Lease_LeaseTimeToLive_FullMethodName,
	"kv/lease/timetolive": pb.Lease_LeaseTimeToLive_FullMethodName,
	"lease/leases":        pb.Lease_LeaseLeases_FullMethodName,
	"kv/lease/leases":     pb.Lease_LeaseLeases_FullMethodName,

	"cluster/member/add":     pb.Cluster_MemberAdd_FullMethodName,
	"cluster/member/remove":  pb.Cluster_MemberRemove_FullMethodName,
	"cluster/member/update":  pb.Cluster_MemberUpdate_FullMethodName,
	"cluster/member/list":    pb.Cluster_MemberList_FullMethodName,
	"cluster/member/promote": pb.Cluster_MemberPromote_FullMethodName,

	"maintenance/alarm":               pb.Maintenance_Alarm_FullMethodName,
	"maintenance/status":              pb.Maintenance_Status_FullMethodName,
	"maintenance/defragment":          pb.Maintenance_Defragment_FullMethodName,
	"maintenance/hash":                pb.Maintenance_Hash_FullMethodName,
	"maintenance/hashkv":              pb.Maintenance_HashKV_FullMethodName,
	"maintenance/snapshot":            pb.Maintenance_Snapshot_FullMethodName,
	"maintenance/transfer-leadership": pb.Maintenance_MoveLeader_FullMethodName,
	"maintenance/downgrade":           pb.Maintenance_Downgrade_FullMethodName,

	"auth/enable":        pb.Auth_AuthEnable_FullMethodName,
	"auth/disable":       pb.Auth_AuthDisable_FullMethodName,
	"auth/status":        pb.Auth_AuthStatus_FullMethodName,
	"auth/authenticate":  pb.Auth_Authenticate_FullMethodName,
	"auth/user/add":      pb.Auth_UserAdd_FullMethodName,
	"auth/user/get":      pb.Auth_UserGet_FullMethodName,
	"auth/user/list":     pb.Auth_UserList_FullMethodName,
	"auth/user/delete":   pb.Auth_UserDelete_FullMethodName,
	"auth/user/changepw": pb.Auth_UserChangePassword_FullMethodName,
	"auth/user/grant":    pb.Auth_UserGrantRole_FullMethodName,
	"auth/user/revoke":   pb.Auth_UserRevokeRole_FullMethodName,
	"auth/role/add":      pb.Auth_RoleAdd_FullMethodName,
	"auth/role/get":      pb.Auth_RoleGet_FullMethodName,
	"auth/role/list":     pb.Auth_RoleList_FullMethodName,
	"auth/role/delete":   pb.Auth_RoleDelete_FullMethodName,
	"auth/role/grant":    pb.Auth_RoleGrantPermission_FullMethodName,
	"auth/role/revoke":   pb.Auth_RoleRevokePermission_FullMethodName,

	"lock/lock":   v3lockpb.Lock_Lock_FullMethodName,
	"lock/unlock": v3lockpb.Lock_Unlock_FullMethodName,

	"election/campaign": v3electionpb.Election_Campaign_FullMethodName,
	"election/proclaim": v3electionpb.Election_Proclaim_FullMethodName,
	"election/leader":   v3electionpb.Election_Leader_FullMethodName,
	"election/observe":  v3electionpb.Election_Observe_FullMethodName,
	"election/resign":   v3electionpb.Election_Resign_FullMethodName,
}
