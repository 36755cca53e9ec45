package etcd

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"google.golang.org/grpc/peer"

	"pingd/kv/etcd/access"
	"pingd/kv/etcd/gateway"
	"pingd/kv/etcd/v2api"
	"pingd/kv/etcd/v3api"
)

const (
	// requestTimeout limits the time to read a request with its body. It does not apply to streams.
	requestTimeout = time.Minute

	// idleTimeout closes a connection without a request. It is far longer than the intervals of
	// clients that poll, so that they do not send a request just as their connection closes.
	idleTimeout = 15 * time.Minute
)

// newHTTPServer returns the server for HTTP/1. Waiting requests of the v2 API end with stopping.
func (s *Server) newHTTPServer(stopping context.Context) *http.Server {
	mux := http.NewServeMux()
	jsonGateway := gateway.New(s.api)
	for _, prefix := range gateway.Prefixes {
		mux.Handle(prefix, jsonGateway)
	}
	mux.HandleFunc("GET /version", serveVersion)
	mux.HandleFunc("GET /health", s.serveHealth)
	s.handleChecks(mux)
	mux.HandleFunc("GET /metrics", s.refuseMetrics)

	v2 := v2api.NewHandler(s.store, s.hub, s.auth)
	route := func(w http.ResponseWriter, r *http.Request) {
		if err := s.auth.CheckOrigin(r); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		// The paths of the v2 API contain keys, so the mux must not redirect them to a clean form.
		if r.URL.Path == "/v2" || strings.HasPrefix(r.URL.Path, "/v2/") {
			s.serveV2(stopping, v2, w, r)
		} else {
			mux.ServeHTTP(w, r)
		}
	}
	return &http.Server{
		Handler:           http.HandlerFunc(route),
		ReadHeaderTimeout: greetingTimeout,
		ReadTimeout:       requestTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			state := &conn.(*clientConn).state
			return peer.NewContext(access.WithPeer(ctx, state.Addr), &peer.Peer{Addr: conn.RemoteAddr(), AuthInfo: state})
		},
	}
}

// serveV2 passes a request to the v2 API, together with the TLS state of its connection.
func (s *Server) serveV2(stopping context.Context, v2 http.Handler, w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	client, _ := peer.FromContext(ctx)
	conn := client.AuthInfo.(*v3api.Conn)
	if r.Method == http.MethodGet && r.URL.Query().Has("wait") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(stopping, cancel)()
		defer context.AfterFunc(s.store.Advancing(), cancel)()
	}
	r = r.WithContext(ctx)
	r.TLS = conn.TLS

	needsCredentials := strings.HasPrefix(r.URL.Path, "/v2/keys")
	v2.ServeHTTP(&statusObserver{ResponseWriter: w, observe: func(status int) {
		s.v2Counts.add(status)
		if needsCredentials && followsLogin(status) {
			conn.Admit()
		}
	}}, r)
}

// followsLogin reports whether the keys API sends a status only to clients that it has identified.
func followsLogin(status int) bool {
	return status != http.StatusUnauthorized && status != http.StatusMethodNotAllowed && status < http.StatusInternalServerError
}

// statusObserver reports the status of a response as soon as it is known.
type statusObserver struct {
	http.ResponseWriter
	observe func(status int) // nil after the call
}

func (w *statusObserver) report(status int) {
	if w.observe != nil {
		w.observe(status)
		w.observe = nil
	}
}

// WriteHeader reports and sends the status.
func (w *statusObserver) WriteHeader(status int) {
	w.report(status)
	w.ResponseWriter.WriteHeader(status)
}

// Write writes a part of the body, which implies the status 200.
func (w *statusObserver) Write(p []byte) (int, error) {
	w.report(http.StatusOK)
	return w.ResponseWriter.Write(p)
}

// FlushError sends the headers, which implies the status 200.
func (w *statusObserver) FlushError() error {
	w.report(http.StatusOK)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (w *statusObserver) Unwrap() http.ResponseWriter { return w.ResponseWriter }
