package datacmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"pingd/cmd/pingd/node/dataowner"
	"pingd/kv/backup"
	"pingd/kv/replica"
	"pingd/kv/replica/logstore"
)

// Check verifies that a stopped node's data directory, or a backup file, is intact.
func Check(path string, std Streams) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("check %s: %w\nhint: pingd check DIR, the directory of a stopped node, or the FILE of a backup", path, withoutPath(err))
	}
	if !info.IsDir() {
		return checkFile(path, std)
	}
	// Follow a symbolic link, so that the commands in hints name the directory itself.
	path = dataowner.Resolve(path)
	report, err := logstore.Check(path)
	// Opening the directory can create files, such as the lock. If root runs the check, KeepOwner
	// gives them to the directory's owner, so that the service can still use them.
	err = errors.Join(err, dataowner.KeepOwner(path))
	if report.Kind != "" { // the kind of the log is known, so there is something to print even after an error
		fmt.Fprintf(std.Out, "%s: term %d, cluster %s\n", path, report.Term, cmp.Or(report.Cluster, "-"))
		fmt.Fprintf(std.Out, "  log        %s, entries %d to %d\n", report.Kind, report.First, report.Last)
		if report.TornWrite {
			fmt.Fprintln(std.Out, "             followed by an incomplete entry, cut short by a crash; the next start removes it")
		}
		for _, s := range report.Snapshots {
			fmt.Fprintf(std.Out, "  snapshot   up to entry %d, %d bytes%s\n", s.Index, s.Bytes, damageSuffix(s.Err))
		}
	}
	if err != nil {
		return err
	}
	if err := replica.CheckRecovered(path); err != nil {
		return err
	}
	// A suspect is a log entry that the node was applying when it died.
	suspects, err := replica.Suspects(path, report.Kind)
	if err := errors.Join(err, dataowner.KeepOwner(path)); err != nil {
		return err
	}
	printSuspects(std.Out, suspects)
	if likely := likelySuspects(suspects, replica.Drop{}); len(likely) > 0 {
		return fmt.Errorf("no file is damaged, but entry %d may crash or hang the node\nhint: to see what dropping it would lose: pingd recover --data=%s%s",
			likely[0].Index, replica.ShellWord(path), dropFlags(replica.Drop{Skip: likely}))
	}
	fmt.Fprintln(std.Out, "intact")
	return nil
}

func damageSuffix(err error) string {
	if err == nil {
		return ""
	}
	return ": damaged"
}

// checkFile verifies a backup or an RDB file.
func checkFile(path string, std Streams) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("check %s: %w", path, err)
	}
	defer f.Close()
	if isEtcdDatabase(f) {
		return fmt.Errorf("check %s: %w", path, errEtcdDatabase)
	}
	meter := newProgress(std.Err, "check")
	// isProcessState recognizes the keys that describe the processes that ran when the backup was
	// taken, such as the registrations of backends.
	report, err := backup.Verify(meter.reader(io.Reader(f)), isProcessState)
	if err != nil {
		return fmt.Errorf("check %s: %w", path, err)
	}
	describeFile(std.Out, path, report)
	for _, line := range report.UnsupportedList() {
		fmt.Fprintln(std.Out, "the store does not support "+line)
	}
	fmt.Fprintln(std.Out, "intact")
	return nil
}
