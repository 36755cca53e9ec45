package etcd

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/grpclog"
	"google.golang.org/grpc/keepalive"

	"pingd/kv/etcd/v3api"
)

const (
	// maxStreams limits the concurrent calls on one connection; further calls wait in the client.
	// Some libraries open a stream for each watch.
	maxStreams = 10000

	// streamWorkers is the number of goroutines that are reused for calls, which saves growing a new
	// stack for each call. While all are busy, a call gets a goroutine of its own.
	streamWorkers = 128

	// Static windows switch off the pings with which gRPC measures the bandwidth. gRPC extends the
	// window of a stream when it reads a larger message.
	streamWindow     = 64 << 10
	connectionWindow = 4 << 20

	// Each connection has a read buffer, and borrows a write buffer while it writes.
	readBufferSize  = 8 << 10
	writeBufferSize = 32 << 10

	maxHeaderBytes = 64 << 10

	// A client may send a ping every minPingInterval, as in etcd. The server pings a client that has
	// been silent for pingInterval, and closes the connection after pingTimeout without a response.
	minPingInterval = 5 * time.Second
	pingInterval    = time.Minute
	pingTimeout     = 20 * time.Second
)

// By default, gRPC writes errors that clients can cause to standard error. Its logger is global and
// must be set before any other use of gRPC.
func init() { grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)) }

func (s *Server) newGRPCServer() *grpc.Server {
	server := grpc.NewServer(
		grpc.Creds(connCredentials{}),
		grpc.ForceServerCodecV2(newCodec()),
		//lint:ignore SA1019 The replacement is global, and also compresses responses.
		grpc.RPCDecompressor(gzipPassthrough{}),
		grpc.ConnectionTimeout(greetingTimeout),
		grpc.MaxConcurrentStreams(maxStreams),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.MaxRecvMsgSize(v3api.MaxMessageSize),
		grpc.NumStreamWorkers(streamWorkers),
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connectionWindow),
		grpc.ReadBufferSize(readBufferSize),
		grpc.WriteBufferSize(writeBufferSize),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: pingInterval, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPingInterval, PermitWithoutStream: true}),
	)
	if s.auth.Enabled() {
		s.api.Register(markingRegistrar{server})
	} else {
		s.api.Register(server) // every connection is admitted at once
	}
	return server
}

// connCredentials makes the state of a connection available to its calls. A TLS handshake is
// already complete when gRPC gets the connection.
type connCredentials struct{}

// ServerHandshake returns the state of conn, which gRPC puts in the context of each call.
func (connCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return conn, &conn.(*clientConn).state, nil
}

// ClientHandshake is not used by a server.
func (connCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.ErrUnsupported
}

// Info returns no information, because it differs between connections.
func (connCredentials) Info() credentials.ProtocolInfo { return credentials.ProtocolInfo{} }

// Clone returns c, which has no state.
func (c connCredentials) Clone() credentials.TransportCredentials { return c }

// OverrideServerName is not used by a server.
func (connCredentials) OverrideServerName(string) error { return errors.ErrUnsupported }
