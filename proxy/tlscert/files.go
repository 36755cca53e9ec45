package tlscert

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	// filesPollInterval is how often files are checked for changes.
	filesPollInterval = 2 * time.Second
	// With thousands of files, checking each of them is expensive. After a full check, the next one
	// waits pollCostRatio times as long as the check took, which limits the cost to 0.5 % of a core.
	// The configured paths themselves are checked at every interval, so a file that is added to a
	// directory, removed from it or renamed into it is still noticed quickly.
	pollCostRatio = 200
	// maxReportedErrors limits how many unusable files are reported at once.
	maxReportedErrors = 20
)

// Files loads certificates from files and keeps them up to date. Create it with NewFiles.
type Files struct {
	certs *Certificates
	paths []*watchedPath
	log   *slog.Logger
}

// watchedPath is a configured file or directory, with the certificates that were loaded from it.
type watchedPath struct {
	path      string
	keyFile   string                 // set by key=; if empty, the key is found by its conventional name
	stamp     fileStamp              // of path itself
	pairs     map[string]*loadedPair // by certificate file
	lastError string                 // the last error reported for path itself
}

// loadedPair is the state of one certificate file and its key file.
type loadedPair struct {
	certStamp, keyStamp fileStamp
	lastGood            *tls.Certificate // the last version that loaded successfully, or nil
	lastError           string           // the error reported for the current files, or empty
}

// fileStamp identifies a version of a file. It is zero if the file does not exist.
type fileStamp struct{ modified, size int64 }

func stampOf(file string) (s fileStamp) {
	if info, err := os.Stat(file); err == nil {
		s = fileStamp{modified: info.ModTime().UnixNano(), size: info.Size()}
	}
	return s
}

// loadFailure describes a file that cannot be used.
type loadFailure struct {
	file        string
	err         error
	hasPrevious bool // the file's previous certificate stays in use
}

// SplitKeyOption splits a value of --proxy-cert, "PATH [key=FILE]", into the certificate's path and
// the optional key file.
func SplitKeyOption(text string) (path, key string) {
	path, key, _ = strings.Cut(text, " key=")
	return strings.TrimSpace(path), strings.TrimSpace(key)
}

// NewFiles loads the certificates at paths into set. Each path has the syntax that SplitKeyOption
// accepts. Unusable files are logged. NewFiles fails only if no certificate at all can be loaded.
func NewFiles(set *Certificates, paths []string, log *slog.Logger) (*Files, error) {
	f := &Files{certs: set, log: log}
	var failures []loadFailure
	loaded := 0
	for _, text := range paths {
		path, key := SplitKeyOption(text)
		if IsSelfSigned(path) {
			c, err := newSelfSigned(time.Now())
			if err != nil {
				return nil, fmt.Errorf("create a self-signed certificate: %w", err)
			}
			loaded++
			set.Replace(path, []*tls.Certificate{c})
			continue
		}
		w := &watchedPath{path: path, keyFile: key, pairs: map[string]*loadedPair{}}
		f.paths = append(f.paths, w)
		certs, _, bad := w.load()
		loaded += len(certs)
		failures = append(failures, bad...)
		set.Replace(path, certs)
	}
	if loaded == 0 && len(paths) > 0 {
		var errs []error
		for _, failure := range failures[:min(len(failures), maxReportedErrors)] {
			errs = append(errs, fmt.Errorf("load certificate %s: %w", failure.file, failure.err))
		}
		return nil, errors.Join(errs...)
	}
	f.logFailures(failures)
	return f, nil
}

// Run reloads changed files until ctx is done.
func (f *Files) Run(ctx context.Context) {
	tick := time.NewTicker(filesPollInterval)
	defer tick.Stop()
	var next time.Time // earliest time of the next full check
	for {
		select {
		case now := <-tick.C:
			if now.Before(next) && !f.anyPathChanged() {
				continue
			}
			started := time.Now()
			f.reload()
			next = started.Add(pollCostRatio * time.Since(started))
		case <-ctx.Done():
			return
		}
	}
}

// anyPathChanged reports whether a configured file or directory has changed since it was loaded. It
// does not check the files inside a directory.
func (f *Files) anyPathChanged() bool {
	return slices.ContainsFunc(f.paths, func(w *watchedPath) bool { return stampOf(w.path) != w.stamp })
}

// reload loads the files that have changed.
func (f *Files) reload() {
	for _, w := range f.paths {
		certs, changed, bad := w.load()
		f.logFailures(bad)
		if changed {
			f.certs.Replace(w.path, certs)
			f.log.Info("certificates replaced", "path", w.path, "count", len(certs))
		}
	}
}

// logFailures logs the files that cannot be used.
func (f *Files) logFailures(failures []loadFailure) {
	for i, failure := range failures {
		if i == maxReportedErrors {
			f.log.Warn("further certificates cannot be used", "count", len(failures)-i)
			return
		}
		consequence := "clients that ask for its names get another certificate"
		if failure.hasPrevious {
			consequence = "the previous one stays in use"
		}
		f.log.Warn("a certificate cannot be used: "+consequence, "file", failure.file, "err", failure.err)
	}
}

// load reads the files that have changed since the last call. It returns all certificates of the
// path, whether they have changed, and the failures that have not been reported before.
func (w *watchedPath) load() (certs []*tls.Certificate, changed bool, failures []loadFailure) {
	w.stamp = stampOf(w.path)
	files, err := findFilePairs(w.path)
	single := len(files) == 1 && files[0].cert == w.path // the path is a file, not a directory
	switch {
	case w.keyFile == "" || err != nil: // there is no key= to apply
	case single:
		files[0].key = w.keyFile
	default:
		files, err = nil, errKeyForDirectory
	}
	next := make(map[string]*loadedPair, len(files))
	for _, pair := range files {
		current := loadedPair{certStamp: stampOf(pair.cert)} // before reading, so that a concurrent change is noticed later
		if pair.key != "" {
			current.keyStamp = stampOf(pair.key)
		}
		state := w.pairs[pair.cert]
		if state == nil {
			state = &loadedPair{}
		}
		// Always retry a failed file, because fixing its permissions does not change its stamp.
		if state.certStamp != current.certStamp || state.keyStamp != current.keyStamp || state.lastError != "" {
			c, err := pair.load()
			switch {
			case err == nil:
				current.lastGood, changed = c, true
			case !single && state.lastGood == nil && isAuxiliaryFile(pair, err): // ignore it silently
			default:
				current.lastGood = state.lastGood
				current.lastError = err.Error()
				if current.lastError != state.lastError {
					failures = append(failures, loadFailure{file: pair.cert, err: err, hasPrevious: state.lastGood != nil})
				}
			}
			state = &current
		}
		next[pair.cert] = state
		if state.lastGood != nil {
			certs = append(certs, state.lastGood)
		}
	}
	if err == nil && len(certs) == 0 && len(failures) == 0 {
		err = errNoCertificateFile
	}
	// If no certificate is left, keep the previous state: the directory may be in the middle of
	// being replaced.
	if len(certs) > 0 || len(w.pairs) == 0 {
		for file, p := range w.pairs {
			removed := p.lastGood != nil && next[file] == nil
			changed = changed || removed
		}
		w.pairs = next
	}
	// Report a problem with the path itself only once.
	problem := ""
	if err != nil && len(certs) == 0 {
		problem = err.Error()
	}
	if problem != "" && problem != w.lastError {
		failures = append(failures, loadFailure{file: w.path, err: err, hasPrevious: len(w.pairs) > 0})
	}
	w.lastError = problem
	return certs, changed && len(certs) > 0, failures
}

// isAuxiliaryFile reports whether a file that failed to load with err is not meant to be a server
// certificate, but is, for example, a CA certificate, a separate key or Diffie-Hellman parameters.
func isAuxiliaryFile(pair filePair, err error) bool {
	if pair.key != "" || (!errors.Is(err, errNoKey) && !errors.Is(err, errNoCertificateFile)) {
		return false
	}
	c, err := readContents(pair.cert)
	return err == nil && (len(c.certs) == 0 || c.certs[0].IsCA)
}
