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

// Ignore reports whether a key in the file should be neither counted nor loaded.
type Ignore func(db uint8, name []byte, expireAt int64) bool

// ignoreNothing ignores no key.
func ignoreNothing(uint8, []byte, int64) bool { return false }

// Verify reads a complete backup or RDB file and returns a report of its contents. The report
// leaves out the keys for which ignore, which may be nil, returns true. An error comes from Read or
// rdb.Read.
func Verify(r io.Reader, ignore Ignore) (*Report, error) {
	report := newReport(time.Now())
	counted := &countingReader{r: r}
	err := readParts(counted, report, ignore, report.recordPart, report.recordUnsupported)
	report.Bytes = counted.n
	report.finish()
	return report, err
}

// countingReader counts the bytes read.
type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n += int64(n)
	return n, err
}

// ErrAppendOnly means that the input is a Redis append-only file, or a part of one. Its RDB section
// alone would be out of date, because later commands follow it. FromAppendOnly reads both.
var ErrAppendOnly = errors.New("this is part of a Redis append-only file, whose commands must be replayed too" +
	"\nhint: pingd restore appendonly.aof, or appendonlydir for Redis 7 and newer")

// readParts reads a backup or an RDB file. It passes each part of each value to the function to,
// and each key that the store does not support to skip. A part is a complete value, or about
// partSize bytes of a larger value.
func readParts(r io.Reader, report *Report, ignore Ignore, to func(part) error, skip func(rdb.Key) error) error {
	if ignore == nil {
		ignore = ignoreNothing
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
		report.RDB, err = rdb.Read(in, &partBuilder{emit: emit, skip: skip})
		for _, source := range report.RDB.Functions {
			report.Libraries = append(report.Libraries, string(source))
		}
		if err == nil && report.RDB.AppendOnly && !report.allowAppendOnly {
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
		return splitValue(k.DB, k.Name, k.ExpireAt, k.Value, emit)
	})
	report.Users, report.Etcd = scanned.Users.Rules, scanned.Etcd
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

// Load reads a file that Verify has found intact, and passes its keys to send as payloads of the
// internal command PINGD.LOAD (see package loadfmt), each of about 1 MiB. send may keep the
// payload.
//
// Most payloads can be applied in any order, and so concurrently. A payload is marked as ordered if
// it continues a value from an earlier payload, or begins a large value that has an expiry time. It
// must be applied after all earlier payloads.
//
// The first part of a large value with an expiry time gets a payload of its own. If send returns
// ErrExpired for that payload, Load skips the rest of the value. Otherwise the rest would be added
// to whatever the store already has under that key.
func Load(r io.Reader, ignore Ignore, send func(payload []byte, ordered bool) error) error {
	return load(r, newReport(time.Time{}), ignore, func(rdb.Key) error { return nil }, send)
}

// load implements Load. It records what it reads in report, and calls skip for each key that the
// store does not support.
func load(r io.Reader, report *Report, ignore Ignore, skip func(rdb.Key) error, send func(payload []byte, ordered bool) error) error {
	var pending loadfmt.Payload
	ordered := false      // the pending payload must be applied after all earlier payloads
	valueExpired := false // the store has skipped the first part of the current value
	deliver := func() error {
		if pending.Len() == 0 {
			return nil
		}
		err := send(append([]byte(nil), pending.Bytes()...), ordered)
		pending.Reset()
		ordered = false
		return err
	}
	flush := func() error {
		if err := deliver(); !errors.Is(err, ErrExpired) { // a small value has no further parts
			return err
		}
		return nil
	}
	sendFirstPartAlone := func(v part) error { // a value with an expiry that may have further parts
		if err := flush(); err != nil {
			return err
		}
		pending.Key(v.db, v.name, v.expireAt, v.val)
		ordered = true
		err := deliver()
		valueExpired = errors.Is(err, ErrExpired)
		if valueExpired {
			return nil
		}
		return err
	}
	add := func(v part) error {
		if v.first {
			valueExpired = false
			if v.expireAt != 0 && v.val.Size() >= partSize {
				return sendFirstPartAlone(v)
			}
		} else if valueExpired {
			return nil
		}
		if pending.Len()+v.val.Size() > 2*partSize { // a large element gets its own payload
			if err := flush(); err != nil {
				return err
			}
		}
		if v.first {
			pending.Key(v.db, v.name, v.expireAt, v.val)
		} else {
			pending.More(v.db, v.name, v.val)
			ordered = true
		}
		if pending.Len() >= partSize {
			return flush()
		}
		return nil
	}
	if err := readParts(r, report, ignore, add, skip); err != nil {
		return err
	}
	return flush()
}
