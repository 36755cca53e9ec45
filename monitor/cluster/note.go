package cluster

import (
	"errors"
	"strings"
	"time"
	"unicode/utf8"
)

// Note is a text that a user has put on the timeline, such as "deployed 1.4".
type Note struct {
	Time time.Time `json:"time"`
	Text string    `json:"text"`
}

const maxNote = 300

// ErrNoteLength is returned for a text that is empty or too long.
var ErrNoteLength = errors.New("a note needs 1 to 300 characters")

// NormalizeNote returns text as a single line, or ErrNoteLength if it is not a valid note.
func NormalizeNote(text string) (string, error) {
	text = strings.Join(strings.Fields(strings.ToValidUTF8(text, "�")), " ")
	if text == "" || utf8.RuneCountInString(text) > maxNote {
		return "", ErrNoteLength
	}
	return text, nil
}

const noteKind = "note"

// AddNotes adds an event for each note that does not have one yet, and returns the new events.
func (l *Log) AddNotes(notes []Note) []Event {
	type key struct {
		at   int64
		text string
	}
	known := map[key]bool{}
	for _, e := range l.Since(0) {
		if e.Kind == noteKind {
			known[key{e.Time.UnixNano(), e.Text}] = true
		}
	}
	var fresh []Event
	for _, n := range notes {
		k := key{n.Time.UnixNano(), n.Text}
		if !known[k] {
			known[k] = true
			fresh = append(fresh, Event{Time: n.Time.UTC(), Kind: noteKind, Severity: Info, Subject: noteKind, Text: n.Text})
		}
	}
	if fresh == nil {
		return nil
	}
	return l.Add(fresh)
}
