package notify

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/smtp"
	"net/textproto"
	"os"
	"slices"
	"strings"
	"time"

	"pingd/monitor/alert"
)

// MailConfig is the configuration of a Mail channel.
type MailConfig struct {
	Server   string // host:port; port 465 uses TLS from the start
	From     string // address
	To       []string
	User     string // empty: no login
	Password string
	// TLS is the client configuration, for tests; nil: the default.
	TLS *tls.Config
	// Dial opens the TCP connection, for tests; nil: net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Mail returns channels that send mail over SMTP (RFC 5321). There is one channel for each
// recipient, because a server may accept the mail for one recipient and defer it for another, as
// greylisting does. The channels use TLS if the server offers it, and never send a password to
// another machine without TLS.
func Mail(c MailConfig) []Channel {
	var all []Channel
	for _, to := range c.To {
		all = append(all, mailer{cfg: c, to: to})
	}
	return all
}

// mailer is the Channel for one recipient.
type mailer struct {
	cfg MailConfig
	to  string
}

func (m mailer) Name() string { return "mail " + bareAddress(m.to) + " through " + m.cfg.Server }

func (m mailer) Send(ctx context.Context, msg Message) error {
	if err := m.send(ctx, m.compose(msg, time.Now())); err != nil {
		var reply *textproto.Error
		if errors.As(err, &reply) && reply.Code >= 500 { // SMTP's 5xx replies are permanent failures
			return fmt.Errorf("%w: send mail through %s: %w", ErrRefused, m.cfg.Server, err)
		}
		return fmt.Errorf("send mail through %s: %w", m.cfg.Server, err)
	}
	return nil
}

func (m mailer) send(ctx context.Context, text []byte) error {
	conn, host, err := m.dial(ctx)
	if err != nil {
		return err
	}
	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end) // without a deadline the server's own timeouts apply
	}
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	defer c.Close()              // already closed after Quit
	hostName, _ := os.Hostname() // without a host name, helloName uses the IP address
	name := m.helloName(hostName, conn.LocalAddr())
	if err := c.Hello(name); err != nil {
		return fmt.Errorf("the server closed the connection after EHLO %s (--monitor-mail-from sets the domain): %w", name, err)
	}
	if err := m.login(c, host); err != nil {
		return err
	}
	if err := c.Mail(bareAddress(m.cfg.From)); err != nil {
		return err
	}
	if err := c.Rcpt(bareAddress(m.to)); err != nil {
		return fmt.Errorf("%s: %w", m.to, err)
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(text); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	_ = c.Quit() // the server has accepted the mail, and returning an error would send it again
	return nil
}

// helloName returns the name to send with EHLO. RFC 5321, section 4.1.1.1, requires a full domain
// or an address literal. Google's relay closes the connection if it gets "localhost".
func (m mailer) helloName(hostName string, local net.Addr) string {
	_, domain, _ := strings.Cut(bareAddress(m.cfg.From), "@")
	for _, name := range [...]string{domain, hostName} {
		if strings.Contains(strings.Trim(name, "."), ".") {
			return name
		}
	}
	ip, _, _ := net.SplitHostPort(local.String())
	if strings.Contains(ip, ":") {
		ip, _, _ = strings.Cut(ip, "%")
		return "[IPv6:" + ip + "]"
	}
	return "[" + ip + "]"
}

// dial connects to the server, and also returns the server's host name. Port 465 uses TLS from the
// start.
func (m mailer) dial(ctx context.Context) (conn net.Conn, host string, err error) {
	host, port, err := net.SplitHostPort(m.cfg.Server)
	if err != nil {
		return nil, "", err
	}
	dial := m.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err = dial(ctx, "tcp", m.cfg.Server)
	if err != nil || port != "465" {
		return conn, host, err
	}
	secured := tls.Client(conn, m.tlsConfig(host))
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake's error is the one to report
		return nil, "", err
	}
	return secured, host, nil
}

func (m mailer) tlsConfig(host string) *tls.Config {
	c := &tls.Config{}
	if m.cfg.TLS != nil {
		c = m.cfg.TLS.Clone()
	}
	c.ServerName = host
	return c
}

// login starts TLS if it is offered, and then authenticates. It uses PLAIN, unless the server
// offers only LOGIN, as Microsoft's servers do. Both mechanisms refuse to send a password to
// another machine without TLS.
func (m mailer) login(c *smtp.Client, host string) error {
	if ok, _ := c.Extension("STARTTLS"); ok {
		if err := c.StartTLS(m.tlsConfig(host)); err != nil {
			return err
		}
	}
	if m.cfg.User == "" {
		return nil
	}
	plain := smtp.PlainAuth("", m.cfg.User, m.cfg.Password, host)
	_, offered := c.Extension("AUTH")
	mechanisms := strings.Fields(offered)
	if !slices.Contains(mechanisms, "PLAIN") && slices.Contains(mechanisms, "LOGIN") {
		return c.Auth(&loginAuth{plain: plain, user: m.cfg.User, password: m.cfg.Password})
	}
	return c.Auth(plain)
}

// loginAuth implements the LOGIN mechanism, in which the server asks for the user name and then for
// the password.
type loginAuth struct {
	plain          smtp.Auth
	user, password string
}

// Start implements smtp.Auth. It applies the same safety checks as PLAIN.
func (a *loginAuth) Start(server *smtp.ServerInfo) (string, []byte, error) {
	_, _, err := a.plain.Start(server)
	return "LOGIN", nil, err
}

// Next implements smtp.Auth.
func (a *loginAuth) Next(question []byte, more bool) ([]byte, error) {
	switch text := strings.ToLower(string(question)); {
	case !more:
		return nil, nil
	case strings.HasPrefix(text, "user"):
		return []byte(a.user), nil
	case strings.HasPrefix(text, "pass"):
		return []byte(a.password), nil
	default:
		return nil, fmt.Errorf("unexpected LOGIN challenge %q: expected a request for the user name or password", question)
	}
}

// bareAddress returns the bare address of "Name <address>".
func bareAddress(s string) string {
	if a, err := mail.ParseAddress(s); err == nil {
		return a.Address
	}
	return s
}

// compose writes the mail (RFC 5322). The subject is encoded, so that names in it cannot
// add headers.
func (m mailer) compose(msg Message, now time.Time) []byte {
	var b bytes.Buffer
	id := make([]byte, 12)
	_, _ = rand.Read(id) // never fails
	_, domain, _ := strings.Cut(bareAddress(m.cfg.From), "@")
	for _, h := range [...][2]string{
		{"From", m.cfg.From},
		{"To", strings.Join(m.cfg.To, ", ")},
		{"Subject", mime.QEncoding.Encode("utf-8", oneLine("pingd: "+msg.Headline()))},
		{"Date", now.Format(time.RFC1123Z)},
		{"Message-ID", fmt.Sprintf("<%x@%s>", id, domain)},
		{"Auto-Submitted", "auto-generated"},
		{"MIME-Version", "1.0"},
		{"Content-Type", "text/plain; charset=utf-8"},
		{"Content-Transfer-Encoding", "quoted-printable"},
	} {
		fmt.Fprintf(&b, "%s: %s\r\n", h[0], h[1])
	}
	b.WriteString("\r\n")
	w := quotedprintable.NewWriter(&b)
	for i := range msg.Notices {
		n := &msg.Notices[i]
		fmt.Fprintf(w, "%s\r\n", oneLine(Line(n)))
		for _, line := range Details(n) {
			fmt.Fprintf(w, "  %s\r\n", oneLine(line))
		}
		for _, c := range append([]alert.Change{n.Change}, n.More...) {
			fmt.Fprintf(w, "  rule %s, series %s, %s\r\n", c.Rule, oneLine(c.Series), time.Unix(c.Changed, 0).UTC().Format(time.RFC3339))
		}
	}
	fmt.Fprintf(w, "\r\nreported by %s", msg.Node)
	if msg.Page != "" {
		fmt.Fprintf(w, ", %s", msg.Page)
	}
	fmt.Fprint(w, "\r\n")
	_ = w.Close() // writes to a bytes.Buffer do not fail
	return b.Bytes()
}

// oneLine replaces control characters, such as line ends, by spaces.
func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, s)
}
