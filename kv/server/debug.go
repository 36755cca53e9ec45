package server

import (
	"bytes"
	"io"
	"math"
	"net"
	"strconv"
	"strings"
	"time"

	"pingd/kv/backup"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/resp"
)

// ignoredDebugCommands maps subcommands of DEBUG to their number of words. These subcommands tune
// the internals of Redis and have no effect in pingd. They are accepted because test suites send
// them.
var ignoredDebugCommands = map[string]int{"SET-ACTIVE-EXPIRE": 3, "QUICKLIST-PACKED-THRESHOLD": 3, "PAUSE-CRON": 3}

// cmdDebug implements DEBUG subcommand [argument ...]. As in Redis, the setting
// enable-debug-command must allow it, except for the subcommands that have no effect.
func (c *conn) cmdDebug(args [][]byte) {
	name := strings.ToUpper(string(args[1]))
	switch {
	case ignoredDebugCommands[name] == len(args):
		c.OK()
	case !c.mayDebug():
		c.Fail("ERR DEBUG command not allowed. If the enable-debug-command option is set to \"local\", you can run it " +
			"from a local connection, otherwise you need to set this option in the configuration file, and then restart " +
			"the server.")
	case name == "DIGEST" && len(args) == 2, name == "RELOAD", name == "LOADAOF":
		c.debugDigest(name)
	case name == "DIGEST-VALUE":
		c.debugDigestValue(args[2:])
	case name == "OBJECT" && len(args) == 3:
		c.debugObject(args[2])
	case name == "PROTOCOL" && len(args) == 3:
		c.Example(string(args[2]))
	case name == "SLEEP" && len(args) == 3:
		c.debugSleep(args[2])
	case name == "HELP" && len(args) == 2:
		debugHelp(&c.Writer)
	// Test suites send this before their scripts call DEBUG PROTOCOL, which pingd always allows.
	case name == "SET-DISABLE-DENY-SCRIPTS" && len(args) == 3:
		c.OK()
	default:
		c.Fail("ERR unknown subcommand or wrong number of arguments for '" + resp.Quote(args[1]) + "'. Try DEBUG HELP.")
	}
}

// mayDebug reports whether the setting enable-debug-command allows DEBUG for this client.
func (c *conn) mayDebug() bool {
	switch *c.srv.live.debug.Load() {
	case "yes":
		return true
	case "local":
		from, ok := c.nc.RemoteAddr().(*net.TCPAddr)
		return ok && from.IP.IsLoopback()
	}
	return false
}

func debugHelp(w *resp.Writer) {
	w.Help("DEBUG",
		"DIGEST", "    Return a checksum of all data, equal to the checksum that Redis returns for the same data.",
		"DIGEST-VALUE <key> [<key> ...]", "    Return the checksum of each value.",
		"SET-ACTIVE-EXPIRE, QUICKLIST-PACKED-THRESHOLD, PAUSE-CRON", "    OK, without effect.",
		"OBJECT <key>", "    Return how a value is stored.",
		"PROTOCOL <type>", "    Return an example of a reply: string, integer, double, bignum, null, array, set, map, attrib, push, verbatim, true, false. Scripts may call it.",
		"RELOAD, LOADAOF", "    Create a backup in memory and check that it can be read.",
		"SLEEP <seconds>", "    Reply after the given time. Other clients are not delayed.")
}

// debugDigest implements DEBUG DIGEST, RELOAD and LOADAOF. It reads the data from a streamed
// backup, so that other commands do not have to wait.
func (c *conn) debugDigest(name string) {
	point, state, err := c.srv.cfg.Store.Backup(c.ctx, false /* stale */)
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	defer state.Close()
	from, to := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		to.CloseWithError(backup.Write(to, backupHeader(point), state))
	}()
	var sum engine.DatasetDigest
	now := time.Now().UnixMilli()
	_, _, err = backup.Read(contextReader{c.ctx, from}, func(k keyspace.Stored) error {
		sum.Add(k, now)
		return nil
	})
	_ = from.Close() // ends the goroutine; never fails
	<-done
	switch {
	case err != nil:
		c.Fail("ERR could not read all data: " + err.Error())
	case name == "DIGEST":
		c.Status(sum.String())
	default:
		c.OK()
	}
}

// queryKey runs several commands for one key in a single batch. The key is appended to each of the
// lines. If the store fails, queryKey replies with the error and returns false.
func (c *conn) queryKey(key []byte, lines ...string) (*engine.Replies, bool) {
	cmds := make([]engine.Command, len(lines))
	for i, line := range lines {
		args := append(bytes.Fields([]byte(line)), key)
		cmds[i] = engine.Command{DB: c.DB, Proto: resp.RESP2, Args: args}
	}
	var out engine.Replies
	if err := c.srv.cfg.Store.Do(c.ctx, cmds, &out); err != nil {
		c.Fail(resp.ErrorText(err))
		return nil, false
	}
	return &out, true
}

// bulkText returns the contents of a bulk string reply, or nil for any other reply.
func bulkText(reply []byte) []byte {
	header, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(header) < 2 || header[0] != '$' || header[1] == '-' {
		return nil
	}
	return bytes.TrimSuffix(rest, []byte("\r\n"))
}

// debugDigestValue implements DEBUG DIGEST-VALUE. A missing key has the zero digest.
func (c *conn) debugDigestValue(keys [][]byte) {
	sums := make([]string, len(keys))
	for i, key := range keys {
		out, ok := c.queryKey(key, "DUMP", "PEXPIRETIME")
		if !ok {
			return
		}
		var sum engine.Digest
		if dump := bulkText(out.At(0)); dump != nil {
			var err error
			hasExpiry := string(out.At(1)) != ":-1\r\n"
			if sum, err = engine.DigestOfDump(dump, hasExpiry); err != nil {
				c.Fail("ERR " + err.Error())
				return
			}
		}
		sums[i] = sum.String()
	}
	c.Statuses(sums)
}

// debugObject implements DEBUG OBJECT. It builds Redis's reply from the replies of ordinary
// commands.
func (c *conn) debugObject(key []byte) {
	out, ok := c.queryKey(key, "OBJECT ENCODING", "DUMP", "OBJECT IDLETIME")
	if !ok {
		return
	}
	encoding, dump := bulkText(out.At(0)), bulkText(out.At(1))
	if dump == nil {
		c.Fail("ERR no such key")
		return
	}
	idle, err := strconv.ParseInt(strings.Trim(string(out.At(2)), ":\r\n"), 10, 64)
	if err != nil { // OBJECT IDLETIME fails under an LFU eviction policy
		idle = 0
	}
	const dumpOverhead = 1 + 2 + 8 // the type before the value; the RDB version and the checksum after it
	c.Status("Value at:0x0 refcount:1 encoding:" + string(encoding) + " serializedlength:" + strconv.Itoa(len(dump)-dumpOverhead) +
		" lru:" + itoa((time.Now().Unix()-idle)&lruClockMask) + " lru_seconds_idle:" + itoa(idle))
}

func (c *conn) debugSleep(arg []byte) {
	seconds, err := strconv.ParseFloat(string(arg), 64)
	if err != nil || math.IsNaN(seconds) {
		seconds = 0 // as in Redis
	}
	const maxSeconds = 3600
	timer := time.NewTimer(time.Duration(min(max(seconds, 0), maxSeconds) * float64(time.Second)))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.ctx.Done():
	}
	c.OK()
}
