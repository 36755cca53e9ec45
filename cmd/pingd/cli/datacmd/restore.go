package datacmd

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/acl"
	"pingd/kv/backup"
	"pingd/kv/client"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/etcd/remote"
)

const (
	// LoadTryTimeout is how long one node may take to load one part of a restore. Restore.Load
	// needs a client with this TryTimeout.
	LoadTryTimeout = 3 * time.Second

	loadTimeout        = 2 * time.Minute // for one part, including failovers
	maxConcurrentParts = 4
)

// Restore is "pingd restore". Its struct tags define the command line.
type Restore struct {
	File            string `arg:"" name:"FILE"`
	Replace         bool   `name:"replace" help:"Remove all keys from the cluster first."`
	Merge           bool   `name:"merge" help:"Keep the cluster's keys; a key that is also in the file is overwritten."`
	SkipUnsupported bool   `name:"skip-unsupported" help:"Leave out keys of types that the store does not support."`
	Follow          bool   `name:"follow" help:"FILE is the URL of a Redis server: copy its data, then every write, until --switch."`
	Switch          bool   `name:"switch" help:"End --follow: the old server refuses writes, and the cluster accepts writes once it has received the last one."`
	Join            string `kong:"-"` // the user's --join, for hints
	DryRun          bool   `name:"dry-run" help:"Check the file, print what a restore would do, and change nothing."`

	SourceCA   string `name:"source-ca" placeholder:"FILE" complete:"file" help:"For etcds://: the CA certificates that sign etcd's certificate (default: those of the system)."`
	SourceCert string `name:"source-cert" placeholder:"FILE" complete:"file" help:"For etcds://: a client certificate that etcd accepts."`
	SourceKey  string `name:"source-key" placeholder:"FILE" complete:"file" help:"Private key of --source-cert."`
}

// Load loads the file into the cluster. It verifies the whole file first, so that a damaged file
// changes nothing.
func (r *Restore) Load(ctx context.Context, c *client.Client, std Streams) error {
	if remote.IsURL(r.File) {
		return r.copyEtcd(ctx, c, std)
	}
	if IsServer(r.File) {
		return r.follow(ctx, c, std)
	}
	in, report, err := r.verify(std)
	if in != nil {
		defer func() { _ = in.Close() }()
	}
	if err != nil {
		return err
	}
	if err := r.checkSupported(report, std.Out); err != nil {
		return err
	}
	plan, err := r.plan(ctx, c, report.Etcd.Revision > 0)
	if err != nil {
		return err
	}
	fmt.Fprintln(std.Out, plan.text)
	if plan.refusal != nil {
		return plan.refusal
	}
	if r.DryRun {
		fmt.Fprintln(std.Out, "nothing was changed (--dry-run)")
		return nil
	}
	if _, err := in.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read %s: %w", r.File, err)
	}
	l := &loader{ctx: ctx, client: c, restoreID: rand.Text(), slots: make(chan struct{}, maxConcurrentParts)}
	err = l.load(newProgress(std.Err, "restore"), in, plan, r.Replace)
	incomplete := func(err error) error {
		return fmt.Errorf("restore %s: %w\nhint: part of the file has been loaded; run the same command with %s again when the cluster is healthy", r.File, err, r.retryFlag(plan.empty))
	}
	if err != nil {
		return incomplete(err)
	}
	fmt.Fprintf(std.Out, "%d keys restored", l.totals.Set)
	// Orphans are later parts of a large value whose key no longer existed when they arrived.
	if expired := l.totals.Expired + l.totals.Orphans; expired > 0 {
		fmt.Fprintf(std.Out, ", %d left out because they had expired", expired)
	}
	fmt.Fprintln(std.Out)
	if report.Etcd.Revision > 0 {
		if err := r.restoreEtcd(ctx, c, in, std); err != nil {
			return incomplete(err)
		}
	}
	if l.maintenance {
		fmt.Fprintln(std.Out, "the backup was taken during maintenance, so clients get 503; to end it: pingd maintenance off")
	}
	if l.overrides {
		fmt.Fprintln(std.Out, "the drains and weights of the backup apply again; to see them: pingd servers")
	}
	if err := restoreFunctions(ctx, c, report, std.Out); err != nil {
		return err
	}
	return restoreUsers(ctx, c, report.Users, std.Out)
}

// retryFlag returns the flag with which an incomplete restore can be repeated.
func (r *Restore) retryFlag(wasEmpty bool) string {
	if r.Replace || wasEmpty {
		return "--replace"
	}
	return "--merge"
}

// verify reads the whole file and prints what it contains. A Redis append-only file is first
// converted to a backup, and in is then that backup. The caller must close in unless it is nil,
// even after an error.
func (r *Restore) verify(std Streams) (in *os.File, report *backup.Report, err error) {
	in, err = r.open(std)
	if err != nil {
		return nil, nil, err
	}
	if isEtcdDatabase(in) {
		return in, nil, fmt.Errorf("read %s: %w", r.File, errEtcdDatabase)
	}
	read := func() (*backup.Report, error) {
		return backup.Verify(newProgress(std.Err, "check").reader(in), isProcessState)
	}
	report, err = read()
	if errors.Is(err, backup.ErrAppendOnly) {
		part := in
		in, err = r.replay([]*os.File{part}, std)
		_ = part.Close() // only read
		if err != nil {
			return nil, nil, err
		}
		report, err = read()
	}
	if err != nil {
		return in, nil, fmt.Errorf("read %s: %w\nhint: nothing was changed; restore accepts a file written by pingd backup, or a Redis RDB file", r.File, err)
	}
	describeFile(std.Out, r.File, report)
	if n := len(report.Users); n > 0 {
		fmt.Fprintf(std.Out, "and the rules of %d users (ACL)\n", n)
	}
	return in, report, nil
}

// describeFile prints where a file comes from and what it contains.
func describeFile(w io.Writer, path string, report *backup.Report) {
	fmt.Fprintf(w, "%s: %s\nit contains %s\n", path, report.Origin(), report.Contents())
	if report.Ignored > 0 {
		fmt.Fprintf(w, "and registrations of processes, which are ignored: %d\n", report.Ignored)
	}
}

// restoreFunctions loads the function libraries, replacing libraries with the same names. A library
// that an application loaded keeps only the application's rights.
func restoreFunctions(ctx context.Context, c *client.Client, report *backup.Report, stdout io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for _, source := range report.Libraries {
		load := []any{"FUNCTION", "LOAD", "REPLACE", source}
		if report.Delegated[source] {
			load = []any{"FUNCTION", "DELEGATE", source}
		}
		if name, err := c.Do(ctx, load...); err == nil {
			fmt.Fprintf(stdout, "library %v restored\n", name)
		} else {
			first, _, _ := strings.Cut(source, "\n")
			return fmt.Errorf("restore the functions of %.100q: %w\nhint: all keys are restored; load the library with FUNCTION %s", first, err, load[1])
		}
	}
	return nil
}

// restoreUsers restores the ACL users of a backup. Users that exist only in the cluster are kept.
func restoreUsers(ctx context.Context, c *client.Client, users map[string]string, stdout io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	for _, name := range slices.Sorted(maps.Keys(users)) {
		words := []any{"ACL", "SETUSER", name, "reset"}
		for _, rule := range acl.DecodeUser(users[name]).Rules() {
			words = append(words, rule)
		}
		if _, err := c.Do(ctx, words...); err != nil {
			return fmt.Errorf("restore user %s: %w\nhint: all keys are restored; set its rules with ACL SETUSER", name, err)
		}
		fmt.Fprintf(stdout, "user %s restored\n", name)
	}
	return nil
}

// open opens the file. A multi-part append-only file is converted to a backup.
func (r *Restore) open(std Streams) (*os.File, error) {
	parts := []string{r.File}
	if r.File != stdioName {
		list, err := backup.AppendOnlyParts(r.File)
		switch {
		case errors.Is(err, backup.ErrFormat):
			return nil, fmt.Errorf("read %s: %w", r.File, err)
		case err == nil: // other errors are reported by openInput
			parts = list
		}
	}
	if len(parts) == 1 && parts[0] == r.File {
		return openInput(r.File, std.In)
	}
	var files []*os.File
	defer func() {
		for _, f := range files {
			_ = f.Close() // only read
		}
	}()
	for _, path := range parts {
		f, err := openInput(path, nil)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return r.replay(files, std)
}

// replay runs the commands of an append-only file and returns the resulting data as a temporary
// backup. It holds all data in this machine's memory.
func (r *Restore) replay(parts []*os.File, std Streams) (*os.File, error) {
	out, err := newUnlinkedTemp("run the commands of " + r.File)
	if err != nil {
		return nil, err
	}
	done, err := backup.FromAppendOnly(out, parts, r.SkipUnsupported)
	if err == nil {
		_, err = out.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w; nothing was changed", r.File, err), out.Close())
	}
	fmt.Fprintf(std.Out, "%s: an append-only file; commands run: %d\n", r.File, done.Commands)
	if done.CutOff > 0 {
		fmt.Fprintf(std.Out, "its last %d bytes are an incomplete command, as after a crash, and are left out as Redis does\n", done.CutOff)
	}
	if len(done.Skipped) > 0 {
		fmt.Fprintf(std.Out, "left out, because the store does not know them: %s\n", strings.Join(done.Skipped, ", "))
	}
	if done.Failed > 0 {
		fmt.Fprintf(std.Out, "%d commands had an error\n", done.Failed)
	}
	return out, nil
}

// newUnlinkedTemp returns a temporary file that has already been removed from its directory. what
// is the prefix for errors.
func newUnlinkedTemp(what string) (*os.File, error) {
	f, err := os.CreateTemp("", "pingd-restore-*")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", what, err), f.Close())
	}
	return f, nil
}

// openInput opens a file so that it can be read twice. Standard input is copied to a temporary file
// for that purpose.
func openInput(path string, stdin io.Reader) (*os.File, error) {
	if path != stdioName {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w\nhint: ls -l %s", path, withoutPath(err), filepath.Dir(path))
		}
		if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
			return nil, errors.Join(fmt.Errorf("read %s: it is not a regular file\nhint: pingd restore - < %[1]s", path), f.Close())
		}
		return f, nil
	}
	f, err := newUnlinkedTemp("copy standard input")
	if err != nil {
		return nil, err
	}
	_, err = io.Copy(f, stdin)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("copy standard input: %w", err), f.Close())
	}
	return f, nil
}

// checkSupported prints the file's contents that the store does not support, and returns an error
// unless --skip-unsupported is set.
func (r *Restore) checkSupported(report *backup.Report, stdout io.Writer) error {
	if report.TooLarge != "" {
		return fmt.Errorf("restore %s: key %s has an element of more than 15 MiB, which no command can carry", r.File, report.TooLarge)
	}
	list := report.UnsupportedList()
	if len(list) == 0 {
		return nil
	}
	fmt.Fprintf(stdout, "the store does not support:\n  %s\n", strings.Join(list, "\n  "))
	if !r.SkipUnsupported {
		return fmt.Errorf("restore %s: it has keys that the store does not support; nothing was changed\nhint: --skip-unsupported loads the rest", r.File)
	}
	return nil
}

// restorePlan describes what a restore will do.
type restorePlan struct {
	text    string          // the description for the user
	refusal error           // why the restore must not proceed, or nil
	empty   bool            // the cluster holds no data
	keep    map[string]bool // the system keys in the cluster, which a restore leaves as they are
}

// plan decides what to do with the cluster's keys. The cluster's etcd keys matter only if the file
// has an etcd keyspace. A Redis dump, for example, never removes them.
func (r *Restore) plan(ctx context.Context, c *client.Client, fileHasEtcd bool) (p restorePlan, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	keys, err := takeCensus(ctx, c)
	if err != nil {
		return p, err
	}
	etcd, err := takeEtcdCensus(ctx, c)
	if err != nil {
		return p, err
	}
	p.keep, p.empty = keys.systemKeys, keys.userKeys == 0
	has := fmt.Sprintf("the cluster has %d keys", keys.userKeys)
	if fileHasEtcd && etcd.keys > 0 {
		p.empty = false
		has += " and " + count(etcd.keys, "etcd key")
	}
	switch {
	case p.empty:
		p.text = "the cluster has no keys: the file's keys are added"
	case r.Replace:
		p.text = has + ": they are removed, then the file's keys are added"
	case r.Merge:
		p.text = has + ": they are kept, unless the file has a key with the same name"
	default:
		p.text = has
		p.refusal = fmt.Errorf("restore %s: the cluster is not empty; nothing was changed\nhint: --replace removes its keys first, --merge keeps those that the file does not have", r.File)
	}
	if !fileHasEtcd && etcd.keys > 0 {
		p.text += "\nthe file has no etcd keyspace, so the cluster keeps its " + count(etcd.keys, "etcd key")
	}
	return p, nil
}

// loader sends the parts of a file to the cluster, several at a time.
type loader struct {
	ctx       context.Context
	client    *client.Client
	restoreID string         // makes the tokens of this restore unique
	slots     chan struct{}  // limits the number of parts in flight
	wg        sync.WaitGroup // waits for the parts in flight
	parts     int            // the number of parts sent so far

	maintenance bool // a route that is closed for maintenance was loaded
	overrides   bool // the drain or weight of a backend was loaded

	mu     sync.Mutex // guards totals and err
	totals client.Loaded
	err    error // the first error of any part

	failed atomic.Bool // err is set
}

// load reads a backup from in and sends it to the cluster. If replace is set, it first removes the
// cluster's keys.
func (l *loader) load(meter *progress, in io.Reader, plan restorePlan, replace bool) error {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	l.ctx = ctx
	defer l.wg.Wait()
	if replace && !plan.empty {
		var keep [][]byte
		for k := range plan.keep {
			keep = append(keep, []byte(k))
		}
		var p loadfmt.Payload
		p.Flush(keep)
		if err := l.send(p.Bytes(), true /* ordered */); err != nil {
			return err
		}
		l.wg.Wait()
	}
	ignore := func(db uint8, name []byte, expireAt int64) bool {
		if isProcessState(db, name, expireAt) || (db == 0 && plan.keep[string(name)]) {
			return true
		}
		if db == 0 {
			l.maintenance = l.maintenance || bytes.HasPrefix(name, []byte(maintenancePrefix))
			l.overrides = l.overrides || bytes.HasPrefix(name, []byte(overridesPrefix))
		}
		return false
	}
	// Reading the backup calls ignore for each key and l.send for each part.
	err := backup.Load(meter.reader(in), ignore, l.send)
	if err != nil {
		cancel() // abandon the parts in flight
	}
	l.wg.Wait()
	if first := l.failure(); first != nil {
		return first
	}
	if err == nil {
		meter.done("%d keys", l.totals.Set)
	}
	return err
}

// errPartFailed stops the reading of the file after a part could not be loaded.
var errPartFailed = errors.New("a part could not be loaded")

// send sends a part, and blocks while maxConcurrentParts other parts are in flight. An ordered part
// continues a value from the earlier parts, so send waits for those parts first, and then for this
// part.
func (l *loader) send(payload []byte, ordered bool) error {
	if ordered {
		l.wg.Wait()
	}
	if l.failed.Load() {
		return errPartFailed
	}
	l.parts++
	// The store applies a part only once per token, so the client can resend it after a failover.
	token := fmt.Sprintf("restore/%s/%d", l.restoreID, l.parts)
	l.slots <- struct{}{}
	expired := false
	l.wg.Go(func() {
		defer func() { <-l.slots }()
		ctx, cancel := context.WithTimeout(l.ctx, loadTimeout)
		defer cancel()
		got, err := l.client.Load(ctx, token, payload)
		l.recordResult(got, err)
		expired = got.Expired > 0
	})
	if ordered {
		l.wg.Wait()
		if expired {
			return backup.ErrExpired
		}
	}
	return nil
}

func (l *loader) recordResult(got client.Loaded, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.totals.Set += got.Set
	l.totals.Expired += got.Expired
	l.totals.Orphans += got.Orphans
	if err != nil && l.err == nil {
		l.err = err
		l.failed.Store(true)
	}
}

func (l *loader) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}
