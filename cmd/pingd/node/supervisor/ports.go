package supervisor

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// ports gives each copy a free port, the lowest ones first, so that the names of servers stay
// the same over restarts.
type ports struct {
	mu    sync.Mutex
	first int
	taken map[int]bool
}

// portRange is how many ports are tried.
const portRange = 1000

var errNoPort = errors.New("no free port")

func (p *ports) take(ctx context.Context) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for port := p.first; port < p.first+portRange && port < 1<<16; port++ {
		if p.taken[port] || !free(ctx, port) {
			continue
		}
		if p.taken == nil {
			p.taken = map[int]bool{}
		}
		p.taken[port] = true
		return port, nil
	}
	return 0, errNoPort
}

// free reports whether a program can listen on port, whatever its address.
func free(ctx context.Context, port int) bool {
	for _, host := range []string{"", "127.0.0.1"} {
		ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		if err != nil {
			return false
		}
		_ = ln.Close()
	}
	return true
}

func (p *ports) release(port int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.taken, port)
}

var portVariable = regexp.MustCompile(`\$PORT\b|\$\{PORT\}`)

// expand replaces $PORT and ${PORT} in the arguments of a program. A shell may have replaced
// them before, by outer, the value of PORT there, or by nothing: then arguments that end with
// it behind a colon get the port, such as 127.0.0.1: or --bind=:3000.
func expand(args []string, port int, outer string) []string {
	out := make([]string, len(args))
	text, replaced := strconv.Itoa(port), false
	for i, arg := range args {
		out[i] = portVariable.ReplaceAllLiteralString(arg, text)
		replaced = replaced || out[i] != arg
	}
	if replaced || port == 0 {
		return out
	}
	for i, arg := range args[1:] {
		if head, ok := strings.CutSuffix(arg, ":"+outer); ok && !strings.Contains(head, " ") {
			out[i+1] = head + ":" + text
		}
	}
	return out
}
