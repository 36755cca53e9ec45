package adminclient

import (
	"log/slog"
	"time"
)

// LastLines is the response to GET /log.
type LastLines struct {
	Of       string   `json:"of"`                 // the program that wrote the lines; empty for pingd itself
	Lines    []string `json:"lines"`              // oldest first
	Programs []string `json:"programs,omitempty"` // the valid values of the parameter ?of=
	// Troubles holds the latest warnings and errors. With ?troubles=1 it is sent instead of Lines.
	Troubles []LogEntry `json:"troubles,omitempty"`
}

// LogEntry is a warning or an error in the log of a process.
type LogEntry struct {
	Time  time.Time  `json:"time"`
	Level slog.Level `json:"level"`
	Text  string     `json:"text"` // the message and its attributes
}
