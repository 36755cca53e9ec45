//go:build e2e

package cli

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
	"pingd/integration/testkit"
)

// commandsForCLI is the input for both redis-cli and pingd redis-cli.
const commandsForCLI = `set x 1
"set" "a b" "c\n\xff"
get "a b"
rpush l 1 2 3 "4 5"
lrange l 0 -1
lrange none 0 -1
eval "return {1,{2,3},{},'x'}" 0
nosuch
hset h a 1 b 2
hgetall h
get none
multi
incr x
exec
info nosuch
`

// pingd redis-cli prints the same as redis-cli, both formatted and raw.
func TestRedisCLI(t *testing.T) {
	server := testkit.Need(t, "redis-server", "redis-server")
	testkit.Need(t, "redis-cli", "redis-tools")
	port := strconv.Itoa(testkit.Ports(t, 1))
	redis := exec.CommandContext(t.Context(), server, "--port", port, "--save", "", "--dir", t.TempDir())
	if err := redis.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = redis.Process.Kill(); _ = redis.Wait() })
	flush := func(ctx context.Context) error {
		return exec.CommandContext(ctx, "redis-cli", "-p", port, "flushall").Run()
	}
	for _, flags := range [][]string{nil, {"--no-raw"}, {"-3", "--no-raw"}} {
		args := append([]string{"-p", port}, flags...)
		testkit.Await(t, flush)
		realCLI := exec.CommandContext(t.Context(), "redis-cli", args...)
		realCLI.Stdin = strings.NewReader(commandsForCLI)
		want, err := realCLI.CombinedOutput()
		if err != nil {
			t.Fatal(err)
		}
		if err := flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		e := newEnv(config.Options{Program: args}, strings.NewReader(commandsForCLI), &out, &out)
		if err := (&redisCLICmd{}).Run(t.Context(), e); err != nil {
			t.Error(err)
		}
		if out.String() != string(want) {
			t.Errorf("%v: got\n%s\nwant\n%s", args, &out, want)
		}
	}
}
