//go:build e2e

package etcd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// object is a decoded JSON object. Responses of both transports are compared in this form.
type object = map[string]any

// transport is the way in which a request reaches a server.
type transport string

const (
	overGRPC transport = "gRPC"
	overJSON transport = "JSON"
)

// method describes a call of etcd's API.
type method struct {
	grpcName, jsonPath string
	response           proto.Message // an empty one
}

func methodOf(request proto.Message) method {
	switch request.(type) {
	case *pb.RangeRequest:
		return method{"KV/Range", "kv/range", &pb.RangeResponse{}}
	case *pb.PutRequest:
		return method{"KV/Put", "kv/put", &pb.PutResponse{}}
	case *pb.DeleteRangeRequest:
		return method{"KV/DeleteRange", "kv/deleterange", &pb.DeleteRangeResponse{}}
	case *pb.TxnRequest:
		return method{"KV/Txn", "kv/txn", &pb.TxnResponse{}}
	case *pb.CompactionRequest:
		return method{"KV/Compact", "kv/compaction", &pb.CompactionResponse{}}
	case *pb.LeaseGrantRequest:
		return method{"Lease/LeaseGrant", "lease/grant", &pb.LeaseGrantResponse{}}
	case *pb.LeaseRevokeRequest:
		return method{"Lease/LeaseRevoke", "lease/revoke", &pb.LeaseRevokeResponse{}}
	case *pb.LeaseTimeToLiveRequest:
		return method{"Lease/LeaseTimeToLive", "lease/timetolive", &pb.LeaseTimeToLiveResponse{}}
	case *pb.LeaseKeepAliveRequest:
		return method{"Lease/LeaseKeepAlive", "lease/keepalive", &pb.LeaseKeepAliveResponse{}}
	case *pb.LeaseLeasesRequest:
		return method{"Lease/LeaseLeases", "lease/leases", &pb.LeaseLeasesResponse{}}
	case *pb.WatchRequest:
		return method{"Watch/Watch", "watch", &pb.WatchResponse{}}
	}
	panic(fmt.Sprintf("no method takes a %T", request))
}

// gatewayFormat is the JSON format of etcd's gateway.
var gatewayFormat = protojson.MarshalOptions{UseProtoNames: true}

// endpoint is one of the two servers of a comparison.
type endpoint struct {
	name, addr string
	grpc       *grpc.ClientConn
	http       *http.Client
}

func newEndpoint(t *testing.T, name, addr string) *endpoint {
	t.Helper()
	e := &endpoint{name: name, addr: addr, grpc: dialGRPC(t, addr), http: &http.Client{Transport: &http.Transport{}}}
	t.Cleanup(e.http.CloseIdleConnections)
	return e
}

// receiver returns the next response of a call. An error of the server is a response too, with the
// fields "code" and "message".
type receiver func() (object, error)

// send begins a call, which ends with ctx.
func (e *endpoint) send(ctx context.Context, via transport, request proto.Message) (receiver, error) {
	if via == overJSON {
		return e.sendJSON(ctx, request)
	}
	called := methodOf(request)
	_, isWatch := request.(*pb.WatchRequest)
	// On the wire, a unary call is a stream with one message in each direction.
	stream, err := e.grpc.NewStream(ctx, &grpc.StreamDesc{ClientStreams: isWatch, ServerStreams: true}, "/etcdserverpb."+called.grpcName)
	if err != nil {
		return nil, err
	}
	if err := stream.SendMsg(request); err != nil && err != io.EOF { // after EOF, RecvMsg has the status
		return nil, err
	}
	return func() (response object, err error) {
		if err := stream.RecvMsg(called.response); err != nil {
			return object{"code": float64(status.Code(err)), "message": status.Convert(err).Message()}, ctx.Err()
		}
		text, err := gatewayFormat.Marshal(called.response)
		if err == nil {
			err = json.Unmarshal(text, &response)
		}
		return response, err
	}, nil
}

func (e *endpoint) sendJSON(ctx context.Context, request proto.Message) (receiver, error) {
	body, err := gatewayFormat.Marshal(request)
	if err != nil {
		return nil, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+e.addr+"/v3/"+methodOf(request).jsonPath, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	reply, err := e.http.Do(post)
	if err != nil {
		return nil, err
	}
	var content io.Reader = reply.Body
	if _, isWatch := request.(*pb.WatchRequest); !isWatch { // reading to the end keeps the connection
		defer reply.Body.Close()
		all, err := io.ReadAll(reply.Body)
		if err != nil {
			return nil, err
		}
		content = bytes.NewReader(all)
	}
	decoder := json.NewDecoder(content)
	return func() (response object, err error) {
		if err := decoder.Decode(&response); err != nil {
			return nil, fmt.Errorf("response with status %s: %w", reply.Status, err)
		}
		response["http_status"] = reply.Status
		return response, nil
	}, nil
}

// payload returns the message within a response. The gateway wraps each message of a stream.
func payload(response object) object {
	if result, ok := response["result"].(object); ok {
		return result
	}
	return response
}

// eachObject calls visit for every object within a decoded JSON value, parents first.
func eachObject(value any, visit func(object)) {
	switch value := value.(type) {
	case object:
		visit(value)
		for _, child := range value {
			eachObject(child, visit)
		}
	case []any:
		for _, child := range value {
			eachObject(child, visit)
		}
	}
}
