package v3api

import (
	"context"
	"errors"
	"io"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/store"
)

// Response is a message for a client. The transport reports its progress to Reservation, and
// releases Reservation once it no longer holds the encoded message.
type Response struct {
	Message     proto.Message
	Reservation *inflight.Reservation
}

// call is the state of one call, and its context. Only the goroutine of the handler changes it.
type call struct {
	context.Context
	conn   *Conn
	client access.Client // not set if the audience is everyone

	anonymous bool // the call counts toward the limit of an anonymous connection
	hasTurn   bool // the call counts toward maxLargeRequests

	stream   grpc.ServerStream // nil in a unary call
	response Response          // of a unary call; the handler may reserve its memory
	cancel   func()            // set by endWithServer
}

func (c *call) metadata(key string) string {
	if values := metadata.ValueFromIncomingContext(c, key); len(values) > 0 {
		return values[0]
	}
	return ""
}

func (c *call) requiresLeader() bool {
	return c.metadata(rpctypes.MetadataRequireLeaderKey) == rpctypes.MetadataHasLeader
}

// identify sets c.client from the credentials of the call.
func (a *API) identify(c *call) error {
	token := c.metadata(rpctypes.TokenFieldNameGRPC)
	if token == "" {
		token = strings.TrimPrefix(c.metadata(rpctypes.TokenFieldNameSwagger), "Bearer ")
	}
	ctx := c.Context
	if token != "" || a.auth.Enabled() {
		ctx = access.WithPeer(ctx, c.conn.Addr)
	}
	client, err := a.auth.Identify(ctx, access.Credentials{Token: token, TLS: c.conn.TLS})
	if err != nil {
		return err
	}
	c.client = client
	c.conn.Admit()
	return nil
}

// begin prepares a call, or returns the reason to refuse it.
func (a *API) begin(c *call, m *method) error {
	p, _ := peer.FromContext(c)
	c.conn = p.AuthInfo.(*Conn)
	withinLimit := true
	if !c.conn.Admitted() {
		c.anonymous = true
		withinLimit = c.conn.beginAnonymousCall()
	}
	if err := a.checkLeader(c); err != nil {
		return err
	}
	if m.audience == everyone {
		if !withinLimit && a.identify(c) != nil {
			return rpctypes.ErrGRPCRequestTooManyRequests
		}
		return nil
	}
	if err := a.identify(c); err != nil {
		return err
	}
	if m.audience == administrators && !c.client.MayAdminister() {
		return access.ErrPermissionDenied
	}
	return a.store.Ready(c)
}

// readRequest decodes the request of a unary call. A call with a large request keeps its turn.
func (c *call) readRequest(decode func(any) error, request proto.Message) error {
	if err := c.conn.takeRequestTurn(c); err != nil {
		return err
	}
	c.hasTurn = true
	if err := decode(request); err != nil {
		return err
	}
	if proto.Size(request) <= largeRequestSize {
		c.releaseTurn()
	}
	return nil
}

func (c *call) releaseTurn() {
	if c.hasTurn {
		c.hasTurn = false
		c.conn.requestTurns.release()
	}
}

// finish is deferred by every call. It recovers from a panic, replaces *err by its gRPC status, and
// counts the call.
func (a *API) finish(c *call, m *method, err *error) {
	if cause := recover(); cause != nil {
		a.panics.Add(1)
		a.log.Error("panic in a call of etcd's API", "method", m.name, "panic", cause, "stack", string(debug.Stack()))
		*err = errPanic
	}
	if *err != nil {
		c.response.Reservation.Release()
		if c.Err() != nil && errors.Is(*err, c.Err()) {
			*err = context.Cause(c)
		}
		*err = a.toStatus(*err)
	}
	if c.cancel != nil {
		c.cancel()
	}
	c.releaseTurn()
	if c.anonymous {
		c.conn.endAnonymousCall()
	}
	m.results[status.Code(*err)].Add(1)
}

// endWithServer is for calls that may last indefinitely. It makes the context of the call end when
// the server stops, when the node diverges, and when the node loses a leader that the client
// requires. It must be called before the call is used as a context by another goroutine.
func (a *API) endWithServer(c *call) {
	ctx, cancel := context.WithCancelCause(c.Context)
	unregister := context.AfterFunc(a.stopped, func() { cancel(rpctypes.ErrGRPCStopped) })
	unregisterDivergence := context.AfterFunc(a.store.Advancing(), func() { cancel(store.ErrDiverged) })
	if c.requiresLeader() {
		lost := a.store.LeaderLost()
		go func() {
			select {
			case <-lost:
				cancel(rpctypes.ErrGRPCNoLeader)
			case <-ctx.Done():
			}
		}()
	}
	c.Context = ctx
	c.cancel = func() {
		unregister()
		unregisterDivergence()
		cancel(nil)
	}
}

// reserveResponse waits for the memory of a unary response, unless the handler has reserved it.
func (c *call) reserveResponse(message proto.Message) (err error) {
	if c.response.Reservation == nil {
		c.response.Reservation, err = c.conn.Account.Reserve(c, inflight.Ordinary, int64(proto.Size(message)))
	}
	return err
}

// send sends a message on the stream of the call. It blocks while the client does not read.
func (c *call) send(class inflight.Class, message proto.Message) error {
	reservation, err := c.conn.Account.Reserve(c, class, int64(proto.Size(message)))
	if err != nil {
		return err
	}
	return c.stream.SendMsg(&Response{Message: message, Reservation: reservation})
}

// downloadTimeout is the time in which a client must accept each part of a download.
const downloadTimeout = time.Minute

// sendPart sends a part of a download. A download keeps an old state of the keyspace in memory, so
// sendPart closes the connection if the client has stopped reading.
func (c *call) sendPart(message proto.Message) error {
	timer := time.AfterFunc(downloadTimeout, c.conn.Account.Drop)
	defer timer.Stop()
	return c.send(inflight.Ordinary, message)
}

// receiver reads the requests of a stream in a goroutine, so that the handler can wait for requests
// and other events at once. The goroutine ends with the call.
type receiver[T any] struct {
	requests chan *T // closed after the last request
	err      error   // valid once requests is closed; nil if the client has closed its side
}

func receive[T any](c *call, buffer int) *receiver[T] {
	r := &receiver[T]{requests: make(chan *T, buffer)}
	stream, done := c.stream, c.Done()
	go func() {
		for {
			request := new(T)
			if err := stream.RecvMsg(request); err != nil {
				if !errors.Is(err, io.EOF) {
					r.err = err
				}
				close(r.requests)
				return
			}
			select {
			case r.requests <- request:
			case <-done:
				return
			}
		}
	}()
	return r
}
