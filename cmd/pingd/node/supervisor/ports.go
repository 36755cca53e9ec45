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

// portAllocator gives each instance the lowest free port, so that backend names, which contain the
// port, stay the same across restarts.
type portAllocator struct {
	mu    sync.Mutex
	first int
	taken map[int]bool
}

// portRange is how many ports are tried.
const portRange = 1000

var errNoPort = errors.New("no free port")

func (p *portAllocator) take(ctx context.Context) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for port := p.first; port < p.first+portRange && port < 1<<16; port++ {
		if p.taken[port] || !isPortFree(ctx, port) {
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

// isPortFree reports whether a program could listen on port, on both the wildcard and the loopback
// address.
func isPortFree(ctx context.Context, port int) bool {
	for _, host := range []string{"", "127.0.0.1"} {
		ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
		if err != nil {
			return false
		}
		_ = ln.Close()
	}
	return true
}

func (p *portAllocator) release(port int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.taken, port)
}

var portVariable = regexp.MustCompile(`\$PORT\b|\$\{PORT\}`)

// expandPort replaces $PORT and ${PORT} in a program's arguments.
//
// If there are none, the user's shell may already have expanded them to inheritedPort, the value of
// PORT in pingd's own environment, which is usually empty. In that case, arguments that end in a
// colon followed by inheritedPort get the port, such as "127.0.0.1:" or "--bind=:3000".
func expandPort(args []string, port int, inheritedPort string) []string {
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
		if prefix, ok := strings.CutSuffix(arg, ":"+inheritedPort); ok && !strings.Contains(prefix, " ") {
			out[i+1] = prefix + ":" + text
		}
	}
	return out
}
