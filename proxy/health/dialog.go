package health

import (
	"bytes"
	"cmp"
	"net/url"
	"strings"
)

// dialogStep is one step of a check's dialog: send some bytes, then examine the response.
type dialogStep struct {
	send   string
	expect func(b []byte) verdict // nil if no response is awaited
}

// verdict is the result of examining the bytes received so far. The zero value means that more
// bytes are needed.
type verdict struct {
	size    int    // bytes that the response occupies
	failure string // the result text if the check has failed
	reply   string // if not empty, send this and examine the next response in the same step
}

const unexpectedResponse = "L7RSP unexpected response"

// expectText returns an expect function that waits until text has been received.
func expectText(text string) func([]byte) verdict {
	return func(b []byte) verdict {
		i := bytes.Index(b, []byte(text))
		if i < 0 {
			return verdict{}
		}
		return verdict{size: i + len(text)}
	}
}

// dialogSteps returns the dialog of the check. The built-in dialogs end their session properly if
// the backend would otherwise log an aborted connection.
func (c *Check) dialogSteps(addr string) []dialogStep {
	switch c.Kind {
	case CheckSMTP: // RFC 5321
		return []dialogStep{{expect: smtpReply("220")}, {send: "EHLO pingd\r\n", expect: smtpReply("250")}, {send: "QUIT\r\n"}}
	case CheckMySQL:
		return []dialogStep{
			{expect: mysqlGreeting},
			{send: mysqlLogin(cmp.Or(c.User, defaultUser)), expect: mysqlLoginResult(c.User == "")},
			{send: mysqlQuit},
		}
	case CheckPostgres:
		return []dialogStep{{send: postgresStart(cmp.Or(c.User, defaultUser)), expect: postgresResponse}}
	case CheckLDAP:
		return []dialogStep{{send: ldapBind, expect: ldapResult}, {send: ldapUnbind}}
	case CheckTLS:
		return []dialogStep{{send: clientHello(addr), expect: tlsRecord}}
	}
	var all []dialogStep
	for word := range strings.FieldsSeq(c.Dialog) {
		verb, text, _ := strings.Cut(word, "=")
		text, _ = url.PathUnescape(text) // Set has checked the encoding
		switch last := len(all) - 1; {
		case verb == "send" && (last < 0 || all[last].expect != nil):
			all = append(all, dialogStep{send: text})
		case verb == "send":
			all[last].send += text
		case last < 0 || all[last].expect != nil: // no send precedes it, so it needs a step of its own
			all = append(all, dialogStep{expect: expectText(text)})
		default:
			all[last].expect = expectText(text)
		}
	}
	return all
}

// startStep returns the bytes to send before the next response is awaited. done is true if no
// further response is awaited.
func (p *Probe) startStep() (send []byte, done bool) {
	for len(p.steps) > 0 {
		send = append(send, p.steps[0].send...)
		if p.steps[0].expect != nil {
			return send, false
		}
		p.steps = p.steps[1:]
	}
	return send, true
}

// continueDialog examines the received bytes and advances the dialog. It returns true when the
// check has ended.
func (p *Probe) continueDialog() (Result, bool) {
	for len(p.steps) > 0 {
		v := p.steps[0].expect(p.buf)
		switch {
		case v.failure != "":
			return failed(v.failure), true
		case v.size == 0 && len(p.buf) >= maxBody:
			return failed("L7RSP the expected text is not in the response"), true
		case v.size == 0:
			return Result{}, false
		case v.reply != "":
			p.buf, p.toSend = p.buf[v.size:], append(p.toSend, v.reply...)
			continue
		}
		p.steps = p.steps[1:]
		// Consume the response only before the next send. Texts that are expected in the same
		// response may then appear in any order.
		if len(p.steps) > 0 && p.steps[0].send != "" {
			p.buf = p.buf[v.size:]
		}
		more, _ := p.startStep()
		p.toSend = append(p.toSend, more...)
	}
	return Result{Passed: true, Text: "L7OK"}, true
}

// Next returns the bytes that the caller must send after Receive, if any.
func (p *Probe) Next() []byte {
	b := p.toSend
	p.toSend = nil
	return b
}
