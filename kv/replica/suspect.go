package replica

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
)

// Suspect is a log entry that was being applied when a process exited.
type Suspect struct {
	Interruption
	Entry EntrySummary
	// InRecovery is set if the process was a Recovery and not the node.
	InRecovery bool
}

// Likely reports whether the entry is the likely cause. A kill or a power cut under load
// often interrupts some entry, but only briefly, and a different one each time.
func (s *Suspect) Likely() bool {
	return s.Crashed || s.Attempts > 1 || s.Longest >= stuckAfter
}

// Cause says in words what happened while the entry was applied.
func (s *Suspect) Cause() string {
	who := "the node"
	if s.InRecovery {
		who = "pingd recover"
	}
	what := "ended"
	if s.Crashed {
		what = "crashed"
	}
	text := who + " " + what + " once while applying it"
	if s.Attempts > 1 {
		text = fmt.Sprintf("%s %s %d times in a row while applying it", who, what, s.Attempts)
	}
	if s.Longest > 0 {
		text += fmt.Sprintf(", and had spent %s in it", s.Longest)
	}
	return text
}

// findSuspect returns the entry that the marker file at path names. A marker file records the entry
// that a process is applying, and outlives the process (see applyMarker). findSuspect returns nil
// if the file names no entry, or if the entry will not be applied again because a snapshot includes
// it or the log no longer has it.
func findSuspect(store *logstore.Store, path string) *Suspect {
	found := readInterruption(path)
	if found.Index == 0 {
		return nil
	}
	if list, err := store.Snapshots.List(); err != nil || (len(list) > 0 && list[0].Index >= found.Index) {
		return nil
	}
	var l raft.Log
	// Reading through store.Logs would count the entry as growth of the log.
	if err := store.Logs.LogStore.GetLog(found.Index, &l); err != nil || l.Term != found.Term || l.Type != raft.LogCommand {
		return nil
	}
	return &Suspect{Interruption: found, Entry: summarizeEntry(&l), InRecovery: filepath.Base(path) == RecoverMarkerFile}
}

// findSuspects returns the entries that the marker files of dir name, the node's first.
func findSuspects(store *logstore.Store, dir string) []Suspect {
	var suspects []Suspect
	for _, name := range []string{NodeMarkerFile, RecoverMarkerFile} {
		s := findSuspect(store, filepath.Join(dir, name))
		switch {
		case s == nil:
		case len(suspects) == 0 || suspects[0].Index != s.Index:
			suspects = append(suspects, *s)
		case !suspects[0].Likely(): // both files name the same entry, and the second may have better evidence
			suspects[0] = *s
		}
	}
	return suspects
}

// Suspects returns the entries in which the stopped node with data directory dir, or a Recovery of
// it, has exited. kind is the kind of its log store.
func Suspects(dir, kind string) ([]Suspect, error) {
	named := func(file string) bool { return readInterruption(filepath.Join(dir, file)).Index != 0 }
	if !named(NodeMarkerFile) && !named(RecoverMarkerFile) {
		return nil, nil
	}
	store, err := logstore.Open(dir, kind, newRaftLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, err
	}
	suspects := findSuspects(store, dir)
	return suspects, store.Close()
}

var plainShellWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// ShellWord quotes s if necessary, for a command in a hint.
func ShellWord(s string) string {
	if plainShellWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
