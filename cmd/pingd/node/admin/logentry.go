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

// componentAttr starts the log attribute that names a part of the program. It is dropped, because
// it means nothing to an operator.
const componentAttr = "component="

// parseEntry parses a log line that slog wrote as text or JSON. ok is false unless the line is a
// warning or an error. The entry's text is the message followed by the attributes, so the line
//
//	time=... level=WARN msg="node failed" component=client err=EOF
//
// has the text "node failed: err=EOF".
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
	e.Time, err = time.Parse(time.RFC3339Nano, stamp)
	if err != nil {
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
	if strings.HasPrefix(rest, componentAttr) {
		_, rest, _ = strings.Cut(rest, " ")
	}
	if rest != "" {
		e.Text += ": " + rest
	}
	return e, true
}

// parseJSONEntry is parseEntry for a line in JSON. It lists the attributes in alphabetical order.
func parseJSONEntry(line string) (e adminclient.LogEntry, ok bool) {
	if !strings.Contains(line, `"level":"WARN`) && !strings.Contains(line, `"level":"ERROR`) {
		return e, false // skip most lines without decoding them
	}
	var record struct {
		adminclient.LogEntry
		Msg string
	}
	var values map[string]any
	if json.Unmarshal([]byte(line), &record) != nil || json.Unmarshal([]byte(line), &values) != nil || record.Level < slog.LevelWarn {
		return e, false
	}
	e.Time, e.Level, e.Text = record.Time, record.Level, record.Msg
	separator := ": "
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if key == "time" || key == "level" || key == "msg" || key+"=" == componentAttr {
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
