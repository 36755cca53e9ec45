package server

import (
	"os"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// Scripts of commands must get the same replies from pingd as from Redis. The e2e tier plays them to
// both servers, and checks that testdata has a recording of the replies of Redis. The first tier
// compares pingd with that recording. After changing a script, record it again with Redis 7.0:
//
//	go test -tags e2e ./kv/server -run LikeRedis -server.record

// transcript is what clients received during a script. Each step is a line that begins with "> ",
// followed by lines with replies.
type transcript []string

// comparison is a set of scripts and the function that plays them.
type comparison struct {
	recording string            // path of a file in which a line "# title" precedes each transcript
	scripts   map[string]string // by title

	// play runs a script against a server. want is nil or the expected result, for which play may wait.
	play func(t *testing.T, addr, script string, want transcript) transcript
}

var (
	replyComparison        = comparison{recording: "testdata/redis-replies.txt", scripts: replyScripts(), play: playReplies}
	conversationComparison = comparison{recording: "testdata/redis-conversations.txt", scripts: allConversations(), play: playConversation}
	blockingComparison     = comparison{recording: "testdata/redis-blocking.txt", scripts: blockingScripts, play: playBlocking}
	streamComparison       = comparison{recording: "testdata/redis-streams.txt", scripts: streamScripts, play: playBlocking}
)

func TestRepliesMatchRecording(t *testing.T) { replyComparison.runAgainstRecording(t) }

func TestConversationsMatchRecording(t *testing.T) { conversationComparison.runAgainstRecording(t) }

func TestBlockingCommandsMatchRecording(t *testing.T) { blockingComparison.runAgainstRecording(t) }

func TestWaitingForStreamsMatchesRecording(t *testing.T) { streamComparison.runAgainstRecording(t) }

// runAgainstRecording plays each script to a new simulated server, and compares the result with the
// recording.
func (c comparison) runAgainstRecording(t *testing.T) {
	recorded := c.readRecording(t)
	for title, script := range c.scripts {
		t.Run(title, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				wantTranscript(t, "pingd", c.play(t, startServer(t, nil).addr, script, recorded[title]), recorded[title])
			})
		})
	}
}

// readRecording returns the recorded transcripts by title.
func (c comparison) readRecording(t *testing.T) map[string]transcript {
	t.Helper()
	text, err := os.ReadFile(c.recording)
	if err != nil {
		t.Fatal(err)
	}
	recorded := map[string]transcript{}
	title := ""
	for line := range strings.Lines(string(text)) {
		switch steps := recorded[title]; {
		case strings.HasPrefix(line, "# "):
			title = strings.TrimSpace(line[2:])
		case strings.HasPrefix(line, "> "):
			recorded[title] = append(steps, line)
		default:
			steps[len(steps)-1] += line
		}
	}
	return recorded
}

// wantTranscript reports each step in which got, from the named source, differs from want.
func wantTranscript(t *testing.T, source string, got, want transcript) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s has %d steps, want %d: after changing a script, use -server.record", source, len(got), len(want))
	}
	for i := range got {
		if got[i] != want[i] {
			t.Errorf("step %d of %s:\n%swant\n%s", i+1, source, got[i], want[i])
		}
	}
}
