package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/resp"
)

// redisCLICmd is "pingd redis-cli", a small replacement for redis-cli. pingd's container images
// contain neither redis-cli nor a shell.
type redisCLICmd struct {
	Arguments []string `arg:"" optional:"" name:"COMMAND"`
}

// redisCLIArgs holds the parsed arguments of redis-cli.
type redisCLIArgs struct {
	host, port     string
	user, password string
	database       string
	resp3, raw     bool
	noRaw          bool // --no-raw
	stdin          bool // -x: read the last argument from standard input
	repeat         int
	interval       time.Duration
	command        []string
}

var errUnsupportedFlag = errors.New("this redis-cli supports only -h -p -a -u -n -r -i -x -3 --user --pass --raw --no-raw")

// parseRedisCLI parses the arguments of redis-cli.
func parseRedisCLI(args []string) (c redisCLIArgs, err error) {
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
			c.noRaw = true
			continue
		}
		if len(args) == 0 {
			return c, fmt.Errorf("%s: %w", flag, errUnsupportedFlag)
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
			err = c.parseURL(v)
		default:
			err = errUnsupportedFlag
		}
		if err != nil {
			return c, fmt.Errorf("%s %s: %w", flag, v, err)
		}
	}
	c.command = args
	return c, nil
}

// parseURL parses redis://user:password@host:port/database.
func (c *redisCLIArgs) parseURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return errors.New("is not an address such as redis://:password@localhost:6379/0")
	}
	c.host, c.port, c.database = u.Hostname(), u.Port(), strings.Trim(u.Path, "/")
	c.user = u.User.Username()
	c.password, _ = u.User.Password()
	return nil
}

// Run sends the command, or the commands on standard input, and prints the replies. An interrupt
// ends it even while it waits for a reply or for input.
func (cmd *redisCLICmd) Run(ctx context.Context, e *env) error {
	restore := func() {}
	if fd, ok := terminalOf(e.in); ok {
		if before, err := term.GetState(fd); err == nil {
			restore = func() { _ = term.Restore(fd, before) }
		}
	}
	done := make(chan error, 1)
	go func() { done <- cmd.runSession(ctx, e) }() // abandoned after an interrupt, because the process exits
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		restore()
		return nil
	}
}

// terminalOf returns r's file descriptor if r is a terminal.
func terminalOf(r io.Reader) (fd int, ok bool) {
	f, ok := r.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0, false
	}
	return int(f.Fd()), true
}

func (cmd *redisCLICmd) runSession(ctx context.Context, e *env) error {
	// e.Program holds the arguments after "redis-cli", which package config passes on unparsed.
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
	s, err := e.openRedisSession(ctx, &c)
	if err != nil {
		return err
	}
	defer s.conn.Close()
	s.formatted = c.noRaw || (!c.raw && isTerminal(e.raw))
	if len(c.command) == 0 {
		return s.runInteractive(e)
	}
	for i := 0; c.repeat < 0 || i < c.repeat; i++ { // a negative count repeats forever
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
	conn      net.Conn
	in        *bufio.Reader
	addr      string
	formatted bool       // print replies with their types, as in a terminal
	last      resp.Reply // the most recent reply
}

// openRedisSession connects and logs in. It uses the password from redis-cli's arguments, or else
// from pingd's settings.
func (e *env) openRedisSession(ctx context.Context, c *redisCLIArgs) (*redisSession, error) {
	addrs := e.storeAddrs()
	if c.host != "" || c.port != "" {
		addrs = []string{net.JoinHostPort(cmp.Or(c.host, "127.0.0.1"), cmp.Or(c.port, config.DefaultRedisPort))}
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
		dialCtx, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		s.conn, err = dial(dialCtx, s.addr, "")
	}
	if err != nil {
		return nil, fmt.Errorf("could not connect to Redis at %s: %w\nhint: choose a server with --join=HOST:PORT before redis-cli, or with -h and -p after it", s.addr, err)
	}
	s.in = bufio.NewReader(s.conn)
	logins := e.StoreLogins()
	// Without --secret-file, a subcommand may fall back on the secret file of the systemd service.
	// e.Given holds only the settings that the user has set.
	_, secretFileGiven := e.Given["secret-file"]
	usesServiceSecret := e.SecretFile == config.ServiceSecret && !secretFileGiven
	if usesServiceSecret && (c.host != "" || c.port != "") {
		logins = nil // -h and -p may name any server, which must not learn the service's secret
	}
	return s, s.login(c, logins)
}

// pingAndClose returns nil if the server sends any reply to PING. Connecting is not enough, because
// the kernel still accepts connections for a frozen server.
func pingAndClose(ctx context.Context, conn net.Conn) error {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })() // interrupts the read
	if _, err := io.WriteString(conn, "PING\r\n"); err != nil {
		return err
	}
	_, err := bufio.NewReader(conn).ReadString('\n')
	return err
}

// login authenticates and selects the protocol and the database. secrets are the passwords from
// pingd's settings. Errors are reported only if the user gave a password to redis-cli.
func (s *redisSession) login(c *redisCLIArgs, secrets []string) error {
	password, explicit := c.password, c.password != ""
	if env := os.Getenv("REDISCLI_AUTH"); !explicit && env != "" {
		password, explicit = env, true
	}
	if !explicit && len(secrets) > 0 {
		password = secrets[0]
	}
	var setup [][]string
	switch {
	case password != "" && c.user != "":
		setup = append(setup, []string{"AUTH", c.user, password})
	case password != "":
		setup = append(setup, []string{"AUTH", password})
	}
	if c.resp3 {
		setup = append(setup, []string{"HELLO", "3"})
	}
	if c.database != "" {
		setup = append(setup, []string{"SELECT", c.database})
	}
	for _, command := range setup {
		if err := s.do(io.Discard, command); err != nil && explicit {
			return errors.Join(err, s.conn.Close())
		}
	}
	return nil
}

// hasTextReply reports whether a command's reply is human-readable text, which is printed without
// quoting.
func hasTextReply(command []string) bool {
	name := strings.ToUpper(strings.Join(command[:min(2, len(command))], " "))
	for _, text := range []string{"INFO", "CLIENT LIST", "CLIENT INFO", "MEMORY DOCTOR", "MEMORY MALLOC-STATS", "LATENCY DOCTOR", "LATENCY GRAPH", "CLUSTER INFO", "CLUSTER NODES"} {
		if name == text || strings.HasPrefix(name, text+" ") {
			return true
		}
	}
	return false
}

// errReply is returned if the server replies with an error.
var errReply = errors.New("the server refused the command")

// do sends a command and prints its reply. After SUBSCRIBE or MONITOR it keeps printing messages
// until the connection ends.
func (s *redisSession) do(out io.Writer, command []string) error {
	b := resp.AppendArray(nil, len(command))
	for _, word := range command {
		b = resp.AppendBulkString(b, word)
	}
	if _, err := s.conn.Write(b); err != nil {
		return fmt.Errorf("send to %s: %w", s.addr, err)
	}
	keepsPrinting := slices.Contains([]string{"SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "MONITOR"}, strings.ToUpper(command[0]))
	for {
		var err error
		s.last, err = resp.ReadReply(s.in, maxReplyBytes)
		if err != nil {
			return fmt.Errorf("read from %s: %w", s.addr, err)
		}
		var text []byte
		switch {
		case hasTextReply(command): // the text has its own line ends
			text = appendRaw(nil, s.last)
		case s.formatted:
			text = append(appendFormatted(nil, s.last, ""), '\n')
		case s.last.Kind == '-': // an error; redis-cli adds an empty line
			text = append(appendRaw(nil, s.last), "\n\n"...)
		default:
			text = append(appendRaw(nil, s.last), '\n')
		}
		if _, err := out.Write(text); err != nil {
			return err
		}
		if s.last.Kind == '-' && !s.formatted {
			return fmt.Errorf("%s: %w", command[0], errReply)
		}
		if !keepsPrinting {
			return nil
		}
	}
}

// runInteractive runs the commands on standard input, one per line. In a terminal it shows a
// prompt, and the arrow keys recall earlier lines.
func (s *redisSession) runInteractive(e *env) error {
	var next func() (string, error)
	out := e.raw
	if fd, ok := terminalOf(e.in); ok {
		t := term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{e.in, e.raw}, s.addr+"> ")
		next = func() (string, error) { // Use raw mode only at the prompt, so that Ctrl-C can interrupt a command.
			before, err := term.MakeRaw(fd)
			if err != nil {
				return "", fmt.Errorf("open the terminal: %w", err)
			}
			defer func() { _ = term.Restore(fd, before) }()
			return t.ReadLine()
		}
	} else {
		scanner := bufio.NewScanner(e.in)
		scanner.Buffer(nil, 512<<20) // the maximum size of a Redis string
		next = func() (string, error) {
			if !scanner.Scan() {
				return "", cmp.Or(scanner.Err(), io.EOF)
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
