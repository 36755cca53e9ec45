package logstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// Errors of Open whose cause the operator can correct.
var (
	ErrInUse    = errors.New("data directory is in use by another process")
	ErrNotADir  = errors.New("not a directory")
	ErrNoAccess = errors.New("data directory cannot be read and written by this user")
)

// dirLock is the lock of a data directory.
type dirLock struct{ file *os.File }

// Close releases the lock. Closing the file would not be enough, because a child process that is
// being started holds a copy of the descriptor until it calls exec.
func (l *dirLock) Close() error {
	_ = syscall.Flock(int(l.file.Fd()), syscall.LOCK_UN)
	return l.file.Close()
}

// lockDir creates dir if necessary and locks it. The kernel releases the lock when the process
// exits.
func lockDir(dir string) (*dirLock, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, dirError(dir, err)
	}
	if _, err := os.ReadDir(dir); err != nil {
		return nil, dirError(dir, err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, dirError(dir, err)
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		owner, _ := os.ReadFile(f.Name())
		_ = f.Close()
		byProcess := ""
		if s := strings.TrimSpace(string(owner)); s != "" {
			byProcess = " (process " + s + ")"
		}
		return nil, fmt.Errorf("open data directory %q: %w%s\nhint: stop that process, or choose another directory with --data", dir, ErrInUse, byProcess)
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock data directory %q: %w", dir, err)
	}
	// The process ID is for the error message above.
	_ = f.Truncate(0)
	_, _ = fmt.Fprintf(f, "%d\n", os.Getpid())
	return &dirLock{f}, nil
}

// dirError adds the directory and, where possible, a hint to an error from opening dir.
func dirError(dir string, err error) error {
	switch {
	case errors.Is(err, ErrDamaged):
		return err // names the directory
	case errors.Is(err, syscall.ENOTDIR):
		return fmt.Errorf("open data directory %q: %w\nhint: --data names a directory", dir, ErrNotADir)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("open data directory %q: %w: %w\nhint: see why the file system is read-only: dmesg | tail   or choose another directory with --data", dir, ErrNoAccess, err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("open data directory %q: %w: %w\nhint: as root: %s   or choose another directory with --data", dir, ErrNoAccess, err, chownCommand(dir))
	}
	return fmt.Errorf("open data directory %q: %w", dir, err)
}

// chownCommand returns the shell command that makes this user the owner of all files in dir. Often
// the directory already belongs to this user, and only some files belong to root, because root has
// run pingd there.
func chownCommand(dir string) string {
	if info, err := os.Stat(dir); err == nil {
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && int(owner.Uid) == os.Geteuid() {
			return "chown -R --reference=" + dir + " " + dir
		}
	}
	return "chown -R " + strconv.Itoa(os.Geteuid()) + " " + dir
}
