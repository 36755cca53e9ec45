package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine"
)

// manifestSuffix ends the name of the file in which Redis 7 and later list the parts of an
// append-only file.
const manifestSuffix = ".manifest"

// AppendOnlyParts returns the files that make up a Redis append-only file, in replay order. path is
// the file itself. For Redis 7 and later it may also be one of the parts, the manifest, their
// directory, or the parent of that directory. It returns ErrFormat or an error of the file system.
func AppendOnlyParts(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	name := filepath.Base(path)
	isPart := !info.IsDir() && (strings.Contains(name, ".base.") || strings.Contains(name, ".incr."))
	if !info.IsDir() && !isPart && !strings.HasSuffix(name, manifestSuffix) {
		return []string{path}, nil
	}
	if isPart { // the other parts are needed too
		path = filepath.Dir(path)
	}
	if isPart || info.IsDir() {
		found, _ := filepath.Glob(filepath.Join(path, "*"+manifestSuffix)) // an error would mean a malformed pattern
		if len(found) == 0 {
			found, _ = filepath.Glob(filepath.Join(path, "*", "*"+manifestSuffix))
		}
		if len(found) == 0 && !isPart {
			return []string{path}, nil // not an append-only file
		}
		if len(found) != 1 {
			return nil, fmt.Errorf("%w: expected one append-only manifest (*%[3]s), found %[2]d", ErrFormat, len(found), manifestSuffix)
		}
		path = found[0]
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return parseManifest(filepath.Dir(path), string(text))
}

// parseManifest reads lines such as: file appendonly.aof.1.base.rdb seq 1 type b.
func parseManifest(dir, text string) ([]string, error) {
	var base, incremental []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		values := map[string]string{}
		for rest := line; rest != ""; {
			var name, value string
			name, rest, _ = strings.Cut(rest, " ")
			if quoted, err := strconv.QuotedPrefix(rest); err == nil {
				value, _ = strconv.Unquote(quoted)
				rest = rest[len(quoted):]
			} else {
				value, rest, _ = strings.Cut(rest, " ")
			}
			values[name], rest = value, strings.TrimSpace(rest)
		}
		name := values["file"]
		if name == "" || name != filepath.Base(name) {
			return nil, fmt.Errorf("%w: invalid line in the manifest: %.80q", ErrFormat, line)
		}
		name = filepath.Join(dir, name)
		switch values["type"] {
		case "b":
			base = append(base, name)
		case "i":
			incremental = append(incremental, name)
		case "h": // history: superseded, but not deleted yet
		default:
			return nil, fmt.Errorf("%w: invalid line in the manifest: %.80q", ErrFormat, line)
		}
	}
	return append(base, incremental...), nil
}

// Replayed describes what FromAppendOnly read.
type Replayed struct {
	Commands int
	Failed   int      // commands that returned an error, as they may also have done on the original server
	Skipped  []string // names of commands that the store does not know
	CutOff   int64    // bytes of an incomplete command or transaction at the end, as after a power cut
}

// FromAppendOnly replays an append-only file in memory, and writes the resulting data to w as a
// backup. If skip is set, it leaves out the commands and keys that the store does not support.
//
// It returns ErrFormat, ErrCommands, ErrUnsupported, or an error of rdb.Read, of the file system or
// of w.
func FromAppendOnly(w io.Writer, parts []*os.File, skip bool) (Replayed, error) {
	p := replayer{engine: engine.New(engine.Options{}), skip: skip, now: time.Now()}
	for i, f := range parts {
		if err := p.replayFile(f, i == len(parts)-1); err != nil {
			return p.Replayed, fmt.Errorf("%s: %w", filepath.Base(f.Name()), err)
		}
	}
	p.apply("", nil) // leave replica mode, so that keys expire again
	snap := p.engine.Snapshot()
	defer snap.Close()
	from, to := io.Pipe()
	go func() {
		_, err := snap.WriteTo(to)
		to.CloseWithError(err)
	}()
	defer from.Close()
	return p.Replayed, Write(w, Head{Created: p.now, Node: "an append-only file of Redis", Level: Version}, from)
}

// ErrUnsupported means that a file contains commands or keys that the store does not support.
var ErrUnsupported = errors.New("it contains data that the store does not support")

// replayer runs commands as a Redis replica does: a key expires only when the file deletes it.
type replayer struct {
	Replayed
	engine  *engine.Engine
	skip    bool // leave out unsupported commands and keys instead of failing
	now     time.Time
	version uint64 // calls of apply so far, which PINGD.FOLLOW takes as a sequence number
	db      uint8  // the database that the file has selected
}

// apply runs commands through the engine's internal command PINGD.FOLLOW. In words, each command is
// preceded by its database and its number of arguments. state is "r" during the replay, and empty
// at the end.
func (p *replayer) apply(state string, words [][]byte) {
	args := append([][]byte{[]byte("PINGD.FOLLOW"), strconv.AppendUint(nil, p.version, 10), []byte(state)}, words...)
	var out engine.Replies
	p.engine.Apply(engine.Stamp{UnixMilli: p.now.UnixMilli(), Seed: p.version}, []engine.Command{{Proto: 2, Args: args}}, &out)
	p.version++
	// The reply is an array whose first element is the number of commands that failed.
	if n, _, ok := strings.Cut(strings.TrimPrefix(string(out.Buf), "*2\r\n:"), "\r\n"); ok {
		failed, _ := strconv.Atoi(n)
		p.Failed += failed
	}
}

// replayFile replays one part, which is an RDB file, a sequence of commands, or an RDB file
// followed by commands.
func (p *replayer) replayFile(f *os.File, last bool) error {
	head := make([]byte, len("VALKEY"))
	n, err := f.ReadAt(head, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	start := int64(0)
	if bytes.HasPrefix(head[:n], []byte("REDIS")) || string(head[:n]) == "VALKEY" {
		report := newReport(p.now)
		report.allowAppendOnly = true
		err := load(f, report, nil, report.recordUnsupported, func(payload []byte, _ bool) error {
			// The command is in database 0 and has 2 words.
			p.apply("r", [][]byte{[]byte("0"), []byte("2"), []byte("PINGD.LOAD"), payload})
			return nil
		})
		if err != nil {
			return err
		}
		if list := report.UnsupportedList(); len(list) > 0 && !p.skip {
			return fmt.Errorf("%w: %s\nhint: --skip-unsupported leaves it out", ErrUnsupported, strings.Join(list, ", "))
		}
		for _, source := range report.Libraries {
			p.apply("r", [][]byte{[]byte("0"), []byte("4"), []byte("FUNCTION"), []byte("LOAD"), []byte("REPLACE"), []byte(source)})
		}
		start = report.RDB.Bytes
	}
	if _, err := f.Seek(start, io.SeekStart); err != nil {
		return err
	}
	return p.replayCommands(f, start, last)
}

// replayCommands replays the commands in f from the offset start. Like Redis, it ignores an
// incomplete command at the end of the last part.
func (p *replayer) replayCommands(f *os.File, start int64, last bool) error {
	in := NewCommands(bufio.NewReader(f), maxWord+1<<20)
	g := commandBatch{p: p}
	for completeBytes := int64(0); ; { // bytes up to the end of the last command or transaction
		words, err := in.Next()
		if errors.Is(err, io.EOF) && !g.inMulti {
			g.flush()
			return nil
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			end, err := f.Seek(0, io.SeekEnd)
			if err == nil && !last {
				err = fmt.Errorf("%w: this part ends within a command, but is not the last part", ErrFormat)
			}
			p.CutOff = end - start - completeBytes
			g.flush()
			return err
		}
		if err != nil {
			return fmt.Errorf("%w\nhint: redis-check-aof --fix truncates the file at that point", err)
		}
		if err := g.add(words, start+in.Offset()); err != nil {
			return err
		}
		if !g.inMulti {
			completeBytes = in.Offset()
			const maxBatchWords = 10_000
			if g.size > partSize || len(g.ready) > maxBatchWords {
				g.flush()
			}
		}
	}
}

// commandBatch collects commands so that the engine can apply many in one call.
type commandBatch struct {
	p           *replayer
	ready       [][]byte // complete commands and transactions
	size        int      // bytes in ready and transaction
	inMulti     bool
	transaction [][]byte // the commands of a transaction that has not ended
}

// add adds the next command. at is the offset of its end, for error messages.
func (g *commandBatch) add(words [][]byte, at int64) error {
	p, name := g.p, strings.ToLower(string(words[0]))
	switch {
	case name == "select":
		db, err := strconv.ParseUint(string(words[len(words)-1]), 10, 8)
		if err != nil || db >= engine.Databases {
			return fmt.Errorf("%w: keys in database %s; the store has 0 to %d", ErrUnsupported, words[len(words)-1], engine.Databases-1)
		}
		p.db = uint8(db)
	case name == "multi":
		g.inMulti = true
	case name == "exec":
		g.inMulti = false
		g.ready, g.transaction = append(g.ready, g.transaction...), nil
	case !engine.Follows(words):
		if !p.skip {
			return fmt.Errorf("%w: the command %q, before byte %d\nhint: --skip-unsupported leaves it out", ErrUnsupported, name, at)
		}
		if !slices.Contains(p.Skipped, name) {
			p.Skipped = append(p.Skipped, name)
		}
	default:
		p.Commands++
		call := append([][]byte{strconv.AppendUint(nil, uint64(p.db), 10), strconv.AppendInt(nil, int64(len(words)), 10)}, words...)
		if g.inMulti {
			g.transaction = append(g.transaction, call...)
		} else {
			g.ready = append(g.ready, call...)
		}
		for _, w := range words {
			g.size += len(w)
		}
	}
	return nil
}

// flush runs the commands that are ready.
func (g *commandBatch) flush() {
	if len(g.ready) > 0 {
		g.p.apply("r", g.ready)
	}
	g.ready, g.size = nil, 0
}
