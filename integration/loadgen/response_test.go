package loadgen

import "testing"

// parseSimpleResponse accepts only a complete, ordinary response whose body is a number. It leaves
// every other response to net/http by returning false.
func TestParseSimpleResponse(t *testing.T) {
	const statusLine = "HTTP/1.1 200 OK\r\n"
	for _, tc := range []struct {
		response string
		number   int64
		rest     int // bytes that follow the response
		ok       bool
	}{
		{statusLine + "Content-Length: 3\r\n\r\n17\n", 17, 0, true},
		{statusLine + "A: b\r\ncontent-length:2\r\nC: d\r\n\r\n17HTTP/1.1", 17, 8, true},
		{statusLine + "Content-Length: 3\r\n\r\n17", 0, 0, false},
		{statusLine + "Content-Length: 3\r\n", 0, 0, false},
		{statusLine + "\r\n17\n", 0, 0, false},
		{statusLine + "Content-Length: 2\r\nContent-Length: 2\r\n\r\n17", 0, 0, false},
		{statusLine + "Content-Length: -1\r\n\r\n17", 0, 0, false},
		{statusLine + "Content-Length: 2\r\nConnection: close\r\n\r\n17", 0, 0, false},
		{statusLine + "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n17", 0, 0, false},
		{statusLine + "Content-Length: 2\r\n\r\nhi", 0, 0, false},
		{"HTTP/1.1 503 No\r\nContent-Length: 2\r\n\r\n17", 0, 0, false},
		{"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\n17", 0, 0, false},
		{"", 0, 0, false},
	} {
		number, size, ok := parseSimpleResponse([]byte(tc.response))
		if ok != tc.ok || (ok && (number != tc.number || size != len(tc.response)-tc.rest)) {
			t.Errorf("%q: number %d, %d bytes, %v", tc.response, number, size, ok)
		}
	}
}
