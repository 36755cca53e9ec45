//go:build e2e

package server

import (
	"context"
	"flag"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// These tests play scripts of commands to a real Redis and to pingd, and compare the replies. Each
// comparison is a set of scripts with a recording of the replies of Redis in testdata, which the
// tests without Redis use. The flag -server.record rewrites the recordings.

var record = flag.Bool("server.record", false, "write the replies of Redis to testdata")

// startRedis runs a real Redis until the test ends.
func startRedis(t *testing.T) (addr string) {
	t.Helper()
	server := testkit.Need(t, "redis-server", "redis-server")
	addr = testkit.Addr(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	// Redis checks the timeouts of blocked clients hz times a second.
	cmd := exec.Command(server, "--bind", host, "--port", port, "--save", "", "--hz", "100", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	testkit.Await(t, func(ctx context.Context) error {
		_, err := respclient.Ask(ctx, addr, "PING")
		return err
	})
	return addr
}

func TestRepliesLikeRedis(t *testing.T) { replyComparison.runAgainstRedis(t) }

func TestConversationsLikeRedis(t *testing.T) { conversationComparison.runAgainstRedis(t) }

func TestBlockingCommandsLikeRedis(t *testing.T) { blockingComparison.runAgainstRedis(t) }

func TestWaitingForStreamsLikeRedis(t *testing.T) { streamComparison.runAgainstRedis(t) }

// runAgainstRedis plays the scripts to a real Redis, and compares pingd and the recording with its replies.
func (c comparison) runAgainstRedis(t *testing.T) {
	redis := startRedis(t)
	var recording strings.Builder
	for _, title := range slices.Sorted(maps.Keys(c.scripts)) {
		t.Run(title, func(t *testing.T) {
			want := c.play(t, redis, c.scripts[title], nil)
			recording.WriteString("# " + title + "\n" + strings.Join(want, ""))
			wantTranscript(t, "pingd", c.play(t, startServer(t, nil).addr, c.scripts[title], want), want)
			if !*record {
				wantTranscript(t, c.recording, c.readRecording(t)[title], want)
			}
		})
	}
	if *record {
		if err := os.WriteFile(c.recording, []byte(recording.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
