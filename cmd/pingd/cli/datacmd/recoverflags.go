package datacmd

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"

	"pingd/kv/replica"
)

// ParseSkip parses a value of --skip: INDEX or INDEX:NUMBER.
func ParseSkip(text string) (ref replica.CommandRef, err error) {
	index, number, hasNumber := strings.Cut(text, ":")
	ref.Index, err = strconv.ParseUint(index, 10, 64)
	if err != nil || ref.Index == 0 {
		return ref, errors.New("is not the index of a log entry")
	}
	if hasNumber {
		ref.Number, err = strconv.Atoi(number)
		if err != nil || ref.Number < 1 {
			return ref, errors.New("has no number of a command after the colon; the first command is 1")
		}
	}
	return ref, nil
}

var errUntil = errors.New("is neither the index of a log entry nor a time")

// ParseUntil parses a value of --until, which is either an index or a time. A time is "@" and Unix
// seconds, a duration before now, or a date and time of day. now supplies the date and the time
// zone if the value has none.
func ParseUntil(text string, now time.Time) (index uint64, t time.Time, err error) {
	text = strings.TrimSpace(text)
	if index, err := strconv.ParseUint(text, 10, 64); err == nil {
		if index == 0 {
			return 0, t, errors.New("is not an index: the first log entry is 1")
		}
		return index, t, nil
	}
	if digits, ok := strings.CutPrefix(text, "@"); ok {
		seconds, err := strconv.ParseUint(digits, 10, 40)
		if err != nil {
			return 0, t, errUntil
		}
		return 0, time.Unix(int64(seconds), 0).In(now.Location()), nil
	}
	if ago, err := time.ParseDuration(strings.TrimSuffix(text, " ago")); err == nil {
		return 0, now.Add(-ago.Abs()), nil
	}
	t, err = parseTime(strings.ToUpper(text), now)
	return 0, t, err
}

// timeSyntax matches a date, a time of day and a zone. Each of them is optional.
var timeSyntax = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)?[T ]?(?:(\d\d?:\d\d)(:\d\d(?:[.,]\d+)?)?)? ?([A-Z]+|[+-]\d\d(?::?\d\d)?)?$`)

// parseTime parses a time. A time of day without a date is the last one that has passed.
func parseTime(text string, now time.Time) (time.Time, error) {
	parts := timeSyntax.FindStringSubmatch(text)
	if parts == nil || (parts[1] == "" && parts[2] == "") {
		return time.Time{}, errUntil
	}
	date, clock, seconds, zone := parts[1], parts[2], parts[3], parts[4]
	if clock == "" {
		clock = "00:00"
	}
	if seconds == "" {
		seconds = ":00"
	}
	loc, err := parseZone(zone, now)
	if err != nil {
		return time.Time{}, err
	}
	if date != "" {
		return wallTime(date+" "+clock+seconds, loc)
	}
	today := now.In(loc)
	t, err := wallTime(today.Format(time.DateOnly)+" "+clock+seconds, loc)
	if err == nil && t.After(now) {
		return wallTime(today.AddDate(0, 0, -1).Format(time.DateOnly)+" "+clock+seconds, loc)
	}
	return t, err
}

// parseZone returns the location for UTC, an offset, or the present abbreviation of the local
// zone. Other abbreviations are ambiguous: CST is used in America and in China.
func parseZone(zone string, now time.Time) (*time.Location, error) {
	localName, localOffset := now.Zone()
	switch zone {
	case "":
		return now.Location(), nil
	case "Z", "UTC", "GMT":
		return time.UTC, nil
	case localName:
		return time.FixedZone(zone, localOffset), nil
	}
	for _, layout := range []string{"-07:00", "-0700", "-07"} {
		if t, err := time.Parse(layout, zone); err == nil {
			_, offset := t.Zone()
			return time.FixedZone("", offset), nil
		}
	}
	return nil, errors.New("has an unknown time zone; write UTC or an offset such as +01:00")
}

// wallTime returns the moment at which the clocks of loc show text. It refuses a reading that
// a change to or from daylight saving time skips or repeats.
func wallTime(text string, loc *time.Location) (time.Time, error) {
	reading, err := time.Parse(time.DateTime, text)
	if err != nil {
		return time.Time{}, errors.New("is not a valid date or time of day")
	}
	var found time.Time
	// Try the UTC offsets of the day before and the day after, which differ around a change. An
	// offset fits if it is in force at the resulting moment.
	for _, near := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		_, offset := reading.Add(near).In(loc).Zone()
		t := reading.Add(-time.Duration(offset) * time.Second).In(loc)
		if _, actual := t.Zone(); actual != offset {
			continue
		}
		if !found.IsZero() && !found.Equal(t) {
			return time.Time{}, errors.New("occurs twice, because the clocks went back; add an offset such as +01:00")
		}
		found = t
	}
	if found.IsZero() {
		return found, errors.New("does not occur, because the clocks went forward; add an offset such as +01:00")
	}
	return found, nil
}
