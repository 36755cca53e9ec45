package datacmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"pingd/kv/backup"
	"pingd/kv/client"
	"pingd/kv/engine/keyspace"
)

// stdioName is the file name that stands for standard input or standard output.
const stdioName = "-"

// The formats of a backup.
const (
	FormatPingd = "pingd"
	FormatRDB   = "rdb"
)

// Backup is "pingd backup". Its struct tags define the command line.
type Backup struct {
	File   string `arg:"" name:"FILE"`
	Format string `name:"format" default:"pingd" placeholder:"KIND" complete:"pingd,rdb" help:"Format of the file: pingd, or rdb for a file that Redis can load."`
	Stale  bool   `name:"stale" help:"Use the data of whichever node responds, even if the cluster has no leader."`
}

// Write writes a backup of the cluster. The file has all keys, but the number of keys that Write
// prints leaves out those that only describe running processes, such as the registrations of
// backends (isProcessState).
func (b *Backup) Write(ctx context.Context, c *client.Client, std Streams) (err error) {
	out, err := createOutFile(b.File, std.Out)
	if err != nil {
		return err
	}
	defer out.abort()
	stream, err := c.Backup(ctx, b.Stale)
	if err != nil {
		return err
	}
	defer stream.Close()
	meter := newProgress(std.Err, "backup")
	w := bufio.NewWriterSize(out, 256<<10)
	keys := 0
	var etcd keyspace.EtcdSummary
	if b.Format == FormatRDB {
		var converted backup.Converted
		converted, err = backup.ToRDB(w, meter.reader(stream), isProcessState)
		keys, etcd = converted.Keys, converted.Etcd
	} else {
		// Verify the backup while it is written.
		var scanned keyspace.Scanned
		_, scanned, err = backup.Read(io.TeeReader(meter.reader(stream), w), func(k keyspace.Stored) error {
			if !isProcessState(k.DB, k.Name, k.ExpireAt) {
				keys++
			}
			return nil
		})
		etcd = scanned.Etcd
	}
	if err == nil {
		err = w.Flush()
	}
	if err == nil {
		err = out.commit()
	}
	if err != nil {
		return fmt.Errorf("write backup to %s: %w", b.File, errors.Join(err, ctx.Err()))
	}
	switch {
	case etcd.Keys == 0 && etcd.Leases == 0:
		meter.done("%d keys", keys)
	case b.Format == FormatRDB:
		meter.done("%d keys", keys)
		fmt.Fprintf(std.Err, "pingd: warning: an RDB file has no place for the etcd keyspace (%s, %s); a backup without --format=rdb has it\n",
			count(etcd.Keys, "key"), count(etcd.Leases, "lease"))
	default:
		meter.done("%d keys, %s and %s at revision %d", keys, count(etcd.Keys, "etcd key"), count(etcd.Leases, "lease"), etcd.Revision)
	}
	return nil
}

// progress prints how much data a command has read or written.
type progress struct {
	w         io.Writer
	operation string
	bytes     int64
	started   time.Time
	printed   time.Time
}

// progressInterval is the minimum time between progress lines.
const progressInterval = 2 * time.Second

func newProgress(w io.Writer, operation string) *progress {
	now := time.Now()
	return &progress{w: w, operation: operation, started: now, printed: now}
}

// add counts n bytes, and prints a progress line if one is due.
func (p *progress) add(n int) {
	p.bytes += int64(n)
	if now := time.Now(); now.Sub(p.printed) >= progressInterval {
		p.printed = now
		fmt.Fprintf(p.w, "pingd: %s: %s\n", p.operation, p.summary())
	}
}

func (p *progress) summary() string {
	took := time.Since(p.started)
	return fmt.Sprintf("%.1f MB in %s, %.1f MB/s", float64(p.bytes)/1e6, took.Round(100*time.Millisecond), float64(p.bytes)/1e6/max(took.Seconds(), 1e-3))
}

// done prints the last line.
func (p *progress) done(format string, args ...any) {
	fmt.Fprintf(p.w, "pingd: %s done: %s, %s\n", p.operation, fmt.Sprintf(format, args...), p.summary())
}

// reader returns a reader that reads from r and counts the bytes.
func (p *progress) reader(r io.Reader) io.Reader { return countedReader{r, p} }

type countedReader struct {
	io.Reader
	p *progress
}

func (c countedReader) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.p.add(n)
	return n, err
}
