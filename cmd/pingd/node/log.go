package node

import (
	"io"
	"log/slog"
	"os"
	"sync"

	"pingd/cmd/pingd/config"
)

// NewLogger returns a logger that writes to w with the level and format set in o. It also returns
// the level variable, through which the level can be changed later.
func NewLogger(w io.Writer, o config.Options) (*slog.Logger, *slog.LevelVar) {
	level := new(slog.LevelVar) // info
	_ = level.UnmarshalText([]byte(o.LogLevel))
	options := &slog.HandlerOptions{Level: level}
	var h slog.Handler = slog.NewTextHandler(w, options)
	if o.LogFormat == "json" {
		h = slog.NewJSONHandler(w, options)
	}
	return slog.New(h), level
}

// logFile is a log file that supports rotation: after the file has been renamed, reopen switches to
// a new file at the original path.
type logFile struct {
	path string
	mu   sync.RWMutex // guards the field file, not the writes to it
	file *os.File
}

func openLogFile(path string) (*logFile, error) {
	f, err := openForAppending(path)
	if err != nil {
		return nil, err
	}
	return &logFile{path: path, file: f}, nil
}

func openForAppending(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
}

// Write implements io.Writer.
func (l *logFile) Write(b []byte) (int, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.file.Write(b)
}

// reopen opens the path again. If that fails, the old file stays in use.
func (l *logFile) reopen() error {
	f, err := openForAppending(l.path)
	if err != nil {
		return err
	}
	l.mu.Lock()
	old := l.file
	l.file = f
	l.mu.Unlock()
	return old.Close()
}
