package http2

import "fmt"

// errorCode is the reason for closing a stream or connection (RFC 9113 section 7).
type errorCode uint32

// Error codes.
const (
	codeNone               errorCode = 0x0
	codeProtocol           errorCode = 0x1
	codeInternal           errorCode = 0x2
	codeFlowControl        errorCode = 0x3
	codeSettingsTimeout    errorCode = 0x4
	codeStreamClosed       errorCode = 0x5
	codeFrameSize          errorCode = 0x6
	codeRefusedStream      errorCode = 0x7
	codeCancel             errorCode = 0x8
	codeCompression        errorCode = 0x9
	codeConnect            errorCode = 0xa
	codeEnhanceYourCalm    errorCode = 0xb
	codeInadequateSecurity errorCode = 0xc
	codeHTTP11Required     errorCode = 0xd
)

// String returns the name in the RFC.
func (c errorCode) String() string {
	names := [...]string{
		"NO_ERROR", "PROTOCOL_ERROR", "INTERNAL_ERROR", "FLOW_CONTROL_ERROR", "SETTINGS_TIMEOUT", "STREAM_CLOSED", "FRAME_SIZE_ERROR",
		"REFUSED_STREAM", "CANCEL", "COMPRESSION_ERROR", "CONNECT_ERROR", "ENHANCE_YOUR_CALM", "INADEQUATE_SECURITY", "HTTP_1_1_REQUIRED",
	}
	if int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("code %#x", uint32(c))
}

// connectionError is an error after which a connection cannot be used.
type connectionError struct {
	Code   errorCode
	Reason string
}

// Error returns the code and the reason.
func (e *connectionError) Error() string {
	return "http/2 connection error " + e.Code.String() + ": " + e.Reason
}

func connError(c errorCode, reason string) error { return &connectionError{Code: c, Reason: reason} }
