package notify

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/alert"
)

type receivedMail struct {
	From, Data, User string
	To               []string
	TLS              bool
}

// mailServer starts an SMTP server, which offers STARTTLS if it is given a certificate file and a
// key file. It knows the user pingd with the password hush. It permanently rejects recipients that
// start with "nobody", and defers recipients that start with "later". The function next returns the
// next accepted mail.
type mailServer func(t *testing.T, certAndKey ...string) (addr string, next func() receivedMail)

// startFakeMailServer is a mailServer on the simulated network.
func startFakeMailServer(t *testing.T, certAndKey ...string) (addr string, next func() receivedMail) {
	t.Helper()
	ln := testkit.Listen(t)
	mails := make(chan receivedMail, 1)
	var startTLS *tls.Config
	if certAndKey != nil {
		startTLS = serverTLS(t, certAndKey[0], certAndKey[1])
	}
	go serveMail(ln, startTLS, mails)
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	return "localhost:" + port, func() receivedMail { return <-mails }
}

func serverTLS(t *testing.T, cert, key string) *tls.Config {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}}
}

// serveMail serves one connection after the other until ln is closed.
func serveMail(ln net.Listener, startTLS *tls.Config, mails chan<- receivedMail) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			return
		}
		speakSMTP(conn, startTLS, mails)
		_ = conn.Close()
	}
}

// speakSMTP serves one connection until the client quits or hangs up.
func speakSMTP(conn net.Conn, startTLS *tls.Config, mails chan<- receivedMail) {
	var mail receivedMail
	_, mail.TLS = conn.(*tls.Conn)
	text := textproto.NewConn(conn)
	reply := "220 ready"
	for text.PrintfLine("%s", reply) == nil {
		line, err := text.ReadLine()
		if err != nil {
			return
		}
		command, argument, _ := strings.Cut(line, " ")
		_, address, _ := strings.Cut(strings.TrimSuffix(argument, ">"), "<")
		reply = "250 OK"
		switch {
		case command == "EHLO" && mail.TLS:
			reply = "250-localhost\r\n250 AUTH PLAIN"
		case command == "EHLO" && startTLS != nil:
			reply = "250-localhost\r\n250 STARTTLS"
		case command == "STARTTLS":
			_ = text.PrintfLine("220 go on")
			text, mail.TLS = textproto.NewConn(tls.Server(conn, startTLS)), true
			if _, err := text.ReadLine(); err != nil { // EHLO again
				return
			}
			reply = "250-localhost\r\n250 AUTH PLAIN"
		case command == "AUTH" && argument == "PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00pingd\x00hush")):
			mail.User, reply = "pingd", "235 welcome"
		case command == "AUTH":
			reply = "535 wrong password"
		case command == "MAIL":
			mail.From = address
		case command == "RCPT" && strings.HasPrefix(address, "nobody"):
			reply = "550 no such mailbox"
		case command == "RCPT" && strings.HasPrefix(address, "later"):
			reply = "450 try later"
		case command == "RCPT":
			mail.To = append(mail.To, address)
		case command == "DATA":
			_ = text.PrintfLine("354 go on")
			data, err := text.ReadDotBytes()
			if err != nil {
				return
			}
			mail.Data = string(data)
			mails <- mail
		case command == "QUIT":
			reply = "221 bye"
		}
	}
}

// mailChannels returns the channels of cfg, one for each recipient, on the network of the test.
func mailChannels(t *testing.T, cfg MailConfig) []Channel {
	if testkit.Simulated(t) {
		cfg.Dial = testkit.Dialer(t).DialContext
	}
	return Mail(cfg)
}

// writeCertificate writes a certificate for localhost. It returns its files and a client
// configuration that trusts it.
func writeCertificate(t *testing.T) (cert, key string, trust *tls.Config) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), DNSNames: []string{"localhost"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, kind string, b []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	parsed, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(parsed)
	return write("cert.pem", "CERTIFICATE", der), write("key.pem", "EC PRIVATE KEY", keyDER), &tls.Config{RootCAs: pool}
}

func TestMail(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkMail(t, startFakeMailServer) })
}

// checkMail sends a mail without TLS, and checks that line breaks in an alert's subject cannot add
// headers.
func checkMail(t *testing.T, start mailServer) {
	addr, next := start(t)
	all := mailChannels(t, MailConfig{Server: addr, From: "pingd <pingd@example.org>", To: []string{"ops@example.org", "on call <b@example.org>"}})
	m := all[1]
	msg := sampleMessage()
	msg.Notices[0].Subject = "/srv\r\nBcc: everybody@example.org\r\n\r\nünïcode " + strings.Repeat("long ", 60)
	msg.Notices = msg.Notices[:1]
	if err := m.Send(t.Context(), msg); err != nil {
		t.Fatal(err)
	}
	got := next()
	if got.From != "pingd@example.org" || fmt.Sprint(got.To) != "[b@example.org]" || got.TLS {
		t.Errorf("envelope %+v", got)
	}
	read, err := mail.ReadMessage(strings.NewReader(got.Data))
	if err != nil {
		t.Fatal(err)
	}
	subject, err := new(mime.WordDecoder).DecodeHeader(read.Header.Get("Subject"))
	if err != nil || !strings.HasPrefix(subject, "pingd: CRITICAL: space used on /srv") || !strings.Contains(subject, "ünïcode") {
		t.Errorf("subject %q, %v", subject, err)
	}
	if read.Header.Get("Bcc") != "" || read.Header.Get("To") == "" || read.Header.Get("Message-Id") == "" {
		t.Errorf("a name added a header: %v", read.Header)
	}
	body, err := io.ReadAll(quotedprintable.NewReader(read.Body))
	if err != nil || !strings.Contains(string(body), "rule a, series space./.used, 2027-01-15T08:01:00Z") || !strings.Contains(string(body), "reported by h1, http://h1:19999/") {
		t.Errorf("body %s, %v", body, err)
	}
}

func TestMailTLS(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkMailTLS(t, startFakeMailServer) })
}

// checkMailTLS checks STARTTLS and the login, with the right password, a wrong password and an
// untrusted certificate.
func checkMailTLS(t *testing.T, start mailServer) {
	cert, key, trust := writeCertificate(t)
	addr, next := start(t, cert, key)
	cfg := MailConfig{Server: addr, From: "pingd@example.org", To: []string{"ops@example.org"}, User: "pingd", Password: "hush", TLS: trust}
	if err := mailChannels(t, cfg)[0].Send(t.Context(), sampleMessage()); err != nil {
		t.Fatal(err)
	}
	if got := next(); !got.TLS || got.User != "pingd" {
		t.Errorf("envelope %+v", got)
	}
	cfg.Password = "wrong"
	if err := mailChannels(t, cfg)[0].Send(t.Context(), sampleMessage()); !errors.Is(err, ErrRefused) {
		t.Errorf("a wrong password: %v", err)
	}
	cfg.TLS = nil
	if err := mailChannels(t, cfg)[0].Send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("an untrusted certificate: %v", err)
	}
}

// startHangingUpServer listens at addr and closes each connection at once. It returns the address.
func startHangingUpServer(t *testing.T, addr string) string {
	t.Helper()
	ln := testkit.ListenOn(t, addr)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() { _ = ln.Close(); <-done })
	return ln.Addr().String()
}

func TestRejectedMail(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkRejectedMail(t, startFakeMailServer) })
}

func checkRejectedMail(t *testing.T, start mailServer) {
	addr, _ := start(t)
	send := func(to string) error {
		return mailChannels(t, MailConfig{Server: addr, From: "a@example.org", To: []string{to}})[0].Send(t.Context(), sampleMessage())
	}
	if err := send("nobody@example.org"); !errors.Is(err, ErrRefused) {
		t.Errorf("550 must be a permanent failure: %v", err)
	}
	if err := send("later@example.org"); err == nil || errors.Is(err, ErrRefused) {
		t.Errorf("450 must be a temporary failure: %v", err)
	}
}

// Port 465 has TLS from the start, without STARTTLS.
func TestMailOnPort465(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cert, key, trust := writeCertificate(t)
		mails := make(chan receivedMail, 1)
		go serveMail(tls.NewListener(testkit.ListenOn(t, "localhost:465"), serverTLS(t, cert, key)), nil, mails)
		cfg := MailConfig{Server: "localhost:465", From: "pingd@example.org", To: []string{"ops@example.org"}, User: "pingd", Password: "hush", TLS: trust}
		if err := mailChannels(t, cfg)[0].Send(t.Context(), sampleMessage()); err != nil {
			t.Fatal(err)
		}
		if got := <-mails; !got.TLS || got.User != "pingd" {
			t.Errorf("envelope %+v", got)
		}
		cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		if err := mailChannels(t, cfg)[0].Send(t.Context(), sampleMessage()); err == nil || !strings.Contains(err.Error(), "certificate") {
			t.Errorf("an untrusted certificate: %v", err)
		}
	})
}

// A server that cannot be reached is a temporary failure, and the error names the server.
func TestUnreachableMailServer(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, server := range []string{"no port", testkit.Addr(t), startHangingUpServer(t, "127.0.0.1:0"), startHangingUpServer(t, "127.0.0.1:465")} {
			err := mailChannels(t, MailConfig{Server: server, From: "a@example.org", To: []string{"b@example.org"}})[0].Send(t.Context(), sampleMessage())
			if err == nil || errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), server) {
				t.Errorf("%s: %v", server, err)
			}
		}
	})
}

// A mail has CRLF line ends and no line beyond the 998 characters that RFC 5322 allows.
func TestCompose(t *testing.T) {
	text := string(mailer{cfg: MailConfig{From: "a@b", To: []string{"c@d"}}}.compose(Message{Node: "h", Notices: []Notice{newNotice("a", alert.Clear, alert.Warn)}}, time.Unix(0, 0).UTC()))
	for line := range strings.Lines(text) {
		if !strings.HasSuffix(line, "\r\n") || len(line) > 998 {
			t.Errorf("line %q", line)
		}
	}
	if !strings.Contains(text, "Date: Thu, 01 Jan 1970 00:00:00 +0000\r\n") || !strings.Contains(text, "@b>\r\n") {
		t.Errorf("mail %s", text)
	}
}

// A mail is not sent again if the server accepts it and then closes the connection before QUIT.
func TestMailWithoutReplyToQuit(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		served := make(chan error, 1)
		go func() {
			conn, err := ln.Accept()
			if err != nil {
				served <- err
				return
			}
			defer conn.Close()
			in := bufio.NewScanner(conn)
			fmt.Fprint(conn, "220 hello\r\n")
			for inData := false; in.Scan(); {
				switch line := in.Text(); {
				case inData && line == ".":
					fmt.Fprint(conn, "250 taken\r\n")
					served <- nil
					return
				case inData:
				case line == "DATA":
					inData = true
					fmt.Fprint(conn, "354 go on\r\n")
				default:
					fmt.Fprint(conn, "250 ok\r\n")
				}
			}
			served <- errors.New("no mail came")
		}()
		channel := mailChannels(t, MailConfig{Server: ln.Addr().String(), From: "pingd@example.org", To: []string{"ops@example.org"}})[0]
		m := Message{Node: "h1", Notices: []Notice{{Change: alert.Change{Alert: alert.Alert{Rule: "r", Series: "cpu.busy"}}}}}
		if err := channel.Send(t.Context(), m); err != nil {
			t.Errorf("the mail would be sent again: %v", err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// startScriptedServer starts an SMTP server whose replies come from a function. It returns the
// address and a function that returns what the client sent.
func startScriptedServer(t *testing.T, replyTo func(line string) string) (addr string, sent func() string) {
	t.Helper()
	ln := testkit.Listen(t)
	lines := make(chan string, 1)
	go func() {
		conn, err := ln.Accept()
		if err != nil {
			close(lines)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "220 ready\r\n")
		all := ""
		for in := bufio.NewScanner(conn); in.Scan(); {
			all += in.Text() + "\n"
			reply := replyTo(in.Text())
			fmt.Fprint(conn, reply)
			if strings.HasPrefix(reply, "421") || strings.HasPrefix(reply, "221") {
				break
			}
		}
		lines <- all
	}()
	return ln.Addr().String(), func() string { return <-lines }
}

// Google's relay hangs up after "EHLO localhost".
func TestHello(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for from, want := range map[string]string{"pingd@example.org": "EHLO example.org\n", "pingd <p@h1.example.org>": "EHLO h1.example.org\n"} {
			addr, sent := startScriptedServer(t, func(string) string { return "421 4.7.0 Try again later, closing connection. (EHLO)\r\n" })
			err := mailChannels(t, MailConfig{Server: addr, From: from, To: []string{"b@example.org"}})[0].Send(t.Context(), sampleMessage())
			if err == nil || errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), strings.TrimSpace(want)) {
				t.Errorf("%s: %v", from, err)
			}
			if got := sent(); !strings.HasPrefix(got, want) {
				t.Errorf("%s: said %q, want %q", from, got, want)
			}
		}
		for hostName, want := range map[string]string{"h1.example.net": "h1.example.net", "h1": "[127.0.0.1]", "": "[127.0.0.1]"} {
			if got := (mailer{cfg: MailConfig{From: "pingd@h1"}}).helloName(hostName, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}); got != want {
				t.Errorf("a sender without a domain on host %q: %q, want %q", hostName, got, want)
			}
		}
	})
}

// Microsoft's servers offer LOGIN, and not PLAIN.
func TestLogin(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		addr, sent := startScriptedServer(t, func(line string) string {
			switch word, _, _ := strings.Cut(line, " "); word {
			case "EHLO":
				return "250-there\r\n250 AUTH LOGIN XOAUTH2\r\n"
			case "AUTH":
				return "334 VXNlcm5hbWU6\r\n" // Username:
			case "cGluZ2Q=": // "pingd" in base64
				return "334 UGFzc3dvcmQ6\r\n" // Password:
			case "aHVzaA==": // "hush"
				return "235 welcome\r\n"
			case "MAIL":
				return "421 enough\r\n"
			}
			return "500 what?\r\n"
		})
		_ = mailChannels(t, MailConfig{Server: addr, From: "a@example.org", To: []string{"b@example.org"}, User: "pingd", Password: "hush"})[0].Send(t.Context(), sampleMessage())
		if got := sent(); !strings.HasPrefix(got, "EHLO example.org\nAUTH LOGIN\ncGluZ2Q=\naHVzaA==\nMAIL ") {
			t.Errorf("the client said %q", got)
		}
		if _, err := (&loginAuth{}).Next([]byte("Your shoe size?"), true); err == nil {
			t.Error("no error for an unknown challenge")
		}
		a := &loginAuth{plain: smtp.PlainAuth("", "u", "p", "mail.example.org")}
		if _, _, err := a.Start(&smtp.ServerInfo{Name: "mail.example.org"}); err == nil {
			t.Error("the password would be sent without TLS")
		}
	})
}
