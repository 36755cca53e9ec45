package v3api

import (
	"context"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
)

// audience says who may call a method.
type audience uint8

const (
	everyone       audience = iota // the call needs no credentials
	users                          // the handler checks the permissions for the keys, if there are any
	administrators                 // access.Client.MayAdminister must hold
)

// method is one method of a service. Either unary or stream is set.
type method struct {
	service, name string
	audience      audience
	unary         func(c *call, decode func(any) error) (proto.Message, error)
	stream        func(c *call) error
	clientStreams bool

	results [codes.Unauthenticated + 1]atomic.Int64 // finished calls by status code
}

// These texts tell what to do instead of a call that pingd refuses.
const (
	useJoin      = "start the new node with --join=HOST, where HOST is a store node"
	useRemove    = "use pingd remove NAME; pingd members lists the names"
	useRestart   = "restart the node with its new address, or use pingd replace OLD NEW"
	usePromotion = "a new node becomes a voter by itself once it has caught up; see pingd members"
	useSecret    = "authentication is on exactly if the store has a secret (--secret-file)"
	useSetUser   = "use pingd redis-cli ACL SETUSER NAME on '>PASSWORD' '~PREFIX*' +@all"
	useGetUser   = "use pingd redis-cli ACL GETUSER NAME"
	useListUsers = "use pingd redis-cli ACL LIST"
	useDelUser   = "use pingd redis-cli ACL DELUSER NAME"
	useUserRules = "there are no roles, and each user has its own rules: " + useSetUser
	useBackup    = "use pingd backup, and pingd restore on a new cluster"
)

func (a *API) listMethods() []*method {
	return []*method{
		unary(pb.KV_Range_FullMethodName, users, a.rangeKeys),
		serverStream(pb.KV_RangeStream_FullMethodName, users, a.streamRange),
		unary(pb.KV_Put_FullMethodName, users, a.put),
		unary(pb.KV_DeleteRange_FullMethodName, users, a.deleteRange),
		unary(pb.KV_Txn_FullMethodName, users, a.txn),
		unary(pb.KV_Compact_FullMethodName, users, a.compact),

		// Clients expect a refusal for each watch, not for the stream.
		duplexStream(pb.Watch_Watch_FullMethodName, everyone, a.serveWatches),

		unary(pb.Lease_LeaseGrant_FullMethodName, users, a.grantLease),
		unary(pb.Lease_LeaseRevoke_FullMethodName, users, a.revokeLease),
		duplexStream(pb.Lease_LeaseKeepAlive_FullMethodName, users, a.keepLeasesAlive),
		unary(pb.Lease_LeaseTimeToLive_FullMethodName, users, a.describeLease),
		unary(pb.Lease_LeaseLeases_FullMethodName, users, a.listLeases),

		unary(v3lockpb.Lock_Lock_FullMethodName, users, a.lock),
		unary(v3lockpb.Lock_Unlock_FullMethodName, users, a.unlock),
		unary(v3electionpb.Election_Campaign_FullMethodName, users, a.campaign),
		unary(v3electionpb.Election_Proclaim_FullMethodName, users, a.proclaim),
		unary(v3electionpb.Election_Leader_FullMethodName, users, a.getElected),
		serverStream(v3electionpb.Election_Observe_FullMethodName, users, a.observeElection),
		unary(v3electionpb.Election_Resign_FullMethodName, users, a.resign),

		// Patroni lists the members before it authenticates.
		unary(pb.Cluster_MemberList_FullMethodName, everyone, a.listMembers),
		refused(pb.Cluster_MemberAdd_FullMethodName, useJoin),
		refused(pb.Cluster_MemberRemove_FullMethodName, useRemove),
		refused(pb.Cluster_MemberUpdate_FullMethodName, useRestart),
		refused(pb.Cluster_MemberPromote_FullMethodName, usePromotion),

		unary(pb.Maintenance_Status_FullMethodName, users, a.reportStatus),
		unary(pb.Maintenance_Alarm_FullMethodName, users, a.alarm),
		unary(pb.Maintenance_Defragment_FullMethodName, administrators, a.defragment),
		unary(pb.Maintenance_Hash_FullMethodName, administrators, a.hash),
		unary(pb.Maintenance_HashKV_FullMethodName, administrators, a.hashKV),
		unary(pb.Maintenance_MoveLeader_FullMethodName, administrators, a.moveLeader),
		serverStream(pb.Maintenance_Snapshot_FullMethodName, administrators, a.sendSnapshot),
		refused(pb.Maintenance_Downgrade_FullMethodName, useBackup),

		unary(pb.Auth_Authenticate_FullMethodName, everyone, a.authenticate),
		unary(pb.Auth_AuthStatus_FullMethodName, everyone, a.reportAuthStatus),
		refused(pb.Auth_AuthEnable_FullMethodName, useSecret),
		refused(pb.Auth_AuthDisable_FullMethodName, useSecret),
		refused(pb.Auth_UserAdd_FullMethodName, useSetUser),
		refused(pb.Auth_UserGet_FullMethodName, useGetUser),
		refused(pb.Auth_UserList_FullMethodName, useListUsers),
		refused(pb.Auth_UserDelete_FullMethodName, useDelUser),
		refused(pb.Auth_UserChangePassword_FullMethodName, "use pingd redis-cli ACL SETUSER NAME resetpass '>PASSWORD'"),
		refused(pb.Auth_UserGrantRole_FullMethodName, useUserRules),
		refused(pb.Auth_UserRevokeRole_FullMethodName, useUserRules),
		refused(pb.Auth_RoleAdd_FullMethodName, useUserRules),
		refused(pb.Auth_RoleGet_FullMethodName, useUserRules),
		refused(pb.Auth_RoleList_FullMethodName, useUserRules),
		refused(pb.Auth_RoleDelete_FullMethodName, useUserRules),
		refused(pb.Auth_RoleGrantPermission_FullMethodName, useUserRules),
		refused(pb.Auth_RoleRevokePermission_FullMethodName, useUserRules),

		unary(grpc_health_v1.Health_Check_FullMethodName, everyone, a.checkHealth),
		serverStream(grpc_health_v1.Health_Watch_FullMethodName, everyone, a.watchHealth),
	}
}

// newMethod returns a method without a handler. fullName has the form /service/method.
func newMethod(fullName string, who audience) *method {
	service, name, _ := strings.Cut(fullName[1:], "/")
	return &method{service: service, name: name, audience: who}
}

func unary[Req any, Resp proto.Message](fullName string, who audience, handle func(*call, *Req) (Resp, error)) *method {
	m := newMethod(fullName, who)
	m.unary = func(c *call, decode func(any) error) (proto.Message, error) {
		request := new(Req)
		if err := c.readRequest(decode, any(request).(proto.Message)); err != nil {
			return nil, err
		}
		return handle(c, request)
	}
	return m
}

func serverStream[Req any](fullName string, who audience, handle func(*call, *Req) error) *method {
	m := newMethod(fullName, who)
	m.stream = func(c *call) error {
		request := new(Req)
		if err := c.stream.RecvMsg(request); err != nil {
			return err
		}
		return handle(c, request)
	}
	return m
}

func duplexStream(fullName string, who audience, handle func(*call) error) *method {
	m := newMethod(fullName, who)
	m.stream = handle
	m.clientStreams = true
	return m
}

func refused(fullName, advice string) *method {
	name := fullName[strings.LastIndexByte(fullName, '/')+1:]
	return unary(fullName, everyone, func(*call, *emptypb.Empty) (*emptypb.Empty, error) {
		return nil, status.Errorf(codes.Unimplemented, "pingd does not support %s: %s", name, advice)
	})
}

// Register registers all services with a transport.
func (a *API) Register(transport grpc.ServiceRegistrar) {
	services := map[string]*grpc.ServiceDesc{}
	for _, m := range a.methods {
		service := services[m.service]
		if service == nil {
			service = &grpc.ServiceDesc{ServiceName: m.service}
			services[m.service] = service
		}
		if m.unary != nil {
			service.Methods = append(service.Methods, grpc.MethodDesc{MethodName: m.name, Handler: a.unaryHandler(m)})
			continue
		}
		service.Streams = append(service.Streams, grpc.StreamDesc{
			StreamName:    m.name,
			Handler:       a.streamHandler(m),
			ServerStreams: true,
			ClientStreams: m.clientStreams,
		})
	}
	for _, service := range services {
		transport.RegisterService(service, nil)
	}
}

func (a *API) unaryHandler(m *method) grpc.MethodHandler {
	return func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (_ any, err error) {
		c := &call{Context: ctx}
		defer a.finish(c, m, &err)
		if err := a.begin(c, m); err != nil {
			return nil, err
		}
		message, err := m.unary(c, decode)
		if err != nil {
			return nil, err
		}
		if err := c.reserveResponse(message); err != nil {
			return nil, err
		}
		c.response.Message = message
		return &c.response, nil
	}
}

func (a *API) streamHandler(m *method) grpc.StreamHandler {
	return func(_ any, stream grpc.ServerStream) (err error) {
		c := &call{Context: stream.Context(), stream: stream}
		defer a.finish(c, m, &err)
		a.endWithServer(c)
		if err := a.begin(c, m); err != nil {
			return err
		}
		return m.stream(c)
	}
}
