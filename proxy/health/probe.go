package health

import (
	"bytes"
	"strconv"
	"unicode"

	"pingd/proxy/http1"
)

const (
	maxBody = 64 << 10 // how much of a response is searched for the expected text
	maxLine = 512      // the longest Redis reply
)

// Result is the result of a check.
type Result struct {
	Passed bool
	// Text is the result as HAProxy writes it: L4OK, L7OK 200, L7STS 500, or L7RSP with a
	// reason.
	Text string
}

// Probe is a check in progress. Create it with Check.Begin. Checks other than HTTP and Redis are
// dialogs, in which each step sends some bytes and examines the response.
type Probe struct {
	check       *Check
	resp        http1.Response
	body        []byte // the body as far as it has been read
	buf         []byte // received bytes that have not been parsed
	headersDone bool   // the response headers have been parsed
	left        int64  // remaining bytes of a body with Content-Length
	kind        http1.BodyKind
	chunk       http1.Chunked

	steps  []dialogStep // the remaining steps of a dialog
	toSend []byte       // the result of the next call of Next

	pipelining bool
}

// Begin starts a check of the backend at addr, to which the caller has connected. The caller must
// send request, which may be empty. p is nil if the check awaits no response.
func (c *Check) Begin(addr string) (p *Probe, request []byte) {
	p = &Probe{check: c}
	switch c.Kind {
	case CheckHTTP:
		host := c.Host
		if host == "" {
			host = addr
		}
		return p, []byte("GET " + c.Path + " HTTP/1.1\r\nHost: " + host + "\r\nUser-Agent: pingd-check\r\nConnection: close\r\n\r\n")
	case CheckRedis:
		return p, []byte("*1\r\n$4\r\nPING\r\n")
	}
	p.steps = c.dialogSteps(addr)
	request, done := p.startStep()
	if done {
		return nil, request
	}
	return p, request
}

// Connected is the result of a TCP check that passed.
func Connected() Result { return Result{Passed: true, Text: "L4OK"} }

// Pipelining reports whether the backend has asked for pipelined requests, with the header
// "Pingd-Pipelining: yes".
func (p *Probe) Pipelining() bool { return p.pipelining }

// Receive processes bytes from the backend. If done is true, the check has ended with the result r.
func (p *Probe) Receive(b []byte) (r Result, done bool) {
	p.buf = append(p.buf, b...)
	switch p.check.Kind {
	case CheckHTTP:
	case CheckRedis:
		return p.evaluateRedis()
	default:
		return p.continueDialog()
	}
	for !p.headersDone {
		n, err := p.resp.Parse(p.buf)
		if err != nil {
			return failed("L7RSP " + err.Reason), true
		}
		if n == 0 {
			return Result{}, false
		}
		p.resp.Each(p.buf, func(name, value []byte) bool {
			if string(value) == "yes" && bytes.EqualFold(name, []byte("Pingd-Pipelining")) {
				p.pipelining = true
			}
			return true
		})
		p.buf = p.buf[n:]
		if s := p.resp.Status; s < 200 && s != 101 { // skip an interim response
			p.resp.Reset(http1.Limits{})
			p.buf = append([]byte(nil), p.buf...) // the parser needs the headers at the start of the buffer
			continue
		}
		p.headersDone = true
		p.kind, p.left = p.resp.Body(http1.GET)
		p.chunk.Reset(true /* response */)
	}
	return p.evaluate()
}

// evaluate checks the status of an HTTP response, and its body if the check requires that.
func (p *Probe) evaluate() (Result, bool) {
	expect := &p.check.Expect
	if *expect == (Statuses{}) {
		expect = &defaultStatuses
	}
	code := strconv.Itoa(p.resp.Status)
	switch {
	case !expect.Has(p.resp.Status):
		return failed("L7STS " + code), true
	case p.check.Body == "":
		return Result{Passed: true, Text: "L7OK " + code}, true
	}
	ended, err := p.readBody()
	switch {
	case bytes.Contains(p.body, []byte(p.check.Body)): // the rest does not matter
		return Result{Passed: true, Text: "L7OK " + code}, true
	case err != nil:
		return failed("L7RSP " + err.Reason), true
	case ended || len(p.body) >= maxBody:
		return failed("L7RSP the expected text is not in the body"), true
	}
	return Result{}, false
}

// readBody moves received bytes of the body to p.body.
func (p *Probe) readBody() (ended bool, err *http1.Error) {
	switch p.kind {
	case http1.NoBody:
		return true, nil
	case http1.ChunkedBody:
		for len(p.buf) > 0 && !p.chunk.Done() {
			n, data, err := p.chunk.Next(p.buf)
			if err != nil {
				return false, err
			}
			p.body = append(p.body, data...)
			p.buf = p.buf[n:]
		}
		return p.chunk.Done(), nil
	case http1.Length:
		n := min(p.left, int64(len(p.buf)))
		p.body, p.left = append(p.body, p.buf[:n]...), p.left-n
		p.buf = nil
		return p.left == 0, nil
	}
	p.body, p.buf = append(p.body, p.buf...), nil
	return false, nil
}

// evaluateRedis examines the reply to PING. A backend that demands a password is healthy. A backend
// that is still loading its data is not.
func (p *Probe) evaluateRedis() (Result, bool) {
	line, _, complete := bytes.Cut(p.buf, []byte("\r\n"))
	switch {
	case !complete && len(p.buf) < maxLine:
		return Result{}, false
	case string(line) == "+PONG", bytes.HasPrefix(line, []byte("-NOAUTH")):
		word := line[1:min(len(line), len("-NOAUTH"))] // PONG or NOAUTH
		return Result{Passed: true, Text: "L7OK " + string(word)}, true
	case len(line) > 1 && line[0] == '-':
		word, _, _ := bytes.Cut(line[1:], []byte(" "))
		return failed("L7STS " + printable(word, 32)), true
	}
	return failed("L7RSP not a reply to PING"), true
}

// End returns the result if the connection ended during the check.
func (p *Probe) End() Result {
	switch {
	case !p.headersDone:
		return failed("L7RSP no response")
	case p.kind == http1.UntilClose:
		return failed("L7RSP the expected text is not in the body")
	}
	return failed("L7RSP the response ended early")
}

func failed(text string) Result { return Result{Passed: false, Text: text} }

// printable returns up to limit bytes of text from a backend. It replaces unprintable characters,
// with which the backend could forge a log line.
func printable(text []byte, limit int) string {
	return string(bytes.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text[:min(len(text), limit)]))
}
