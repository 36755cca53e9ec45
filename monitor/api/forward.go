package api

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"
)

// dialTimeout limits the time to connect to another monitor. Without it, the kernel would try for
// two minutes to reach a machine that has lost power.
const dialTimeout = 2 * time.Second

type dialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// withDialTimeout returns a function that calls dial with dialTimeout. It returns nil if dial is
// nil.
func withDialTimeout(dial dialFunc) dialFunc {
	if dial == nil {
		return nil
	}
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dial(ctx, network, addr)
	}
}

// forwardToNode forwards requests with ?node=NAME to that node's monitor, and passes all other
// requests to own. It forwards only reads, and only to nodes of the cluster.
func (s *Server) forwardToNode(own http.Handler) http.Handler {
	proxy := &httputil.ReverseProxy{
		FlushInterval: -1, // for streams
		Transport:     s.transport,
		Rewrite:       s.rewrite,
		ModifyResponse: func(resp *http.Response) error {
			for name := range resp.Header {
				switch name {
				case "Content-Type", "Content-Encoding", "Content-Length", "Content-Disposition", "Cache-Control", "Vary", "X-Accel-Buffering", "Retry-After": // keep these
				default:
					resp.Header.Del(name) // the guard method has set this server's own headers
				}
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			replyError(w, http.StatusBadGateway, "the monitor of that node is not responding: "+err.Error(), "omit node= to query this monitor")
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node := r.URL.Query().Get("node")
		if node == "" || node == s.state.Name {
			own.ServeHTTP(w, r)
			return
		}
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			replyError(w, http.StatusMethodNotAllowed, "monitors of other nodes are read only", "")
			return
		}
		if s.cfg.Peer == nil {
			replyError(w, http.StatusNotFound, "this monitor does not watch a cluster", "")
			return
		}
		if _, ok := s.cfg.Peer(node); !ok {
			replyError(w, http.StatusNotFound, "there is no monitor on that node", "GET /api/v1/cluster lists the nodes and their roles")
			return
		}
		rc := http.NewResponseController(w)
		_ = rc.SetReadDeadline(time.Time{}) // a stream may take long; test recorders do not support it
		proxy.ServeHTTP(deadlineWriter{w, rc}, r)
	})
}

// rewrite makes the request to the other monitor, with our credentials instead of the
// viewer's.
func (s *Server) rewrite(p *httputil.ProxyRequest) {
	q := p.In.URL.Query()
	peer, _ := s.cfg.Peer(q.Get("node")) // if it is gone by now the dial fails
	q.Del("node")
	base, err := url.Parse(peer.Base)
	if err != nil {
		base = &url.URL{Scheme: "http"}
	}
	p.Out.URL.Scheme, p.Out.URL.Host, p.Out.URL.RawQuery = base.Scheme, base.Host, q.Encode()
	p.Out.Host = ""
	// Compressed responses are passed through unchanged.
	encoding := "identity"
	if acceptsGzip(p.In) {
		encoding = "gzip"
	}
	p.Out.Header = http.Header{"Accept": {p.In.Header.Get("Accept")}, "Accept-Encoding": {encoding}}
	for name, v := range peer.Header {
		p.Out.Header[name] = v
	}
}

// deadlineWriter gives each write its own deadline.
type deadlineWriter struct {
	http.ResponseWriter
	rc *http.ResponseController
}

func (p deadlineWriter) Write(b []byte) (int, error) {
	_ = p.rc.SetWriteDeadline(time.Now().Add(writeTimeout)) // test recorders do not support it
	return p.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController.
func (p deadlineWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }
