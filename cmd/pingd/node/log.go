package node

import (
	"io"
	"log/slog"
	"os"
	"sync"

	"pingd/cmd/pingd/config"
)

// NewLogger returns a logger that writes to w with the level and format of o, and its level, which
// may be changed.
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

// logFile is a file that log rotation renames: it is opened again by its name on a signal.
type logFile struct {
	path string
	mu   sync.RWMutex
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

// reopen opens the file of the same name. After an error the old one stays in use.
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
