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
		s = fileStamp{info.ModTime().UnixNano(), info.Size()}
	}
	return s
}

// loadFailure describes a file that cannot be used.
type loadFailure struct {
	file        string
	err         error
	hasPrevious bool // the file's previous certificate stays in use
}

// Named splits a value of --proxy-cert, "PATH [key=FILE]", into the certificate's path and the
// optional key file.
func Named(text string) (path, key string) {
	path, key, _ = strings.Cut(text, " key=")
	return strings.TrimSpace(path), strings.TrimSpace(key)
}

// NewFiles loads the certificates at paths into set. Each path has the syntax that Named accepts.
// Unusable files are logged. NewFiles fails only if no certificate at all can be loaded.
func NewFiles(set *Certificates, paths []string, log *slog.Logger) (*Files, error) {
	f := &Files{certs: set, log: log}
	var failures []loadFailure
	loaded := 0
	for _, text := range paths {
		path, key := Named(text)
		if IsSelfSigned(path) {
			c, err := newSelfSigned(time.Now())
			if err != nil {
				return nil, fmt.Errorf("create a self-signed certificate: %w", err)
			}
			loaded++
			set.Replace(path, []*tls.Certificate{c})
			continue
		}
		d := &watchedPath{path: path, keyFile: key, pairs: map[string]*loadedPair{}}
		f.paths = append(f.paths, d)
		certs, _, bad := d.load()
		loaded += len(certs)
		failures = append(failures, bad...)
		set.Replace(path, certs)
	}
	if loaded == 0 && len(paths) > 0 {
		var errs []error
		for _, t := range failures[:min(len(failures), maxReportedErrors)] {
			errs = append(errs, fmt.Errorf("load certificate %s: %w", t.file, t.err))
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
	return slices.ContainsFunc(f.paths, func(d *watchedPath) bool { return stampOf(d.path) != d.stamp })
}

// reload loads the files that have changed.
func (f *Files) reload() {
	for _, d := range f.paths {
		certs, changed, bad := d.load()
		f.logFailures(bad)
		if changed {
			f.certs.Replace(d.path, certs)
			f.log.Info("certificates replaced", "path", d.path, "count", len(certs))
		}
	}
}

// logFailures logs the files that cannot be used.
func (f *Files) logFailures(failures []loadFailure) {
	for i, t := range failures {
		if i == maxReportedErrors {
			f.log.Warn("further certificates cannot be used", "count", len(failures)-i)
			return
		}
		consequence := "clients that ask for its names get another certificate"
		if t.hasPrevious {
			consequence = "the previous one stays in use"
		}
		f.log.Warn("a certificate cannot be used: "+consequence, "file", t.file, "err", t.err)
	}
}

// load reads the files that have changed since the last call. It returns all certificates of the
// path, whether they have changed, and the failures that have not been reported before.
func (d *watchedPath) load() (certs []*tls.Certificate, changed bool, failures []loadFailure) {
	d.stamp = stampOf(d.path)
	files, err := findFilePairs(d.path)
	single := len(files) == 1 && files[0].cert == d.path
	switch {
	case d.keyFile == "" || err != nil:
	case single:
		files[0].key = d.keyFile
	default:
		files, err = nil, errKeyForDirectory
	}
	next := make(map[string]*loadedPair, len(files))
	for _, s := range files {
		current := loadedPair{certStamp: stampOf(s.cert)} // before reading, so that a concurrent change is noticed later
		if s.key != "" {
			current.keyStamp = stampOf(s.key)
		}
		p := d.pairs[s.cert]
		if p == nil {
			p = &loadedPair{}
		}
		// Always retry a failed file, because fixing its permissions does not change its stamp.
		if p.certStamp != current.certStamp || p.keyStamp != current.keyStamp || p.lastError != "" {
			c, err := s.load()
			switch {
			case err == nil:
				current.lastGood, changed = c, true
			case !single && p.lastGood == nil && isAuxiliaryFile(s, err): // ignore it silently
			default:
				current.lastGood = p.lastGood
				current.lastError = err.Error()
				if current.lastError != p.lastError {
					failures = append(failures, loadFailure{file: s.cert, err: err, hasPrevious: p.lastGood != nil})
				}
			}
			p = &current
		}
		next[s.cert] = p
		if p.lastGood != nil {
			certs = append(certs, p.lastGood)
		}
	}
	if err == nil && len(certs) == 0 && len(failures) == 0 {
		err = errNoCertificateFile
	}
	// If no certificate is left, keep the previous state: the directory may be in the middle of
	// being replaced.
	if len(certs) > 0 || len(d.pairs) == 0 {
		for file, p := range d.pairs {
			removed := p.lastGood != nil && next[file] == nil
			changed = changed || removed
		}
		d.pairs = next
	}
	problem := ""
	if err != nil && len(certs) == 0 {
		problem = err.Error()
	}
	if problem != "" && problem != d.lastError {
		failures = append(failures, loadFailure{file: d.path, err: err, hasPrevious: len(d.pairs) > 0})
	}
	d.lastError = problem
	return certs, changed && len(certs) > 0, failures
}

// isAuxiliaryFile reports whether a file that failed to load with err is not meant to be a server
// certificate, but is, for example, a CA certificate, a separate key or Diffie-Hellman parameters.
func isAuxiliaryFile(s filePair, err error) bool {
	if s.key != "" || (!errors.Is(err, errNoKey) && !errors.Is(err, errNoCertificateFile)) {
		return false
	}
	c, err := readContents(s.cert)
	return err == nil && (len(c.certs) == 0 || c.certs[0].IsCA)
}
