package settings

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine"
)

// valueKind is the syntax of a setting's value.
type valueKind uint8

const (
	kindInteger         valueKind = iota
	kindMemory                    // a number of bytes, optionally with a unit, such as 64mb
	kindMemoryOrPercent           // like kindMemory, or a percentage of maxmemory
	kindBool                      // yes or no
	kindEnum                      // one of rule.words
	kindEventFlags                // the letters of notify-keyspace-events
	kindBufferLimits              // the value of client-output-buffer-limit
	kindSavePoints                // pairs of seconds and changes
	kindPriority                  // replica-priority: 0 or 100
	kindPercentiles               // numbers from 0 to 100
	kindImmutable                 // only the current value is accepted
)

// rule describes the default and the valid values of a setting.
type rule struct {
	kind         valueKind
	defaultValue string
	min, max     int64    // for the numeric kinds
	words        []string // for kindEnum
	hint         string   // for kindImmutable: what to do instead of CONFIG SET
}

// check validates the new value v of a setting whose current value is old. It returns the
// normalized value, or the reason for the error reply.
func (r rule) check(old, v string) (value, errText string) {
	switch r.kind {
	case kindMemoryOrPercent:
		if percent, ok := strings.CutSuffix(v, "%"); ok {
			if n, err := strconv.ParseUint(percent, 10, 8); err != nil || n > 100 {
				return "", "percentage argument must be less or equal to 100"
			}
			return v, ""
		}
		return r.checkNumber(v)
	case kindInteger, kindMemory:
		return r.checkNumber(v)
	case kindBool:
		v = strings.ToLower(v)
		if v != "yes" && v != "no" {
			return "", "argument must be 'yes' or 'no'"
		}
	case kindEnum:
		v = strings.ToLower(v)
		if !slices.Contains(r.words, v) {
			return "", "argument(s) must be one of the following: " + strings.Join(r.words, ", ")
		}
	case kindEventFlags:
		canon, ok := normalizeEventFlags(v)
		if !ok {
			return "", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
		}
		v = canon
	case kindBufferLimits:
		return mergeBufferLimits(old, v)
	case kindImmutable:
		if v != old {
			return "", strings.TrimSuffix("can't set immutable config: "+r.hint, ": ")
		}
	case kindSavePoints:
		points, ok := SavePoints(v)
		if !ok {
			return "", "Invalid save parameters"
		}
		return formatSavePoints(points), ""
	case kindPercentiles:
		list, ok := Percentiles(v)
		if !ok {
			return "", "latency-tracking-info-percentiles parameters must be numbers between 0.0 and 100.0 inclusive"
		}
		words := make([]string, len(list))
		for i, p := range list {
			words[i] = strconv.FormatFloat(p, 'f', -1, 64)
		}
		return strings.Join(words, " "), ""
	case kindPriority:
		if v != "0" && v != "100" {
			return "", "pingd supports only 0 (this node leads only if no other node can) and 100; use pingd transfer NAME to choose a leader"
		}
	}
	return v, ""
}

func (r rule) checkNumber(v string) (value, errText string) {
	var n int64
	if r.kind == kindInteger {
		var err error
		if n, err = strconv.ParseInt(v, 10, 64); err != nil {
			return "", "argument couldn't be parsed into an integer"
		}
	} else {
		var ok bool
		if n, ok = engine.ParseBytes(v); !ok {
			return "", "argument must be a memory value"
		}
	}
	if n < r.min || n > r.max {
		return "", "argument must be between " + strconv.FormatInt(r.min, 10) + " and " + strconv.FormatInt(r.max, 10) + " inclusive"
	}
	return strconv.FormatInt(n, 10), ""
}

// SavePoint is one pair of numbers in the value of "save". An RDB file is written when the previous
// file is at least After old and there have been at least Changes changes.
type SavePoint struct {
	After   time.Duration
	Changes int64
}

// SavePoints parses the value of the setting "save".
func SavePoints(v string) (points []SavePoint, ok bool) {
	fields := strings.Fields(v)
	if len(fields)%2 != 0 {
		return nil, false
	}
	for i := 0; i < len(fields); i += 2 {
		seconds, err := strconv.ParseInt(fields[i], 10, 32)
		changes, err2 := strconv.ParseInt(fields[i+1], 10, 32)
		if err != nil || err2 != nil || seconds < 1 || changes < 0 {
			return nil, false
		}
		points = append(points, SavePoint{After: time.Duration(seconds) * time.Second, Changes: changes})
	}
	return points, true
}

// Percentiles parses the value of the setting latency-tracking-info-percentiles.
func Percentiles(v string) (list []float64, ok bool) {
	for word := range strings.FieldsSeq(v) {
		p, err := strconv.ParseFloat(word, 64)
		if err != nil || !(p >= 0 && p <= 100) { // written this way to reject NaN
			return nil, false
		}
		list = append(list, p)
	}
	return list, true
}

func formatSavePoints(points []SavePoint) string {
	b := make([]string, 0, 2*len(points))
	for _, p := range points {
		b = append(b, strconv.Itoa(int(p.After/time.Second)), strconv.FormatInt(p.Changes, 10))
	}
	return strings.Join(b, " ")
}

// normalizeEventFlags returns a value of notify-keyspace-events as Redis reports it: in a fixed
// order, and with A in place of the complete set of classes. ok is false if a letter is unknown.
func normalizeEventFlags(v string) (canonical string, ok bool) {
	const classes = "g$lshzxetd" // all classes in A, including module events (d)
	if strings.Trim(v, classes+"AKEmn") != "" {
		return "", false
	}
	var b strings.Builder
	lacksClass := strings.ContainsFunc(classes, func(c rune) bool { return !strings.ContainsRune(v, c) })
	all := strings.Contains(v, "A") || !lacksClass
	order := classes + "KEmn"
	if all {
		order = "KEmn"
		b.WriteByte('A')
	}
	for _, c := range order {
		if strings.ContainsRune(v, c) {
			b.WriteRune(c)
		}
	}
	return b.String(), true
}

// Limit is the client-output-buffer-limit for one class of clients. A client is disconnected when
// its pending output exceeds Hard bytes, or stays above Soft bytes for SoftSeconds. 0 means no
// limit.
type Limit struct{ Hard, Soft, SoftSeconds int64 }

// BufferLimit returns the limit of a class (normal, slave or pubsub) from the value of
// client-output-buffer-limit, which consists of groups of four words: class, hard limit, soft limit
// and seconds.
func BufferLimit(value, class string) Limit {
	fields := strings.Fields(value)
	for i := 0; i+3 < len(fields); i += 4 {
		if fields[i] != class {
			continue
		}
		hard, _ := engine.ParseBytes(fields[i+1])
		soft, _ := engine.ParseBytes(fields[i+2])
		seconds, _ := engine.ParseBytes(fields[i+3])
		return Limit{Hard: hard, Soft: soft, SoftSeconds: seconds}
	}
	return Limit{}
}

// mergeBufferLimits returns the limits in old, with the classes that v mentions replaced. Both
// consist of groups of four words: class, hard limit, soft limit and seconds.
func mergeBufferLimits(old, v string) (value, errText string) {
	fields, changes := strings.Fields(old), strings.Fields(v)
	if len(changes)%4 != 0 || len(changes) == 0 {
		return "", "Wrong number of arguments in buffer limit configuration."
	}
	for i := 0; i < len(changes); i += 4 {
		class := strings.ToLower(changes[i])
		if class == "replica" {
			class = "slave"
		}
		at := slices.Index(fields, class)
		if at < 0 || at%4 != 0 { // the other words are numbers
			return "", "Invalid client class specified in buffer limit configuration."
		}
		for j := 1; j < 4; j++ {
			n, ok := engine.ParseBytes(changes[i+j])
			if !ok {
				return "", "Error in hard, soft or soft_seconds setting in buffer limit configuration."
			}
			fields[at+j] = strconv.FormatInt(n, 10)
		}
	}
	return strings.Join(fields, " "), ""
}
