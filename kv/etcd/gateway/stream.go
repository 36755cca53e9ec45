package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"pingd/kv/etcd/v3api"
)

// stream presents an HTTP request as a gRPC stream. One goroutine may receive while another sends.
type stream struct {
	grpc.ServerStream // nil: the handlers send no metadata

	ctx        context.Context
	writer     http.ResponseWriter
	controller *http.ResponseController
	responded  bool

	duplex   bool        // the client may send several requests
	bodyRead atomic.Bool // the body has been read to its end

	mu      sync.Mutex // held while the body is being read; protects the remaining fields
	body    limitedReader
	decoder *json.Decoder // reads body
	closed  bool
}

func serveStream(ctx context.Context, w http.ResponseWriter, r *http.Request, method grpc.StreamDesc) {
	s := &stream{ctx: ctx, writer: w, controller: http.NewResponseController(w), duplex: method.ClientStreams}
	s.body.source = r.Body
	s.decoder = json.NewDecoder(&s.body)
	if s.duplex {
		// These fail only if the connection is closed, which the first read reports too.
		_ = s.controller.EnableFullDuplex()
		_ = s.controller.SetReadDeadline(time.Time{})
	}

	err := method.Handler(nil, s)
	if err != nil {
		failure := status.Convert(err)
		if !s.responded {
			w.Header().Set("Connection", "close")
			w.WriteHeader(httpStatus(failure.Code()))
		}
		writeStreamError(w, failure)
	}
	s.stopReceiving()
}

// stopReceiving ends a RecvMsg that is still waiting, because the body must not be read after the
// handler has returned.
func (s *stream) stopReceiving() {
	if s.duplex && !s.bodyRead.Load() {
		_ = s.controller.SetReadDeadline(time.Unix(1, 0))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// Context returns the context of the request.
func (s *stream) Context() context.Context { return s.ctx }

// RecvMsg decodes the next request of the body.
func (s *stream) RecvMsg(request any) error {
	if !s.duplex {
		return readSingleRequest(s.ctx, s.body.source, request)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return context.Canceled
	}
	s.body.remaining = requestLimit(s.ctx)
	err := decodeNext(s.decoder, request)
	if errors.Is(err, io.EOF) {
		s.bodyRead.Store(true)
	}
	return err
}

// SendMsg sends a *v3api.Response as one line.
func (s *stream) SendMsg(message any) error {
	response := message.(*v3api.Response)
	defer response.Reservation.Release()
	line, err := appendMessage([]byte(`{"result":`), response.Message)
	if err != nil {
		return err
	}
	s.responded = true
	if err := writeChunks(s.writer, append(line, "}\n"...), response.Reservation); err != nil {
		return context.Canceled // the client has gone
	}
	if err := s.controller.Flush(); err != nil {
		return context.Canceled
	}
	return nil
}
