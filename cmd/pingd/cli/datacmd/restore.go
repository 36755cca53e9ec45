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
)

const (
	// LoadTry is the time limit of a node for one part of a restore. Restore.Load needs a client
	// with this TryTimeout.
	LoadTry = 3 * time.Second

	loadLimit  = 2 * time.Minute // for one part, including fail-overs
	loadAtOnce = 4               // parts sent at the same time
)

// Restore is the command that loads a backup. Its tags are those of the command line.
type Restore struct {
	File            string `arg:"" name:"FILE"`
	Replace         bool   `name:"replace" help:"Remove all keys of the cluster first."`
	Merge           bool   `name:"merge" help:"Keep the keys of the cluster; a key that is also in the file is overwritten."`
	SkipUnsupported bool   `name:"skip-unsupported" help:"Leave out keys of types that the store does not support."`
	Follow          bool   `name:"follow" help:"FILE is the address of a Redis server: copy its data, then each write, until --switch."`
	Switch          bool   `name:"switch" help:"End --follow: the old server refuses writes, and the cluster takes them once it has the last one."`
	Join            string `kong:"-"` // as the user named the cluster; empty: the one on this machine
	DryRun          bool   `name:"dry-run" help:"Check the file, print what a restore would do, and change nothing."`
}

// Load loads the file into the cluster. It reads the file to its end first, so that a
// damaged one changes nothing.
func (r *Restore) Load(ctx context.Context, c *client.Client, std Streams) error {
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
	if err := r.acceptable(report, std.Out); err != nil {
		return err
	}
	plan, err := r.plan(ctx, c)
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
	l := &loader{ctx: ctx, c: c, run: rand.Text(), slots: make(chan struct{}, loadAtOnce)}
	err = l.load(newProgress(std.Err, "restore"), in, plan, r.Replace)
	if err != nil {
		how := "--merge"
		if r.Replace || plan.empty {
			how = "--replace"
		}
		return fmt.Errorf("restore %s: %w\nhint: part of the file has been loaded; run the same command with %s again when the cluster is healthy", r.File, err, how)
	}
	fmt.Fprintf(std.Out, "%d keys restored", l.sum.Set)
	if late := l.sum.Expired + l.sum.Orphans; late > 0 {
		fmt.Fprintf(std.Out, ", %d left out because they had expired", late)
	}
	fmt.Fprintln(std.Out)
	if l.maintenance {
		fmt.Fprintln(std.Out, "the backup was taken during maintenance, so visitors get 503; to end it: pingd maintenance off")
	}
	if l.overrides {
		fmt.Fprintln(std.Out, "the drains and weights of the backup apply again; to see them: pingd servers")
	}
	if err := restoreFunctions(ctx, c, report, std.Out); err != nil {
		return err
	}
	return restoreUsers(ctx, c, report.Users, std.Out)
}

// verify reads the file to its end and says what it contains. An append-only file of Redis is
// replayed into a backup, which in is then. The caller closes in, also after an error, unless it is nil.
func (r *Restore) verify(std Streams) (in *os.File, report *backup.Report, err error) {
	if in, err = r.open(std); err != nil {
		return nil, nil, err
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
		return in, nil, fmt.Errorf("read %s: %w\nhint: nothing was changed; restore takes what pingd backup wrote, or an RDB file of Redis", r.File, err)
	}
	describe(std.Out, r.File, report)
	if n := len(report.Users); n > 0 {
		fmt.Fprintf(std.Out, "and the rules of %d users (ACL)\n", n)
	}
	return in, report, nil
}

// describe prints where a file comes from and what it contains.
func describe(w io.Writer, path string, report *backup.Report) {
	fmt.Fprintf(w, "%s: %s\nit contains %s\n", path, report.Origin(), report.Contents())
	if report.Ignored > 0 {
		fmt.Fprintf(w, "and registrations of processes, which are ignored: %d\n", report.Ignored)
	}
}

// restoreFunctions loads libraries of functions, in the place of those that have their names.
// A library of applications remains theirs.
func restoreFunctions(ctx context.Context, c *client.Client, report *backup.Report, stdout io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, loadLimit)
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

// restoreUsers gives the users of a backup the rules that they had. Those that only the cluster
// has stay.
func restoreUsers(ctx context.Context, c *client.Client, users map[string]string, stdout io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, loadLimit)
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

// open opens the file, or the data of an append-only file in several parts.
func (r *Restore) open(std Streams) (*os.File, error) {
	parts := []string{r.File}
	if r.File != stdoutName {
		list, err := backup.AppendOnlyParts(r.File)
		switch {
		case errors.Is(err, backup.ErrFormat):
			return nil, fmt.Errorf("read %s: %w", r.File, err)
		case err == nil: // else openInput tells what is wrong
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

// replay runs the commands of an append-only file, and returns the data that result as a backup. It
// takes the memory of the data on this machine.
func (r *Restore) replay(parts []*os.File, std Streams) (*os.File, error) {
	out, err := newTemp("run the commands of " + r.File)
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

// newTemp returns a temporary file that is removed from its directory already.
func newTemp(what string) (*os.File, error) {
	f, err := os.CreateTemp("", "pingd-restore-*")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", what, err), f.Close())
	}
	return f, nil
}

// openInput opens a file that can be read twice. Standard input is copied to a temporary file,
// which is removed from its directory at once.
func openInput(path string, stdin io.Reader) (*os.File, error) {
	if path != stdoutName {
		f, err := os.Open(path)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w\nhint: ls -l %s", path, cause(err), filepath.Dir(path))
		}
		if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
			return nil, errors.Join(fmt.Errorf("read %s: it is not a regular file\nhint: pingd restore - < %[1]s", path), f.Close())
		}
		return f, nil
	}
	f, err := newTemp("copy standard input")
	if err != nil {
		return nil, err
	}
	if _, err = io.Copy(f, stdin); err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("copy standard input: %w", err), f.Close())
	}
	return f, nil
}

// acceptable prints what the store does not support, and refuses the file for it without
// --skip-unsupported.
func (r *Restore) acceptable(report *backup.Report, stdout io.Writer) error {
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
	text    string
	refusal error
	empty   bool            // the cluster holds no data
	keep    map[string]bool // pingd's own keys in the cluster, which a restore leaves as they are
}

func (r *Restore) plan(ctx context.Context, c *client.Client) (p restorePlan, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadLimit)
	defer cancel()
	keys, err := takeCensus(ctx, c)
	if err != nil {
		return p, err
	}
	data := keys.userKeys
	p.keep, p.empty = keys.own, data == 0
	switch {
	case p.empty:
		p.text = "the cluster has no keys: those of the file are added"
	case r.Replace:
		p.text = fmt.Sprintf("the cluster has %d keys: they are removed, then those of the file are added", data)
	case r.Merge:
		p.text = fmt.Sprintf("the cluster has %d keys: they are kept, except that keys of the file overwrite those of the same name", data)
	default:
		p.text = fmt.Sprintf("the cluster has %d keys", data)
		p.refusal = fmt.Errorf("restore %s: the cluster is not empty; nothing was changed\nhint: --replace removes its keys first, --merge keeps those that the file does not have", r.File)
	}
	return p, nil
}

// loader sends the parts of a file to the cluster, several at a time.
type loader struct {
	ctx   context.Context
	c     *client.Client
	run   string // identifies this restore
	slots chan struct{}
	wg    sync.WaitGroup
	n     int

	maintenance bool // a route that is closed for maintenance was loaded
	overrides   bool // the drain or weight of a backend was loaded

	mu  sync.Mutex
	sum client.Loaded
	err error

	failed atomic.Bool
}

func (l *loader) load(bar *progress, in io.Reader, plan restorePlan, replace bool) error {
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
		if err := l.send(p.Bytes(), true); err != nil {
			return err
		}
		l.wg.Wait()
	}
	ignore := func(db uint8, name []byte, expireAt int64) bool {
		if isProcessState(db, name, expireAt) || db == 0 && plan.keep[string(name)] {
			return true
		}
		l.maintenance = l.maintenance || db == 0 && bytes.HasPrefix(name, []byte(maintenancePrefix))
		l.overrides = l.overrides || db == 0 && bytes.HasPrefix(name, []byte(overridesPrefix))
		return false
	}
	err := backup.Load(bar.reader(in), ignore, l.send)
	if err != nil {
		cancel() // the parts under way are useless
	}
	l.wg.Wait()
	if first := l.failure(); first != nil {
		return first
	}
	if err == nil {
		bar.done("%d keys", l.sum.Set)
	}
	return err
}

// errBroken stops reading the file after a part could not be loaded.
var errBroken = errors.New("a part could not be loaded")

// send sends a part, and blocks while loadAtOnce others are under way. An ordered part continues
// a value of the parts before it: send waits for those first, and then for this one.
func (l *loader) send(payload []byte, ordered bool) error {
	if ordered {
		l.wg.Wait()
	}
	if l.failed.Load() {
		return errBroken
	}
	l.n++
	token := fmt.Sprintf("restore/%s/%d", l.run, l.n)
	l.slots <- struct{}{}
	late := false
	l.wg.Go(func() {
		defer func() { <-l.slots }()
		ctx, cancel := context.WithTimeout(l.ctx, loadLimit)
		defer cancel()
		got, err := l.c.Load(ctx, token, payload)
		l.add(got, err)
		late = got.Expired > 0
	})
	if ordered {
		l.wg.Wait()
		if late {
			return backup.ErrExpired
		}
	}
	return nil
}

func (l *loader) add(got client.Loaded, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sum.Set += got.Set
	l.sum.Expired += got.Expired
	l.sum.Orphans += got.Orphans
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
