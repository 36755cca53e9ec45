package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/v3api"
)

// maxRequestSize limits the JSON of one request. It leaves room for base64 and for field names.
const maxRequestSize = v3api.MaxMessageSize * 3 / 2

// requestLimit returns the size of the largest request that the client of a call may send now.
func requestLimit(ctx context.Context) int {
	if client, _ := peer.FromContext(ctx); !client.AuthInfo.(*v3api.Conn).Admitted() {
		return v3api.MaxAnonymousBytes
	}
	return maxRequestSize
}

// limitedReader fails with etcd's error once it has read remaining bytes.
type limitedReader struct {
	source    io.Reader
	remaining int
}

func (r *limitedReader) Read(p []byte) (int, error) {
	if r.remaining == 0 {
		return 0, rpctypes.ErrGRPCRequestTooLarge
	}
	n, err := r.source.Read(p[:min(len(p), r.remaining)])
	r.remaining -= n
	return n, err
}

// requestError returns the status for a request that cannot be read.
func requestError(err error) error {
	if _, isStatus := status.FromError(err); isStatus {
		return err
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

// decodeNext decodes the next JSON value into a request. It returns io.EOF if there is none.
func decodeNext(decoder *json.Decoder, request any) error {
	var text json.RawMessage
	if err := decoder.Decode(&text); errors.Is(err, io.EOF) {
		return io.EOF
	} else if err != nil {
		return requestError(err)
	}
	// Clients do send unknown fields: Patroni adds "retry" to every request.
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, request.(proto.Message)); err != nil {
		return requestError(err)
	}
	return nil
}

// appendMessage appends the JSON of a message to dst.
func appendMessage(dst []byte, message proto.Message) ([]byte, error) {
	text, err := protojson.MarshalOptions{UseProtoNames: true}.MarshalAppend(dst, message)
	if err != nil {
		return nil, err
	}
	return removeSpaces(text), nil
}

// removeSpaces removes the spaces outside of strings, in place. protojson adds spaces in some builds
// and not in others, whereas shell scripts match the text that etcd returns.
func removeSpaces(text []byte) []byte {
	compact := text[:0]
	inString, escaped := false, false
	for _, c := range text {
		switch {
		case escaped:
			escaped = false
		case c == '\\':
			escaped = true
		case c == '"':
			inString = !inString
		case c == ' ' && !inString:
			continue
		}
		compact = append(compact, c)
	}
	return compact
}

// writeChunks writes a response, and reports the progress to its reservation.
func writeChunks(w io.Writer, text []byte, reservation *inflight.Reservation) error {
	for len(text) > 0 {
		reservation.Progress()
		n, err := w.Write(text[:min(len(text), inflight.ChunkSize)])
		if err != nil {
			return err
		}
		text = text[n:]
	}
	return nil
}
