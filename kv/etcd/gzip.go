package etcd

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/peer"

	"pingd/kv/etcd/v3api"
)

// This file accepts gRPC requests that are compressed with gzip.
//
// Registering gRPC's own gzip compressor would defeat two limits on memory. gRPC would expand every
// request up to the largest message size, also for a client that has not logged in. And it would
// compress the responses, which returns their buffers before they are written (see codec). So gRPC
// passes the compressed bytes on to the codec, which expands them up to a limit that depends on the
// connection. Responses are never compressed.

// gzipID is the first byte of gzip data. No protobuf message begins with it, because it would stand
// for the undefined wire type 7.
const gzipID = 0x1f

// gzipPassthrough makes gRPC accept the encoding gzip, and leaves the data compressed.
type gzipPassthrough struct{}

// Type returns the name of the encoding.
func (gzipPassthrough) Type() string { return "gzip" }

// Do returns the data unchanged.
func (gzipPassthrough) Do(r io.Reader) ([]byte, error) { return io.ReadAll(r) }

// anonymousRequest tells the codec that a request comes from a connection that has not been admitted.
type anonymousRequest struct{ message any }

// Unmarshal decodes a request, which may be compressed. value is a message or an anonymousRequest.
func (c codec) Unmarshal(data mem.BufferSlice, value any) error {
	limit := v3api.MaxMessageSize
	if request, ok := value.(anonymousRequest); ok {
		value, limit = request.message, v3api.MaxAnonymousExpansion
	}
	if len(data) > 0 && bytes.HasPrefix(data[0].ReadOnlyData(), []byte{gzipID}) {
		expanded, err := expandGzip(data.Materialize(), limit)
		if err != nil {
			return err
		}
		data = mem.BufferSlice{mem.SliceBuffer(expanded)}
	}
	return c.CodecV2.Unmarshal(data, value)
}

func expandGzip(compressed []byte, limit int) ([]byte, error) {
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	expanded, err := io.ReadAll(io.LimitReader(reader, int64(limit)+1))
	if len(expanded) > limit {
		return nil, fmt.Errorf("the request expands to more than %d bytes", limit)
	}
	return expanded, err
}

// markIfAnonymous returns the value into which the codec must decode the next request of a call.
func markIfAnonymous(ctx context.Context, request any) any {
	if client, _ := peer.FromContext(ctx); !client.AuthInfo.(*v3api.Conn).Admitted() {
		return anonymousRequest{request}
	}
	return request
}

// markingRegistrar registers handlers whose requests pass through markIfAnonymous.
type markingRegistrar struct{ grpc.ServiceRegistrar }

// RegisterService replaces the handlers in service, and registers it.
func (r markingRegistrar) RegisterService(service *grpc.ServiceDesc, implementation any) {
	for i, method := range service.Methods {
		service.Methods[i].Handler = func(server any, ctx context.Context, decode func(any) error, next grpc.UnaryServerInterceptor) (any, error) {
			return method.Handler(server, ctx, func(request any) error { return decode(markIfAnonymous(ctx, request)) }, next)
		}
	}
	for i, method := range service.Streams {
		service.Streams[i].Handler = func(server any, stream grpc.ServerStream) error {
			return method.Handler(server, markingStream{stream})
		}
	}
	r.ServiceRegistrar.RegisterService(service, implementation)
}

type markingStream struct{ grpc.ServerStream }

// RecvMsg receives the next request.
func (s markingStream) RecvMsg(request any) error {
	return s.ServerStream.RecvMsg(markIfAnonymous(s.Context(), request))
}
