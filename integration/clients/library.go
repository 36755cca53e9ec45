//go:build e2e

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"pingd/integration/testkit/procs"
)

// Library is a client library with a program that uses it.
type Library struct {
	Name string   // go-redis, redis-py ...
	path string   // the program, or its interpreter
	args []string // arguments that precede the mode
	env  []string // additional environment variables

	version atomic.Value // string
}

// Version returns the version that the library's program printed last, "" before it ran.
func (l *Library) Version() string {
	version, _ := l.version.Load().(string)
	return version
}

// Target is the system that a library connects to.
type Target struct {
	Sentinels []string // host:port
	Master    string   // Sentinel's name for the group
	Password  string   // password of the Sentinels and the servers; empty for none
}

// ErrMissing means that this machine cannot run a library; the text says what to install.
var ErrMissing = errors.New("not installed")

// Names returns the names of the libraries, in the order in which reports list them. Find also
// accepts ioredis-5 and node-redis-5, which are the previous major versions.
func Names() []string {
	return []string{"go-redis", "rueidis", "redigo", "redis-py", "ioredis", "node-redis"}
}

// DebianPython is the interpreter that can import Debian's Python packages.
const DebianPython = "/usr/bin/python3"

// Find prepares a library; it builds programs below dir. The error wraps ErrMissing if something
// has to be installed first.
func Find(ctx context.Context, dir, name string) (*Library, error) {
	root, err := procs.ModuleRoot(ctx)
	if err != nil {
		return nil, err
	}
	folder := filepath.Join(root, "integration", "clients")
	switch name {
	case "go-redis", "rueidis", "redigo":
		program := map[string]string{"go-redis": "goredis"}[name]
		if program == "" {
			program = name
		}
		path, err := procs.Build(ctx, dir, "integration/clients/golang/"+program)
		return &Library{Name: name, path: path}, err
	case "redis-py":
		if err := exec.CommandContext(ctx, DebianPython, "-c", "import redis.sentinel").Run(); err != nil {
			return nil, fmt.Errorf("redis-py: %w: install the Debian package python3-redis", ErrMissing)
		}
		return &Library{Name: name, path: DebianPython, args: []string{filepath.Join(folder, "python", "redispy.py")}}, nil
	}
	return findNode(ctx, filepath.Join(folder, "node"), name)
}

// findNode prepares a library for Node.js. A module name that ends in 5 selects its major version
// 5.
func findNode(ctx context.Context, folder, name string) (*Library, error) {
	example, ok := map[string]struct{ script, module string }{
		"ioredis": {"ioredis.mjs", "ioredis"}, "ioredis-5": {"ioredis.mjs", "ioredis5"},
		"node-redis": {"noderedis.mjs", "redis"}, "node-redis-5": {"noderedis.mjs", "redis5"},
	}[name]
	if !ok {
		return nil, fmt.Errorf("unknown library %q", name)
	}
	node, libraries, err := NPM(ctx, folder)
	if err != nil {
		return nil, err
	}
	if old, err := isOldNode(ctx, node); err != nil {
		return nil, err
	} else if old && !strings.HasSuffix(example.module, "5") {
		example.module += "5" // the latest versions need a newer Node.js
	}
	return &Library{
		Name: name, path: node, args: []string{filepath.Join(folder, example.script)},
		env: []string{"NODE_LIBRARIES=" + libraries, "LIBRARY=" + example.module},
	}, nil
}

// command returns the command that runs the library's program in the given mode.
func (l *Library) command(ctx context.Context, mode string, to Target, key string) *exec.Cmd {
	args := append([]string{}, l.args...)
	args = append(args, mode, join(to.Sentinels), to.Master, to.Password, key)
	cmd := exec.CommandContext(ctx, l.path, args...)
	cmd.Env = append(os.Environ(), l.env...)
	cmd.WaitDelay = killWait
	return cmd
}
