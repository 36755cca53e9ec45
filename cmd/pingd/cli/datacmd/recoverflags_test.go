package datacmd

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the machine may have none
)

// --until takes the index of a log entry or a time. The table has the result, with times in UTC, or
// the start of the error. Berlin's clocks went back on 2025-10-26 and forward on 2026-03-29.
func TestParseUntil(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 7, 1, 14, 30, 0, 0, berlin) // 12:30 UTC
	for text, want := range map[string]string{
		"1234":                          "entry 1234",
		"14:03":                         "2026-07-01T12:03:00Z",
		"9:03:20":                       "2026-07-01T07:03:20Z",
		"23:50":                         "2026-06-30T21:50:00Z",
		"12:03 utc":                     "2026-07-01T12:03:00Z",
		"14:03 CEST":                    "2026-07-01T12:03:00Z",
		"2026-01-05":                    "2026-01-04T23:00:00Z",
		"2026-01-05 14:03":              "2026-01-05T13:03:00Z",
		"2026-01-05T14:03:20.125Z":      "2026-01-05T14:03:20.125Z",
		"2026-01-05T14:03:20.125-05:00": "2026-01-05T19:03:20.125Z",
		"2026-01-05 14:03:20 +0530":     "2026-01-05T08:33:20Z",
		"2025-10-26 02:30+01:00":        "2025-10-26T01:30:00Z",
		"10m":                           "2026-07-01T12:20:00Z",
		"1h30m ago":                     "2026-07-01T11:00:00Z",
		"@1767225600":                   "2026-01-01T00:00:00Z",
		"2025-10-26 02:30":              "occurs twice",
		"2026-03-29 02:30":              "does not occur",
		"14:03 CST":                     "has an unknown time zone",
		"2:03 PM":                       "has an unknown time zone",
		"25:00":                         "is not a valid date",
		"2026-02-30":                    "is not a valid date",
		"0":                             "is not an index",
		"-5":                            "is neither",
		"yesterday":                     "is neither",
	} {
		index, at, err := ParseUntil(text, now)
		got := at.UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = err.Error()
		} else if index != 0 {
			got = fmt.Sprint("entry ", index)
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// --skip takes the index of a log entry, optionally with the number of a command in it. Both start
// at 1.
func TestParseSkip(t *testing.T) {
	for text, valid := range map[string]bool{"7": true, "7:2": true, "": false, "0": false, "7:": false, "7:0": false, "-7": false, "7-9": false} {
		if ref, err := ParseSkip(text); (err == nil) != valid || (valid && ref.String() != text) {
			t.Errorf("%q: %v, %v", text, ref, err)
		}
	}
}
