// Package gateway serves version 3 of etcd's API as JSON over HTTP/1.
//
// Each path of the table in paths.go stands for one gRPC method. The gateway calls the method's
// handler directly, without a gRPC connection. A unary call has one JSON object in each direction. A
// stream takes any number of objects in the request body, and returns one line for each response.
//
// The format of errors has changed between releases of etcd, and clients depend on either format.
// Errors therefore have the fields of both.
package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"pingd/kv/etcd/v3api"
)

// Prefixes are the path prefixes under which releases of etcd have served the gateway.
var Prefixes = []string{"/v3/", "/v3beta/", "/v3alpha/"}

// Gateway is the handler of all paths below Prefixes. The context of each request must have a gRPC
// peer, as package v3api demands.
type Gateway struct {
	// These maps hold the handlers by the full name of their method.
	unary   map[string]grpc.MethodHandler
	streams map[string]grpc.StreamDesc
}

// New returns a Gateway for the services of api.
func New(api *v3api.API) *Gateway {
	g := &Gateway{unary: map[string]grpc.MethodHandler{}, streams: map[string]grpc.StreamDesc{}}
	api.Register(g)
	return g
}

// RegisterService implements grpc.ServiceRegistrar for New.
func (g *Gateway) RegisterService(service *grpc.ServiceDesc, _ any) {
	prefix := "/" + service.ServiceName + "/"
	for _, method := range service.Methods {
		g.unary[prefix+method.MethodName] = method.Handler
	}
	for _, stream := range service.Streams {
		g.streams[prefix+stream.StreamName] = stream
	}
}

// ServeHTTP serves one call.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	_, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	method, found := methodsByPath[path]
	if !found {
		writeError(w, status.New(codes.NotFound, "Not Found"))
		return
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		writeErrorWithStatus(w, http.StatusMethodNotAllowed, status.New(codes.Unimplemented, "Method Not Allowed"))
		return
	}

	ctx := metadata.NewIncomingContext(r.Context(), metadataOf(r.Header))
	if handler := g.unary[method]; handler != nil {
		serveUnary(ctx, w, r, handler)
	} else {
		serveStream(ctx, w, r, g.streams[method])
	}
}

// metadataOf returns the gRPC metadata that the headers of a request stand for.
func metadataOf(header http.Header) metadata.MD {
	md := metadata.MD{}
	for name, values := range header {
		if key, ok := strings.CutPrefix(name, "Grpc-Metadata-"); ok || name == "Authorization" {
			md.Append(key, values...)
		}
	}
	return md
}

func serveUnary(ctx context.Context, w http.ResponseWriter, r *http.Request, handler grpc.MethodHandler) {
	decode := func(request any) error { return readSingleRequest(ctx, r.Body, request) }
	result, err := handler(nil, ctx, decode, nil)
	if err != nil {
		writeError(w, status.Convert(err))
		return
	}
	response := result.(*v3api.Response)
	defer response.Reservation.Release()
	body, err := appendMessage(nil, response.Message)
	if err != nil {
		writeError(w, status.Convert(err))
		return
	}
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_ = writeChunks(w, body, response.Reservation) // the client may be gone
}

// readSingleRequest decodes the first JSON value of a body. An empty body is an empty request. It reads
// the complete body, because net/http notices only from then on that the client has gone.
func readSingleRequest(ctx context.Context, body io.Reader, request any) error {
	text, err := io.ReadAll(&limitedReader{source: body, remaining: requestLimit(ctx)})
	if err != nil {
		return requestError(err)
	}
	if err := decodeNext(json.NewDecoder(bytes.NewReader(text)), request); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
