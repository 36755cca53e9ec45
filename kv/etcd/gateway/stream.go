package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"pingd/kv/etcd/v3api"
)

// maxBufferedBody is the length up to which the requests of a stream are read before the first
// response. That is the usual case, and it leaves the connection usable for the next request.
const maxBufferedBody = 64 << 10

// stream presents an HTTP request as a gRPC stream. One goroutine may receive while another sends.
type stream struct {
	grpc.ServerStream // nil: the handlers send no metadata

	ctx        context.Context
	writer     http.ResponseWriter
	controller *http.ResponseController
	responded  bool

	single bool // the method takes exactly one request

	mu      sync.Mutex // held while the body is being read; protects the remaining fields
	body    limitedReader
	decoder *json.Decoder // reads body
	closed  bool
}

func serveStream(ctx context.Context, w http.ResponseWriter, r *http.Request, method grpc.StreamDesc) {
	s := &stream{ctx: ctx, writer: w, controller: http.NewResponseController(w), single: !method.ClientStreams}
	s.body.source = r.Body
	s.decoder = json.NewDecoder(&s.body)
	switch {
	case s.single:
	case r.ContentLength >= 0 && r.ContentLength <= maxBufferedBody:
		body, err := io.ReadAll(r.Body)
		if err != nil {
			s.fail(requestError(err))
			return
		}
		s.body.source = bytes.NewReader(body)
	default:
		// The client may send further requests at any time. The connection cannot be reused, because
		// the stream can end in the middle of the body.
		w.Header().Set("Connection", "close")
		_ = s.controller.EnableFullDuplex()
		_ = s.controller.SetReadDeadline(time.Time{}) // if the connection is closed, the first read fails too
		defer s.stopReceiving()
	}
	if err := method.Handler(nil, s); err != nil {
		s.fail(err)
	}
}

func (s *stream) fail(err error) {
	failure := status.Convert(err)
	if !s.responded {
		s.writer.WriteHeader(httpStatus(failure.Code()))
	}
	writeStreamError(s.writer, failure)
}

// stopReceiving ends a RecvMsg that is still waiting, because the body must not be read after the
// handler has returned.
func (s *stream) stopReceiving() {
	_ = s.controller.SetReadDeadline(time.Unix(1, 0))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// Context returns the context of the request.
func (s *stream) Context() context.Context { return s.ctx }

// RecvMsg decodes the next request of the body.
func (s *stream) RecvMsg(request any) error {
	if s.single {
		return readSingleRequest(s.ctx, s.body.source, request)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return context.Canceled
	}
	s.body.remaining = requestLimit(s.ctx)
	return decodeNext(s.decoder, request)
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
