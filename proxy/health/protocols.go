package health

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// This file has the messages of the SMTP, MySQL, PostgreSQL, LDAP and TLS checks. An "expect
// function" gets all bytes received so far and returns a verdict: the size of a good response, the
// text of a failure, or the zero value if it needs more bytes.

// defaultUser is the user name for checks that configure none. The user need not exist.
const defaultUser = "pingd"

// backendError returns the result text for an error message from the backend.
func backendError(text string) string {
	const maxLen = 120
	return strings.TrimSpace("L7STS " + printable([]byte(text), maxLen))
}

// smtpReply returns an expect function for an SMTP reply with the given code. In a multi-line
// reply, every line but the last has a hyphen after the code.
func smtpReply(code string) func([]byte) verdict {
	return func(b []byte) verdict {
		for n := 0; ; {
			end := bytes.IndexByte(b[n:], '\n')
			if end < 0 {
				return verdict{}
			}
			line := bytes.TrimSuffix(b[n:n+end], []byte("\r"))
			n += end + 1
			if len(line) > 3 && line[3] == '-' {
				continue
			}
			switch {
			case bytes.HasPrefix(line, []byte(code)):
				return verdict{size: n}
			case len(line) > 3 && (line[0] == '4' || line[0] == '5'):
				return verdict{failure: backendError(string(line))}
			}
			return verdict{failure: unexpectedResponse}
		}
	}
}

// The types of packets with which MySQL and MariaDB respond to a login.
const (
	mysqlOK     = 0x00
	mysqlSwitch = 0xfe // asks the client to switch to another authentication method
	mysqlError  = 0xff
)

// mysqlQuit is a packet of length 1 and sequence number 0 with the command COM_QUIT.
const mysqlQuit = "\x01\x00\x00\x00\x01"

// mysqlPacket returns the body of the first packet in b, or nil if it is incomplete or invalid.
func mysqlPacket(b []byte) (body []byte, v verdict) {
	const headerSize, maxSize = 4, 1 << 14 // three bytes of length, one of sequence
	if len(b) < headerSize {
		return nil, verdict{}
	}
	switch n := headerSize + (int(b[0]) | int(b[1])<<8 | int(b[2])<<16); {
	case n == headerSize || n > maxSize:
		return nil, verdict{failure: unexpectedResponse}
	case len(b) >= n:
		return b[headerSize:n], verdict{size: n}
	}
	return nil, verdict{}
}

// parseMySQLError returns the error number, the SQLSTATE and the message of an error packet. The
// packet has the type byte, 2 bytes of error number, optionally "#" and 5 bytes of SQLSTATE, and
// the message.
func parseMySQLError(body []byte) (code int, state, text string) {
	if len(body) < 3 {
		return 0, "", ""
	}
	code, body = int(binary.LittleEndian.Uint16(body[1:])), body[3:]
	if len(body) > 5 && body[0] == '#' {
		state, body = string(body[1:6]), body[6:]
	}
	return code, state, string(body)
}

// mysqlGreeting examines the packet that MySQL sends first.
func mysqlGreeting(b []byte) verdict {
	body, v := mysqlPacket(b)
	if body != nil && body[0] == mysqlError { // for example "Too many connections"
		code, _, text := parseMySQLError(body)
		return verdict{failure: backendError(fmt.Sprint(code, " ", text))}
	}
	return v
}

// mysqlLoginResult returns an expect function for the response to a login. If anyUser is true, a
// backend that rejects the user counts as healthy. The check logs in even then, because MySQL
// counts a connection that ends before the login as an error, and blocks the host after 100 such
// errors.
func mysqlLoginResult(anyUser bool) func([]byte) verdict {
	return func(b []byte) verdict {
		body, v := mysqlPacket(b)
		switch {
		case body == nil || body[0] == mysqlOK:
		case body[0] == mysqlSwitch:
			v.reply = string([]byte{0, 0, 0, b[3] + 1}) // an empty packet: no password; b[3] is the sequence number
		case body[0] == mysqlError:
			code, state, text := parseMySQLError(body)
			if anyUser && (state == "28000" || slices.Contains(mysqlUserErrors, code)) {
				return v
			}
			return verdict{failure: backendError(fmt.Sprint(code, " ", text))}
		default:
			return verdict{failure: unexpectedResponse}
		}
		return v
	}
}

// mysqlUserErrors lists errors that concern the user rather than the backend, in addition to
// SQLSTATE 28000: an unsupported authentication method, a locked account, an expired password, and
// a session without required TLS.
var mysqlUserErrors = []int{1251, 3118, 4151, 1862, 3159}

// mysqlLogin returns the HandshakeResponse41 packet for a user without a password.
func mysqlLogin(user string) string {
	const protocol41, secureConnection, pluginAuth, utf8 = 0x200, 0x8000, 0x80000, 33
	b := binary.LittleEndian.AppendUint32(nil, protocol41|secureConnection|pluginAuth)
	b = binary.LittleEndian.AppendUint32(b, 1<<24-1) // the largest packet size
	b = append(b, utf8)
	b = append(b, make([]byte, 23)...)   // reserved
	b = append(append(b, user...), 0, 0) // the end of the name, and an empty password
	b = append(b, "mysql_native_password\x00"...)
	return string([]byte{byte(len(b)), byte(len(b) >> 8), 0, 1}) + string(b) // 3 bytes of length, and the sequence number 1
}

// postgresStart returns the startup message: its total length and the protocol version 3.0, in 4
// bytes each, followed by the parameters.
func postgresStart(user string) string {
	text := "user\x00" + user + "\x00\x00"
	b := binary.BigEndian.AppendUint32(nil, uint32(8+len(text))) //nolint:gosec // names are short
	return string(binary.BigEndian.AppendUint32(b, 3<<16)) + text
}

// postgresResponse examines the response to the startup message. Any authentication message ('R')
// means that the backend is healthy. An error ('E') fails the check. The type byte is followed by 4
// bytes of length, which include themselves, and by fields that each end in a zero byte.
func postgresResponse(b []byte) verdict {
	const maxSize = 1 << 14
	switch {
	case len(b) > 0 && b[0] == 'R':
		return verdict{size: 1}
	case len(b) > 0 && b[0] != 'E':
		return verdict{failure: unexpectedResponse}
	case len(b) < 5:
		return verdict{}
	}
	n := int(binary.BigEndian.Uint32(b[1:])) + 1
	if n < 5 || n > maxSize {
		return verdict{failure: unexpectedResponse}
	}
	if len(b) < n {
		return verdict{}
	}
	text := ""
	for field := range bytes.SplitSeq(b[5:n], []byte{0}) { // keep the error code and the message
		if len(field) > 1 && (field[0] == 'C' || field[0] == 'M') {
			text += string(field[1:]) + " "
		}
	}
	return verdict{failure: backendError(text)}
}

// An anonymous bind request and an unbind request (RFC 4511).
const ldapBind, ldapUnbind = "0\x0c\x02\x01\x01`\x07\x02\x01\x03\x04\x00\x80\x00", "0\x05\x02\x01\x02B\x00"

// ldapResult examines the response to a bind request.
func ldapResult(b []byte) verdict {
	const integer, octetString, enumerated, sequence, bindResponse = 0x02, 0x04, 0x0a, 0x30, 0x61 // BER tags
	message, n := berElement(b, sequence)
	switch {
	case n == 0:
		return verdict{}
	case n < 0:
		return verdict{failure: unexpectedResponse}
	}
	_, idSize := berElement(message, integer)
	result, resultSize := berElement(message[max(idSize, 0):], bindResponse)
	code, codeSize := berElement(result, enumerated)
	if idSize <= 0 || resultSize <= 0 || codeSize <= 0 || len(code) != 1 {
		return verdict{failure: unexpectedResponse}
	}
	if code[0] == 0 {
		return verdict{size: n}
	}
	_, nameSize := berElement(result[codeSize:], octetString)
	text, _ := berElement(result[codeSize+max(nameSize, 0):], octetString)
	return verdict{failure: backendError(fmt.Sprintf("%d %s", code[0], text))}
}

// berElement returns the content and the total size of the first BER element in b. n is 0 if the
// element is incomplete, and -1 if it has a different tag or is too long.
func berElement(b []byte, tag byte) (content []byte, n int) {
	const long = 0x80 // the lower bits are the number of bytes that hold the length
	if len(b) > 0 && b[0] != tag {
		return nil, -1
	}
	if len(b) < 2 {
		return nil, 0
	}
	headerSize, size := 2, int(b[1])
	if size >= long {
		headerSize, size = 2+size-long, 0
		if headerSize > 6 {
			return nil, -1
		}
		if len(b) < headerSize {
			return nil, 0
		}
		for _, c := range b[2:headerSize] {
			size = size<<8 | int(c)
		}
	}
	switch {
	case size >= maxBody:
		return nil, -1
	case len(b) < headerSize+size:
		return nil, 0
	}
	return b[headerSize : headerSize+size], headerSize + size
}

// tlsRecord examines the first byte of a TLS record (RFC 8446). An alert passes as well as a
// ServerHello, because a healthy backend may reject this particular ClientHello.
func tlsRecord(b []byte) verdict {
	const alert, handshake = 21, 22
	switch {
	case len(b) == 0:
		return verdict{}
	case b[0] == alert || b[0] == handshake:
		return verdict{size: 1}
	}
	return verdict{failure: unexpectedResponse}
}

// clientHello returns the ClientHello that crypto/tls would send to addr.
func clientHello(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	var c captureConn
	_ = tls.Client(&c, &tls.Config{ServerName: host, InsecureSkipVerify: true}).Handshake() //nolint:gosec // it ends here
	return c.Buffer.String()
}

// captureConn is a net.Conn that records writes and fails reads.
type captureConn struct {
	net.Conn
	bytes.Buffer
}

var errNoResponse = errors.New("no response")

func (c *captureConn) Write(b []byte) (int, error) { return c.Buffer.Write(b) }
func (c *captureConn) Read([]byte) (int, error)    { return 0, errNoResponse }
