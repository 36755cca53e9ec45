package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/resp"
)

// redisCLICmd speaks with a Redis server as redis-cli does, which images without a shell lack.
type redisCLICmd struct {
	Arguments []string `arg:"" optional:"" name:"COMMAND"`
}

// redisCLI is what the arguments of redis-cli ask for.
type redisCLI struct {
	host, port     string
	user, password string
	database       string
	resp3, raw     bool
	typed          bool // --no-raw
	stdin          bool // -x: the last argument is standard input
	repeat         int
	interval       time.Duration
	command        []string
}

var errRedisCLI = errors.New("this redis-cli knows -h -p -a -u -n -r -i -x -3 --user --pass --raw --no-raw, and the command")

// parseRedisCLI reads the arguments of redis-cli.
func parseRedisCLI(args []string) (c redisCLI, err error) {
	c.repeat = 1
	for len(args) > 0 && strings.HasPrefix(args[0], "-") && len(args[0]) > 1 {
		flag, v := args[0], ""
		args = args[1:]
		switch flag {
		case "-3":
			c.resp3 = true
			continue
		case "-2", "--no-auth-warning":
			continue
		case "-x":
			c.stdin = true
			continue
		case "--raw":
			c.raw = true
			continue
		case "--no-raw":
			c.typed = true
			continue
		}
		if len(args) == 0 {
			return c, fmt.Errorf("%s: %w", flag, errRedisCLI)
		}
		v, args = args[0], args[1:]
		switch flag {
		case "-h":
			c.host = v
		case "-p":
			c.port = v
		case "-a", "--pass":
			c.password = v
		case "--user":
			c.user = v
		case "-n":
			c.database = v
		case "-r":
			c.repeat, err = strconv.Atoi(v)
		case "-i":
			var seconds float64
			seconds, err = strconv.ParseFloat(v, 64)
			c.interval = time.Duration(seconds * float64(time.Second))
		case "-u":
			err = c.url(v)
		default:
			err = errRedisCLI
		}
		if err != nil {
			return c, fmt.Errorf("%s %s: %w", flag, v, err)
		}
	}
	c.command = args
	return c, nil
}

// url reads redis://user:password@host:port/database.
func (c *redisCLI) url(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return errors.New("is not an address such as redis://:password@localhost:6379/0")
	}
	c.host, c.port, c.database = u.Hostname(), u.Port(), strings.Trim(u.Path, "/")
	c.user = u.User.Username()
	c.password, _ = u.User.Password()
	return nil
}

// Run sends the command, or those of standard input, and prints the replies. An interrupt ends it
// while it waits for a reply or for input.
func (cmd *redisCLICmd) Run(ctx context.Context, e *env) error {
	restore := func() {}
	if fd, ok := terminalOf(e.in); ok {
		if before, err := term.GetState(fd); err == nil {
			restore = func() { _ = term.Restore(fd, before) }
		}
	}
	done := make(chan error, 1)
	go func() { done <- cmd.talk(ctx, e) }() // after an interrupt it ends with the process
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		restore()
		return nil
	}
}

// terminalOf returns the descriptor of a reader that is a terminal.
func terminalOf(r io.Reader) (fd int, ok bool) {
	f, ok := r.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0, false
	}
	return int(f.Fd()), true
}

func (cmd *redisCLICmd) talk(ctx context.Context, e *env) error {
	c, err := parseRedisCLI(e.Program)
	if err != nil {
		return err
	}
	if c.stdin {
		last, err := io.ReadAll(e.in)
		if err != nil {
			return fmt.Errorf("read standard input: %w", err)
		}
		c.command = append(c.command, string(last))
	}
	s, err := e.redisSession(ctx, &c)
	if err != nil {
		return err
	}
	defer s.conn.Close()
	s.typed = c.typed || !c.raw && isTerminal(e.raw)
	if len(c.command) == 0 {
		return s.lines(e)
	}
	for i := 0; c.repeat < 0 || i < c.repeat; i++ {
		if i > 0 {
			time.Sleep(c.interval)
		}
		if err := s.do(e.raw, c.command); err != nil {
			return err
		}
	}
	return nil
}

// redisSession is a connection to a Redis server.
type redisSession struct {
	conn  net.Conn
	in    *bufio.Reader
	addr  string
	typed bool
	last  resp.Reply
}

// redisSession connects, and logs in with the password of the arguments or else the settings.
func (e *env) redisSession(ctx context.Context, c *redisCLI) (*redisSession, error) {
	addrs := e.storeAddrs()
	if c.host != "" || c.port != "" {
		host, port := "127.0.0.1", config.DefaultRedisPort
		if c.host != "" {
			host = c.host
		}
		if c.port != "" {
			port = c.port
		}
		addrs = []string{net.JoinHostPort(host, port)}
	}
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return nil, err
	}
	dial := node.StoreDialer(certificates)
	if dial == nil {
		dial = func(ctx context.Context, addr, _ string) (net.Conn, error) {
			return e.dial(ctx, "tcp", addr)
		}
	}
	s := &redisSession{addr: addrs[0]}
	if len(addrs) > 1 {
		s.addr, err = firstToRespond(ctx, addrs, func(ctx context.Context, addr string) error {
			conn, err := dial(ctx, addr, "")
			if err != nil {
				return err
			}
			return pingAndClose(ctx, conn)
		})
	}
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		s.conn, err = dial(limited, s.addr, "")
	}
	if err != nil {
		return nil, fmt.Errorf("could not connect to Redis at %s: %w\nhint: --join=HOST:PORT before redis-cli, or -h and -p after it, name a server", s.addr, err)
	}
	s.in = bufio.NewReader(s.conn)
	logins := e.StoreLogins()
	if _, named := e.Given["secret-file"]; e.SecretFile == config.ServiceSecret && !named && (c.host != "" || c.port != "") {
		logins = nil // -h and -p may name any server, which must not learn the secret of the service
	}
	return s, s.login(c, logins)
}

// pingAndClose returns nil if the server sends any reply to PING. The kernel of a frozen server still
// accepts connections.
func pingAndClose(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
		return err
	}
	_, err := bufio.NewReader(conn).ReadString('\n')
	return err
}

// login sends the password, and chooses protocol and database.
func (s *redisSession) login(c *redisCLI, own []string) error {
	password, explicit := c.password, c.password != ""
	if env := os.Getenv("REDISCLI_AUTH"); !explicit && env != "" {
		password, explicit = env, true
	}
	if !explicit && len(own) > 0 {
		password = own[0]
	}
	var first [][]string
	switch {
	case password != "" && c.user != "":
		first = append(first, []string{"AUTH", c.user, password})
	case password != "":
		first = append(first, []string{"AUTH", password})
	}
	if c.resp3 {
		first = append(first, []string{"HELLO", "3"})
	}
	if c.database != "" {
		first = append(first, []string{"SELECT", c.database})
	}
	for _, command := range first {
		if err := s.do(io.Discard, command); err != nil && explicit {
			return errors.Join(err, s.conn.Close())
		}
	}
	return nil
}

// isText reports whether the reply is a text for people, which a terminal shows as it is.
func isText(command []string) bool {
	name := strings.ToUpper(strings.Join(command[:min(2, len(command))], " "))
	for _, text := range []string{"INFO", "CLIENT LIST", "CLIENT INFO", "MEMORY DOCTOR", "MEMORY MALLOC-STATS", "LATENCY DOCTOR", "LATENCY GRAPH", "CLUSTER INFO", "CLUSTER NODES"} {
		if name == text || strings.HasPrefix(name, text+" ") {
			return true
		}
	}
	return false
}

// errReply is an error that the server answers with.
var errReply = errors.New("the server refused the command")

// do sends a command and prints its reply. After SUBSCRIBE and MONITOR it prints what comes
// until the connection ends.
func (s *redisSession) do(out io.Writer, command []string) error {
	b := resp.AppendArray(nil, len(command))
	for _, word := range command {
		b = resp.AppendBulkString(b, word)
	}
	if _, err := s.conn.Write(b); err != nil {
		return fmt.Errorf("send to %s: %w", s.addr, err)
	}
	follows := map[string]bool{"SUBSCRIBE": true, "PSUBSCRIBE": true, "SSUBSCRIBE": true, "MONITOR": true}[strings.ToUpper(command[0])]
	for {
		var err error
		if s.last, err = resp.ReadReply(s.in, maxReplyBytes); err != nil {
			return fmt.Errorf("read from %s: %w", s.addr, err)
		}
		var text []byte
		switch {
		case isText(command): // it ends its own lines
			text = appendRaw(nil, s.last)
		case s.typed:
			text = append(appendFormatted(nil, s.last, ""), '\n')
		case s.last.Kind == '-': // as redis-cli does
			text = append(appendRaw(nil, s.last), "\n\n"...)
		default:
			text = append(appendRaw(nil, s.last), '\n')
		}
		if _, err := out.Write(text); err != nil {
			return err
		}
		if s.last.Kind == '-' && !s.typed {
			return fmt.Errorf("%s: %w", command[0], errReply)
		}
		if !follows {
			return nil
		}
	}
}

// lines runs the commands of standard input, one a line. In a terminal it shows a prompt, and the
// arrow keys bring back earlier lines.
func (s *redisSession) lines(e *env) error {
	var next func() (string, error)
	out := e.raw
	if fd, ok := terminalOf(e.in); ok {
		t := term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{e.in, e.raw}, s.addr+"> ")
		next = func() (string, error) { // only the prompt takes keys: Ctrl-C ends a command
			before, err := term.MakeRaw(fd)
			if err != nil {
				return "", fmt.Errorf("open the terminal: %w", err)
			}
			defer func() { _ = term.Restore(fd, before) }()
			return t.ReadLine()
		}
	} else {
		scanner := bufio.NewScanner(e.in)
		scanner.Buffer(nil, 512<<20)
		next = func() (string, error) {
			if !scanner.Scan() {
				return "", errors.Join(scanner.Err(), io.EOF)
			}
			return scanner.Text(), nil
		}
	}
	for {
		line, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read a line: %w", err)
		}
		words, ok := resp.SplitWords(line)
		switch {
		case !ok:
			fmt.Fprintln(out, "Invalid argument(s): a quote is missing")
		case len(words) == 0:
		case strings.EqualFold(words[0], "quit") || strings.EqualFold(words[0], "exit"):
			return nil
		default:
			if err := s.do(out, words); err != nil && !errors.Is(err, errReply) {
				return err
			}
		}
	}
}
