package etcd

import (
	"sync/atomic"

	"google.golang.org/grpc/encoding"
	protocodec "google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/v3api"
)

// codec is gRPC's protobuf codec, extended to keep the reservation of a response up to date.
//
// gRPC queues a message and returns to the handler at once, and has no notification that a message
// has been written. But it returns each buffer to the buffer's pool after writing it. The codec
// therefore splits a response into chunks whose pool is the response itself. If gRPC discards a
// buffer without returning it, the reservation ends with the connection.
type codec struct{ encoding.CodecV2 }

func newCodec() codec { return codec{encoding.GetCodecV2(protocodec.Name)} }

// Marshal encodes a *v3api.Response.
func (c codec) Marshal(value any) (mem.BufferSlice, error) {
	response := value.(*v3api.Response)
	if response.Reservation == nil {
		return c.CodecV2.Marshal(response.Message)
	}
	data, err := proto.Marshal(response.Message)
	if err != nil || mem.IsBelowBufferPoolingThreshold(len(data)) {
		response.Reservation.Release() // gRPC returns no buffer of this size
		return mem.BufferSlice{mem.SliceBuffer(data)}, err
	}

	// The last chunk includes the remainder, so that it is not too small to be returned.
	chunks := make(mem.BufferSlice, max(len(data)/inflight.ChunkSize, 1))
	pool := &chunkPool{reservation: response.Reservation}
	pool.unwritten.Store(int64(len(chunks)))
	for i := range chunks {
		chunk := data[i*inflight.ChunkSize:]
		if i < len(chunks)-1 {
			chunk = chunk[:inflight.ChunkSize]
		}
		chunks[i] = mem.NewBuffer(&chunk, pool)
	}
	response.Reservation.Progress()
	return chunks, nil
}

// chunkPool gets back the chunks of one response.
type chunkPool struct {
	mem.NopBufferPool
	reservation *inflight.Reservation
	unwritten   atomic.Int64
}

// Put records that gRPC has written or discarded a chunk.
func (p *chunkPool) Put(*[]byte) {
	if p.unwritten.Add(-1) > 0 {
		p.reservation.Progress()
	} else {
		p.reservation.Release()
	}
}
