package admin

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/monitor/adminclient"
)

// component begins the value that names a part of the program. It says nothing to an operator.
const component = "component="

// parseEntry reads a line of the log, which slog wrote as text or JSON. ok is false for lines that are neither
// warnings nor errors.
func parseEntry(line string) (e adminclient.LogEntry, ok bool) {
	if strings.HasPrefix(line, "{") {
		return parseJSONEntry(line)
	}
	stamp, rest, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
	level, rest, _ := strings.Cut(strings.TrimPrefix(rest, "level="), " ")
	if e.Level.UnmarshalText([]byte(level)) != nil || e.Level < slog.LevelWarn {
		return e, false
	}
	var err error
	if e.Time, err = time.Parse(time.RFC3339Nano, stamp); err != nil {
		return e, false
	}
	rest = strings.TrimPrefix(rest, "msg=")
	if quoted, err := strconv.QuotedPrefix(rest); err == nil {
		if text, err := strconv.Unquote(quoted); err == nil {
			e.Text, rest = text, rest[len(quoted):]
		}
	} else {
		e.Text, rest, _ = strings.Cut(rest, " ")
	}
	rest = strings.TrimSpace(rest)
	if strings.HasPrefix(rest, component) {
		_, rest, _ = strings.Cut(rest, " ")
	}
	if rest != "" {
		e.Text += ": " + rest
	}
	return e, true
}

func parseJSONEntry(line string) (e adminclient.LogEntry, ok bool) {
	if !strings.Contains(line, `"level":"WARN`) && !strings.Contains(line, `"level":"ERROR`) {
		return e, false // most lines
	}
	var head struct {
		adminclient.LogEntry
		Msg string
	}
	var values map[string]any
	if json.Unmarshal([]byte(line), &head) != nil || json.Unmarshal([]byte(line), &values) != nil || head.Level < slog.LevelWarn {
		return e, false
	}
	e.Time, e.Level, e.Text = head.Time, head.Level, head.Msg
	separator := ": "
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if key == "time" || key == "level" || key == "msg" || key+"=" == component {
			continue
		}
		text := fmt.Sprint(values[key])
		if strings.ContainsAny(text, " \"=") {
			text = strconv.Quote(text)
		}
		e.Text += separator + key + "=" + text
		separator = " "
	}
	return e, true
}
