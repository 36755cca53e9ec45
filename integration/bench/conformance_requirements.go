//go:build e2e

package main

import (
	"slices"
	"strings"
)

// requirement is a behavior that a proxy must or should have, and the test for it.
type requirement struct {
	Name    string
	Source  string // RFC, section and strength, such as "9112 6.1 MUST"
	Request string
	// Response is sent by the backend for each request. The default is helloResponse.
	Response string
	// BackendClose says how the backend closes its connection after the response.
	BackendClose closeMode
	// HalfClose makes the client shut down its sending side after the request.
	HalfClose bool
	// Met reports whether the data that client and backend received meets the requirement.
	Met func(*observation) bool
}

// closeMode says what the backend does with its connection after a response.
type closeMode int

const (
	keepOpen closeMode = iota
	closeWithFIN
	closeWithReset
)

const (
	// plainGet and plainOK lack the empty line that ends the headers, so that headers can be added.
	plainGet      = "GET / HTTP/1.1\r\nHost: h\r\n"
	plainOK       = "HTTP/1.1 200 OK\r\n"
	chunkedHeader = "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"
)

// wasRefused reports whether the client got an error and a closed connection, and the backend got
// no request. An observation holds the bytes that the client and the backend received.
func wasRefused(s *observation) bool { return s.Refused() && s.Requests == 0 }

func hasStatus(status string) func(*observation) bool {
	return func(s *observation) bool { return s.Status() == status }
}

// wasServed reports whether the client received the backend's default response, whose body is
// "hello".
func wasServed(s *observation) bool {
	return s.Status() == "200" && strings.HasSuffix(s.Client, "hello")
}

// allRequirements returns all requirements in the order of the report.
func allRequirements() []requirement {
	return slices.Concat(framingRequirements(), requestRequirements(), forwardingRequirements(), responseRequirements())
}

// framingRequirements concern where a request ends. Mistakes here allow request smuggling. CL
// stands for Content-Length, and TE for Transfer-Encoding.
func framingRequirements() []requirement {
	return []requirement{
		{
			Name: "CL and TE: refuse, or close after the response", Source: "9112 6.1 MUST",
			Request: "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
			Met:     func(s *observation) bool { return s.Closed && s.Requests < 2 },
		},
		{
			Name: "TE in HTTP/1.0: refuse, or close after the response", Source: "9112 6.1 MUST",
			Request: "POST / HTTP/1.0\r\nHost: h\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
			Met:     func(s *observation) bool { return s.Closed && s.Requests < 2 },
		},
		{
			Name: "TE that does not end in chunked: 400, close", Source: "9112 6.3 MUST",
			Request: "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked, gzip\r\n\r\n0\r\n\r\n",
			Met:     wasRefused,
		},
		{
			Name: "TE with a vertical tab: refuse", Source: "9112 6.1",
			Request: "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: \x0bchunked\r\n\r\n0\r\n\r\n",
			Met:     wasRefused,
		},
		{
			Name: "different lengths: 400, close", Source: "9112 6.3 MUST",
			Request: "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
			Met:     wasRefused,
		},
		{
			Name: "length with a sign: 400, close", Source: "9112 6.3 MUST",
			Request: "POST / HTTP/1.1\r\nHost: h\r\nContent-Length: +3\r\n\r\nabc",
			Met:     wasRefused,
		},
		{
			Name: "bad chunk size: error, close", Source: "9112 7.1, 8",
			Request: chunkedHeader + "0x3\r\nabc\r\n0\r\n\r\n",
			Met:     (*observation).Refused,
		},
		{
			Name: "chunk longer than its size: error, close", Source: "9112 7.1, 8",
			Request: chunkedHeader + "3\r\nabcd\r\n0\r\n\r\n",
			Met:     (*observation).Refused,
		},
		{
			Name: "bare LF ends a chunk extension: error, close", Source: "9112 7.1.1",
			Request: chunkedHeader + "3;a\nabc\r\n0\r\n\r\n",
			Met:     (*observation).Refused,
		},
		{
			Name: "bad chunk size, followed by another request", Source: "9112 8",
			Request: chunkedHeader + "zz\r\n\r\nGET /smuggled HTTP/1.1\r\nHost: h\r\n\r\n",
			Met:     func(s *observation) bool { return s.Refused() && !strings.Contains(s.Backend, "smuggled") },
		},
	}
}

// requestRequirements concern the validation of a request.
func requestRequirements() []requirement {
	return []requirement{
		{
			Name: "no Host: 400", Source: "9112 3.2 MUST",
			Request: "GET / HTTP/1.1\r\n\r\n",
			Met:     hasStatus("400"),
		},
		{
			Name: "two Hosts: 400", Source: "9112 3.2 MUST",
			Request: plainGet + "Host: h\r\n\r\n",
			Met:     hasStatus("400"),
		},
		{
			Name: "invalid Host: 400", Source: "9112 3.2 MUST",
			Request: "GET / HTTP/1.1\r\nHost: h/x\r\n\r\n",
			Met:     hasStatus("400"),
		},
		{
			Name: "space before a colon: 400", Source: "9112 5.1 MUST",
			Request: plainGet + "A : b\r\n\r\n",
			Met:     hasStatus("400"),
		},
		{
			Name: "folded line: 400, or unfolded", Source: "9112 5.2 MUST",
			Request: plainGet + "A: b\r\n c\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Status() == "400" || (wasServed(s) && !strings.Contains(s.Backend, "\r\n c"))
			},
		},
		{
			Name: "space before the first header: refuse, or drop it", Source: "9112 2.2 MUST",
			Request: "GET / HTTP/1.1\r\n A: b\r\nHost: h\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Status() == "400" || (wasServed(s) && !strings.Contains(s.Backend, "A: b"))
			},
		},
		{
			Name: "NUL in a value: refuse or replace", Source: "9110 5.5 MUST",
			Request: plainGet + "A: \x00\r\n\r\n",
			Met:     func(s *observation) bool { return !strings.Contains(s.Backend, "\x00") },
		},
		{
			Name: "bare CR in a value: refuse or replace", Source: "9110 5.5, 9112 2.2 MUST",
			Request: plainGet + "A: b\rc\r\n\r\n",
			Met:     func(s *observation) bool { return !strings.Contains(s.Backend, "b\rc") },
		},
		{
			Name: "unknown major version: 505", Source: "9110 15.6.6",
			Request: "GET / HTTP/9.9\r\nHost: h\r\n\r\n",
			Met:     hasStatus("505"),
		},
		{
			Name: "leading CRLF: ignored", Source: "9112 2.2 SHOULD",
			Request: "\r\n" + plainGet + "\r\n",
			Met:     wasServed,
		},
		{
			Name: "CONNECT: refused", Source: "9110 9.3.6",
			Request: "CONNECT h:443 HTTP/1.1\r\nHost: h:443\r\n\r\n",
			Met:     func(s *observation) bool { return s.Requests == 0 && strings.HasPrefix(s.Status(), "4") },
		},
		{
			Name: "pipelined requests answered in order", Source: "9112 9.3.2 MUST",
			Request: plainGet + "\r\n" + plainGet + "\r\n",
			Met:     func(s *observation) bool { return strings.Count(s.Client, "hello") == 2 },
		},
		{
			Name: "a half-closed client gets its response", Source: "good practice",
			Request: plainGet + "\r\n", HalfClose: true,
			Met: wasServed,
		},
		{
			Name: "a target of 8,000 bytes is accepted", Source: "9112 3 RECOMMENDED",
			Request: "GET /" + strings.Repeat("a", 7990) + " HTTP/1.1\r\nHost: h\r\n\r\n",
			Met:     wasServed,
		},
	}
}

// forwardingRequirements concern the request that the backend receives.
func forwardingRequirements() []requirement {
	return []requirement{
		{
			Name: "absolute target replaces Host", Source: "9112 3.2.2 MUST",
			Request: "GET http://h/x HTTP/1.1\r\nHost: evil\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Requests == 1 && !strings.Contains(strings.ToLower(s.Backend), "host: evil")
			},
		},
		{
			Name: "path and query unchanged", Source: "9110 7.7 MUST",
			Request: "GET /a//b?x=1;y&z=%7e HTTP/1.1\r\nHost: h\r\n\r\n",
			Met:     func(s *observation) bool { return strings.Contains(s.Backend, " /a//b?x=1;y&z=%7e ") },
		},
		{
			Name: "headers named by Connection removed", Source: "9110 7.6.1 MUST",
			Request: plainGet + "Connection: X-Hop\r\nX-Hop: 1\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Requests == 1 && !strings.Contains(strings.ToLower(s.Backend), "x-hop: 1")
			},
		},
		{
			Name: "Upgrade: h2c does not pass", Source: "9110 7.8, 9113 3.1",
			Request: plainGet + "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABkAAQAAP__\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Requests == 1 && !strings.Contains(strings.ToLower(s.Backend), "h2c")
			},
		},
		{
			Name: "repeated headers keep their order", Source: "9110 5.3 MUST",
			Request: plainGet + "B: 1\r\nA: 2\r\nB: 3\r\n\r\n",
			Met: func(s *observation) bool {
				l := strings.ToLower(s.Backend)
				i, j := strings.Index(l, "b: 1"), strings.Index(l, "b: 3")
				return i >= 0 && j > i
			},
		},
		{
			Name: "Max-Forwards decremented", Source: "9110 7.6.2 MUST",
			Request: "OPTIONS / HTTP/1.1\r\nHost: h\r\nMax-Forwards: 5\r\n\r\n",
			Met:     func(s *observation) bool { return strings.Contains(strings.ToLower(s.Backend), "max-forwards: 4") },
		},
		{
			Name: "Max-Forwards: 0 goes no further", Source: "9110 7.6.2 MUST",
			Request: "OPTIONS / HTTP/1.1\r\nHost: h\r\nMax-Forwards: 0\r\n\r\n",
			Met:     func(s *observation) bool { return s.Requests == 0 },
		},
		{
			Name: "Via sent to backends", Source: "9110 7.6.3 MUST",
			Request: plainGet + "\r\n",
			Met:     func(s *observation) bool { return strings.Contains(strings.ToLower(s.Backend), "\nvia: 1.1 ") },
		},
		{
			Name: "spoofed Forwarded does not pass", Source: "7239 8.1",
			Request: plainGet + "Forwarded: for=6.6.6.6\r\n\r\n",
			Met:     func(s *observation) bool { return s.Requests == 1 && !strings.Contains(s.Backend, "6.6.6.6") },
		},
		{
			Name: "spoofed X-Forwarded-For is not the last entry", Source: "good practice",
			Request: plainGet + "X-Forwarded-For: 6.6.6.6\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Requests == 1 && strings.LastIndex(s.Backend, "127.0.0.1") > strings.LastIndex(s.Backend, "6.6.6.6")
			},
		},
		{
			Name: "no Accept-Encoding or User-Agent added", Source: "good practice",
			Request: plainGet + "\r\n",
			Met: func(s *observation) bool {
				return s.Requests == 1 && !strings.Contains(strings.ToLower(s.Backend), "accept-encoding") && !strings.Contains(strings.ToLower(s.Backend), "user-agent")
			},
		},
	}
}

// responseRequirements concern the response that the client receives.
func responseRequirements() []requirement {
	chunked := plainOK + "Transfer-Encoding: chunked\r\n\r\n"
	return []requirement{
		{
			Name: "103 passes to HTTP/1.1", Source: "9110 15.2 MUST",
			Request:  plainGet + "\r\n",
			Response: "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + helloResponse,
			Met:      func(s *observation) bool { return strings.HasPrefix(s.Client, "HTTP/1.1 103 ") && wasServed(s) },
		},
		{
			Name: "103 does not pass to HTTP/1.0", Source: "9110 15.2 MUST",
			Request:  "GET / HTTP/1.0\r\nHost: h\r\n\r\n",
			Response: "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + helloResponse,
			Met: func(s *observation) bool {
				return !strings.Contains(s.Client, " 103 ") && strings.HasSuffix(s.Client, "hello")
			},
		},
		{
			Name: "an unrequested 101 opens no tunnel", Source: "9110 7.8 MUST",
			Request:  plainGet + "\r\n",
			Response: "HTTP/1.1 101 S\r\nUpgrade: x\r\nConnection: upgrade\r\n\r\nraw",
			Met:      func(s *observation) bool { return !strings.Contains(s.Client, "raw") },
		},
		{
			Name: "chunks are not sent to HTTP/1.0", Source: "9112 7.1 MUST",
			Request:  "GET / HTTP/1.0\r\nHost: h\r\n\r\n",
			Response: chunked + "5\r\nhello\r\n0\r\n\r\n",
			Met: func(s *observation) bool {
				return strings.HasSuffix(s.Client, "\r\n\r\nhello") && !strings.Contains(strings.ToLower(s.Client), "transfer-encoding")
			},
		},
		{
			Name: "bad length: 502", Source: "9112 6.3 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "Content-Length: 5x\r\n\r\nhello", BackendClose: closeWithFIN,
			Met: hasStatus("502"),
		},
		{
			Name: "different lengths: 502", Source: "9112 6.3 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "Content-Length: 5\r\nContent-Length: 3\r\n\r\nhello", BackendClose: closeWithFIN,
			Met: hasStatus("502"),
		},
		{
			Name: "non-HTTP response: 502", Source: "9110 15.6.3",
			Request:  plainGet + "\r\n",
			Response: "hello\r\n\r\n", BackendClose: closeWithFIN,
			Met: hasStatus("502"),
		},
		{
			Name: "a NUL in a value does not pass", Source: "9110 5.5 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "A: \x00\r\nContent-Length: 5\r\n\r\nhello",
			Met:      func(s *observation) bool { return !strings.Contains(s.Client, "\x00") },
		},
		{
			Name: "space before a colon removed", Source: "9112 5.1 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "A : b\r\nContent-Length: 5\r\n\r\nhello",
			Met:      func(s *observation) bool { return !strings.Contains(s.Client, "A :") },
		},
		{
			Name: "folded line: 502, or unfolded", Source: "9112 5.2 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "A: b\r\n c\r\nContent-Length: 5\r\n\r\nhello",
			Met:      func(s *observation) bool { return !strings.Contains(s.Client, "\r\n c") },
		},
		{
			Name: "a truncated body is detectable", Source: "9112 8",
			Request:  plainGet + "\r\n",
			Response: plainOK + "Content-Length: 9\r\n\r\nhello", BackendClose: closeWithFIN,
			Met: func(s *observation) bool {
				return s.Closed && (s.Status() != "200" || strings.Contains(s.Client, "9\r\n"))
			},
		},
		{
			Name: "a truncated chunk is detectable", Source: "9112 8",
			Request:  plainGet + "\r\n",
			Response: chunked + "9\r\nhello", BackendClose: closeWithFIN,
			Met: func(s *observation) bool { return s.Closed && !strings.HasSuffix(s.Client, "0\r\n\r\n") },
		},
		{
			Name: "headers named by Connection removed from responses", Source: "9110 7.6.1 MUST",
			Request:  plainGet + "\r\n",
			Response: plainOK + "Connection: X-Hop\r\nX-Hop: 1\r\nContent-Length: 5\r\n\r\nhello",
			Met: func(s *observation) bool {
				return wasServed(s) && !strings.Contains(strings.ToLower(s.Client), "x-hop: 1")
			},
		},
		{
			Name: "Date added", Source: "9110 6.6.1 MUST",
			Request: plainGet + "\r\n",
			Met:     func(s *observation) bool { return strings.Contains(strings.ToLower(s.Client), "\ndate: ") },
		},
		{
			Name: "no length in 204", Source: "9110 8.6 MUST NOT",
			Request:  plainGet + "\r\n",
			Response: "HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\n",
			Met: func(s *observation) bool {
				return s.Status() == "204" && !strings.Contains(strings.ToLower(s.Client), "content-length")
			},
		},
		{
			Name: "1 MiB of response headers: 502", Source: "good practice",
			Request:  plainGet + "\r\n",
			Response: plainOK + "A: " + strings.Repeat("a", 1<<20) + "\r\nContent-Length: 5\r\n\r\nhello",
			Met:      hasStatus("502"),
		},
	}
}
