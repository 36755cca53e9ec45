package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/rdb"
)

// Ignore reports whether a key of the file is ignored: neither counted nor loaded.
type Ignore func(db uint8, name []byte, expireAt int64) bool

// none ignores no key.
func none(uint8, []byte, int64) bool { return false }

// Verify reads a backup or an RDB file to its end and returns a report of its contents,
// without the keys for which ignore returns true; nil ignores none. Errors: those of Read
// and rdb.Read.
func Verify(r io.Reader, ignore Ignore) (*Report, error) {
	report := newReport(time.Now())
	counted := &counter{r: r}
	err := walk(counted, report, ignore, report.count, report.refuse)
	report.Bytes = counted.n
	report.finish()
	return report, err
}

// counter counts the bytes read.
type counter struct {
	r io.Reader
	n int64
}

func (c *counter) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// ErrAppendOnly means that the input is the append-only file of Redis, or a part of one. What it has in
// the format of an RDB file is old: the commands since follow. FromAppendOnly reads both.
var ErrAppendOnly = errors.New("this is a part of Redis's append-only file: its commands are to be run too" +
	"\nhint: pingd restore appendonly.aof, or appendonlydir for Redis 7 and newer")

// walk reads a file of either format, passes its parts to to, and the keys that the store
// does not support to skip.
func walk(r io.Reader, report *Report, ignore Ignore, to func(part) error, skip func(rdb.Key) error) error {
	if ignore == nil {
		ignore = none
	}
	emit := func(p part) error {
		if ignore(p.db, p.name, p.expireAt) {
			if p.first {
				report.Ignored++
			}
			return nil
		}
		return to(p)
	}
	in := bufio.NewReaderSize(r, 64<<10)
	first, err := in.Peek(len(magic))
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return fmt.Errorf("read backup: %w", err)
	case bytes.HasPrefix(first, []byte("REDIS")), bytes.HasPrefix(first, []byte("VALKEY")):
		report.RDB, err = rdb.Read(in, &builder{emit: emit, skip: skip})
		for _, source := range report.RDB.Functions {
			report.Libraries = append(report.Libraries, string(source))
		}
		if err == nil && report.RDB.AppendOnly && !report.parts {
			err = ErrAppendOnly
		}
		return err
	case bytes.HasPrefix(first, []byte("*")):
		return ErrAppendOnly
	case string(first) != magic:
		return fmt.Errorf("%w: neither a backup of pingd nor an RDB file of Redis or Valkey", ErrFormat)
	}
	report.Backup = true
	var scanned keyspace.Scanned
	report.Head, scanned, err = Read(in, func(k keyspace.Stored) error {
		return parts(k.DB, k.Name, k.ExpireAt, k.Value, emit)
	})
	report.Users = scanned.Users.Rules
	for _, lib := range scanned.Functions.All() {
		report.Libraries = append(report.Libraries, lib.Source)
		if lib.Delegated {
			report.Delegated[lib.Source] = true
		}
	}
	return err
}

// ErrExpired is returned by the send function of Load if the store skipped a value of an ordered
// payload because it had expired.
var ErrExpired = errors.New("the value has expired")

// Load reads a file that Verify found intact and passes its keys to send as payloads of
// PINGD.LOAD (package loadfmt), each of about 1 MiB. An ordered payload continues a value of
// an earlier one, or begins a value with an expiry that later ones may continue: it must be
// applied after all payloads before it. send may keep the payload.
//
// A large value with an expiry begins with an ordered payload of its own. If send returns
// ErrExpired for it, Load skips the rest of the value, which would otherwise be added to the
// store's present value of that key.
func Load(r io.Reader, ignore Ignore, send func(payload []byte, ordered bool) error) error {
	return load(r, newReport(time.Time{}), ignore, func(rdb.Key) error { return nil }, send)
}

// load is Load with a report for walk, and skip for keys that the store does not support.
func load(r io.Reader, report *Report, ignore Ignore, skip func(rdb.Key) error, send func(payload []byte, ordered bool) error) error {
	var p loadfmt.Payload
	ordered, late := false, false
	deliver := func() error {
		if p.Len() == 0 {
			return nil
		}
		err := send(append([]byte(nil), p.Bytes()...), ordered)
		p.Reset()
		ordered = false
		return err
	}
	flush := func() error {
		if err := deliver(); !errors.Is(err, ErrExpired) { // a small value has no further parts
			return err
		}
		return nil
	}
	begin := func(v part) error { // a value with an expiry that may have further parts
		if err := flush(); err != nil {
			return err
		}
		p.Key(v.db, v.name, v.expireAt, v.val)
		ordered = true
		err := deliver()
		if late = errors.Is(err, ErrExpired); late {
			return nil
		}
		return err
	}
	add := func(v part) error {
		if v.first {
			late = false
			if v.expireAt != 0 && v.val.Size() >= partSize {
				return begin(v)
			}
		} else if late {
			return nil
		}
		if p.Len()+v.val.Size() > 2*partSize { // a large element gets its own payload
			if err := flush(); err != nil {
				return err
			}
		}
		if v.first {
			p.Key(v.db, v.name, v.expireAt, v.val)
		} else {
			p.More(v.db, v.name, v.val)
			ordered = true
		}
		if p.Len() >= partSize {
			return flush()
		}
		return nil
	}
	if err := walk(r, report, ignore, add, skip); err != nil {
		return err
	}
	return flush()
}
