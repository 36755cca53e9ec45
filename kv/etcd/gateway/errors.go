package gateway

import (
	"bytes"
	"encoding/json"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// statusClientClosedRequest is the conventional HTTP status of a canceled call.
const statusClientClosedRequest = 499

func httpStatus(code codes.Code) int {
	switch code {
	case codes.Canceled:
		return statusClientClosedRequest
	case codes.InvalidArgument, codes.FailedPrecondition, codes.OutOfRange:
		return http.StatusBadRequest
	case codes.DeadlineExceeded:
		return http.StatusGatewayTimeout
	case codes.NotFound:
		return http.StatusNotFound
	case codes.AlreadyExists, codes.Aborted:
		return http.StatusConflict
	case codes.PermissionDenied:
		return http.StatusForbidden
	case codes.Unauthenticated:
		return http.StatusUnauthorized
	case codes.ResourceExhausted:
		return http.StatusTooManyRequests
	case codes.Unimplemented:
		return http.StatusNotImplemented
	case codes.Unavailable:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// writeError writes the response to a unary call that has failed.
func writeError(w http.ResponseWriter, s *status.Status) {
	writeErrorWithStatus(w, httpStatus(s.Code()), s)
}

func writeErrorWithStatus(w http.ResponseWriter, httpCode int, s *status.Status) {
	w.WriteHeader(httpCode)
	line := encodeLine(struct {
		Error   string     `json:"error"`
		Code    codes.Code `json:"code"`
		Message string     `json:"message"`
	}{s.Message(), s.Code(), s.Message()})
	_, _ = w.Write(bytes.TrimSuffix(line, []byte("\n"))) // the client may be gone
}

// writeStreamError writes the last line of a stream that has failed.
func writeStreamError(w http.ResponseWriter, s *status.Status) {
	type streamError struct {
		GRPCCode   codes.Code `json:"grpc_code"`
		HTTPCode   int        `json:"http_code"`
		Code       codes.Code `json:"code"`
		Message    string     `json:"message"`
		HTTPStatus string     `json:"http_status"`
	}
	httpCode := httpStatus(s.Code())
	line := encodeLine(map[string]streamError{"error": {s.Code(), httpCode, s.Code(), s.Message(), http.StatusText(httpCode)}})
	_, _ = w.Write(line)
}

func encodeLine(value any) []byte {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false) // the advice in refusals must be readable in a terminal
	_ = encoder.Encode(value)    // strings and numbers can always be encoded
	return line.Bytes()
}
