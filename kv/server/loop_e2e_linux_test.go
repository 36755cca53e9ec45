//go:build e2e

package server

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// randomCommands returns the commands of one client. An event loop can run most of them. The
// others, such as transactions, scripts and large values, make the connection move back to a
// goroutine. The last command marks the end of the replies.
func randomCommands(r *rand.Rand, client int) (lines []string) {
	key := func() string { return fmt.Sprintf("k%d:%d", client, r.IntN(4)) }
	for range 40 + r.IntN(40) {
		switch n := r.IntN(40); {
		case n < 12:
			lines = append(lines, "INCR n"+key())
		case n < 22:
			lines = append(lines, "GET n"+key())
		case n < 26:
			lines = append(lines, "SET s"+key()+" "+strings.Repeat("v", r.IntN(30)))
		case n < 28:
			lines = append(lines, "PING", "ECHO "+key())
		case n < 29:
			lines = append(lines, "GET", "NOSUCHCOMMAND x", "LPUSH n"+key()+" x")
		case n < 30:
			lines = append(lines, "MULTI", "INCR n"+key(), "GET n"+key(), "EXEC")
		case n < 31:
			lines = append(lines, "EVAL return{KEYS[1],redis.call('INCR',KEYS[1])} 1 n"+key())
		case n < 32:
			lines = append(lines, fmt.Sprintf("SELECT %d", r.IntN(2)))
		case n < 33:
			lines = append(lines, "SETRANGE large"+key()+" 1200000 x", "GET large"+key(), "GET large"+key(), "DEL large"+key())
		case n < 34:
			lines = append(lines, "SET b"+key()+" "+strings.Repeat("b", 100_000), "STRLEN b"+key(), "GETRANGE b"+key()+" 0 80000")
		case n < 35:
			lines = append(lines, "RPUSH l"+key()+" a b", "BLPOP l"+key()+" 0.001", "LRANGE l"+key()+" 0 -1")
		case n < 36:
			lines = append(lines, "CLIENT REPLY SKIP", "INCR n"+key())
		default:
			lines = append(lines, "HSET h"+key()+" f 1 g 2", "HGET h"+key()+" f")
		}
	}
	return append(lines, "ECHO end"+fmt.Sprint(client))
}

// encode encodes lines as commands. Short lines become inline commands.
func encode(lines []string) string {
	var b strings.Builder
	for i, line := range lines {
		if i%3 == 0 && len(line) < 30 {
			b.WriteString(line + "\r\n")
			continue
		}
		words := strings.Fields(line)
		fmt.Fprintf(&b, "*%d\r\n", len(words))
		for _, w := range words {
			fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
		}
	}
	return b.String()
}

// converse sends lines in chunks whose boundaries are random, and returns all replies.
func converse(addr string, lines []string, r *rand.Rand, client int) (string, error) {
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		return "", err
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(testkit.Patience))
	var all strings.Builder
	br := bufio.NewReader(io.TeeReader(nc, &all))
	mark := fmt.Sprintf("end%d\r\n", client)
	sent := make(chan error, 1)
	go func() {
		text := encode(lines)
		for len(text) > 0 {
			n := min(len(text), 1+r.IntN(60))
			if r.IntN(8) == 0 {
				n = min(len(text), 1+r.IntN(200_000))
			}
			if _, err := io.WriteString(nc, text[:n]); err != nil {
				sent <- err
				return
			}
			text = text[n:]
			if r.IntN(4) == 0 {
				time.Sleep(time.Duration(r.IntN(200)) * time.Microsecond)
			}
		}
		sent <- nil
	}()
	for {
		line, err := br.ReadString('\n')
		if err != nil {
			return all.String(), err
		}
		if line == mark {
			return all.String(), <-sent
		}
	}
}

// Clients get the same replies from event loops as from goroutines, however their input is split
// into packets and however often their connections move between the two.
func TestLoopsReplyLikeGoroutines(t *testing.T) {
	seeds := uint64(3)
	if testing.Short() {
		seeds = 1
	}
	for seed := range seeds {
		const clients = 12
		replies := func(loops int) (list [clients]string) {
			srv := startServer(t, func(c *Config) { c.loops = loops })
			var wg sync.WaitGroup
			for i := range clients {
				wg.Go(func() {
					lines := randomCommands(rand.New(rand.NewPCG(seed, uint64(i))), i)
					got, err := converse(srv.addr, lines, rand.New(rand.NewPCG(seed, uint64(100+i))), i)
					if err != nil {
						t.Errorf("seed %d, %d loops, client %d: %v after %d bytes", seed, loops, i, err, len(got))
					}
					list[i] = got
				})
			}
			wg.Wait()
			srv.stop()
			return list
		}
		plain, looped := replies(-1 /* no event loops */), replies(2)
		for i := range plain {
			if a, b := plain[i], looped[i]; a != b {
				at := 0
				for at < min(len(a), len(b)) && a[at] == b[at] {
					at++
				}
				t.Errorf("seed %d, client %d: replies differ at byte %d\ngoroutines %.80q\nloops      %.80q", seed, i, at, a[max(0, at-20):], b[max(0, at-20):])
			}
		}
	}
}

// The idle timeout applies from the next command on, even to a connection in an event loop.
func TestTimeoutInLoop(t *testing.T) {
	srv := startServer(t, func(c *Config) { c.loops = 1 })
	client := srv.dial()
	client.exchange("SET k v", "+OK\r\n")
	testkit.Eventually(t, "the client to join the loop", func() bool { return srv.clients.Get(1).(*conn).inLoop.Load() != nil })
	srv.dial().exchange("CONFIG SET timeout 1", "+OK\r\n")
	client.exchange("GET k", "$1\r\nv\r\n")
	client.wantClosed()
}
