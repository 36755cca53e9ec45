//go:build e2e

package notify

import (
	"bufio"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"testing"

	"pingd/integration/testkit"
)

// aiosmtpdScript is an SMTP server. It writes each accepted mail as a line of
// JSON.
const aiosmtpdScript = `
import asyncio, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult, LoginPassword
class Handler:
    async def handle_RCPT(self, server, session, envelope, address, options):
        if address.startswith("nobody"):
            return "550 no such mailbox"
        if address.startswith("later"):
            return "450 try later"
        envelope.rcpt_tos.append(address)
        return "250 OK"
    async def handle_DATA(self, server, session, envelope):
        print(json.dumps({"from": envelope.mail_from, "to": envelope.rcpt_tos, "data": envelope.content.decode("latin1"),
            "tls": session.ssl is not None, "user": (session.auth_data or LoginPassword(b"", b"")).login.decode()}), flush=True)
        return "250 OK"
def authenticate(server, session, envelope, mechanism, data):
    known = data.login == b"pingd" and data.password == b"hush"
    return AuthResult(success=known, handled=known, auth_data=data)
async def main(cert, key):
    tls = None
    if cert:
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(cert, key)
    loop = asyncio.get_running_loop()
    srv = await loop.create_server(lambda: SMTP(Handler(), hostname="localhost", tls_context=tls, authenticator=authenticate), "127.0.0.1", 0)
    print(srv.sockets[0].getsockname()[1], flush=True)
    await srv.serve_forever()
asyncio.run(main(sys.argv[1] if len(sys.argv) > 1 else "", sys.argv[2] if len(sys.argv) > 2 else ""))
`

// startAiosmtpd runs aiosmtpd, an independent SMTP server, in a separate process. It offers
// STARTTLS if it is given a certificate file and a key file. The function next returns the next
// accepted mail.
func startAiosmtpd(t *testing.T, certAndKey ...string) (addr string, next func() receivedMail) {
	t.Helper()
	python := testkit.Need(t, "/usr/bin/python3", "python3") // Debian's Python, which has Debian's packages
	cmd := exec.Command(python, append([]string{"-c", aiosmtpdScript}, certAndKey...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	if !lines.Scan() {
		t.Fatal("the mail server did not start: install python3-aiosmtpd, or run .ci/setup")
	}
	addr = net.JoinHostPort("localhost", lines.Text())
	return addr, func() (r receivedMail) {
		t.Helper()
		if !lines.Scan() {
			t.Fatal("no mail came")
		}
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			t.Fatal(err)
		}
		return r
	}
}

// The checks that the other mail tests run against a fake server also pass against a real server.
func TestMailToAiosmtpd(t *testing.T) {
	t.Run("plain", func(t *testing.T) { checkMail(t, startAiosmtpd) })
	t.Run("TLS", func(t *testing.T) { checkMailTLS(t, startAiosmtpd) })
	t.Run("rejected", func(t *testing.T) { checkRejectedMail(t, startAiosmtpd) })
}
