package backup

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pingd/kv/engine/keyspace"
	"pingd/kv/rdb"
)

// Report describes the contents of a file.
type Report struct {
	Backup bool // a backup of pingd, otherwise an RDB file
	Head   Head // of a backup
	RDB    rdb.Info

	Bytes     int64
	Keys      int               // keys that the store supports
	Expired   int               // Keys that had expired when the file was read
	Ignored   int               // keys that are not among Keys, see Ignore
	ByType    map[string]int    // Keys by the name of their type
	Databases int               // number of databases with Keys
	Users     map[string]string // rules of ACL by the names of their users, see acl.User
	Libraries []string          // texts of the libraries of functions
	Delegated map[string]bool   // the texts among Libraries that belong to applications

	// Unsupported counts the keys that the store does not support, by reason.
	Unsupported map[string]int
	// TooLarge names the first supported key with an element that is too large for one
	// command. It is empty if there is none.
	TooLarge string

	dbs     [keyspace.Databases]bool
	parts   bool // commands behind an RDB file are read by others
	started time.Time
}

func newReport(now time.Time) *Report {
	return &Report{Delegated: map[string]bool{}, ByType: map[string]int{}, Unsupported: map[string]int{}, started: now}
}

// maxElement is the largest single element of a value, in bytes. Commands in the log have a
// limit (kv/replica, Config.MaxCommand); a string can be split into parts, a field of a hash
// cannot.
const maxElement = 15 << 20

// count records one part of a value.
func (r *Report) count(p part) error {
	if len(p.name)+p.val.Size() > maxElement && r.TooLarge == "" {
		r.TooLarge = fmt.Sprintf("%.100q of database %d", p.name, p.db)
	}
	if !p.first {
		return nil
	}
	r.Keys++
	r.ByType[p.val.Type().Name]++
	r.dbs[p.db] = true
	if p.expireAt != 0 && p.expireAt <= r.started.UnixMilli() {
		r.Expired++
	}
	return nil
}

// refuse records a key that the store does not support.
func (r *Report) refuse(k rdb.Key) error {
	if k.DB >= keyspace.Databases {
		r.Unsupported[fmt.Sprintf("in database %d; the store has 0 to %d", k.DB, keyspace.Databases-1)]++
		return nil
	}
	r.Unsupported[k.Kind.String()]++
	return nil
}

func (r *Report) finish() {
	for _, used := range r.dbs {
		if used {
			r.Databases++
		}
	}
}

// Origin describes the format and origin of the file in one line.
func (r *Report) Origin() string {
	if r.Backup && r.Head.Index == 0 {
		return "the data of " + r.Head.Node
	}
	if r.Backup {
		return fmt.Sprintf("backup made by node %s at %s, log index %d", r.Head.Node, r.Head.Created.Format(time.RFC3339), r.Head.Index)
	}
	s := fmt.Sprintf("RDB file of version %d", r.RDB.Version)
	for _, by := range []string{"Redis", "Valkey"} {
		if v := r.RDB.Aux[strings.ToLower(by)+"-ver"]; v != "" {
			s += fmt.Sprintf(", written by %s %.32s", by, v)
		}
	}
	if !r.RDB.Summed {
		s += ", without a checksum"
	}
	return s
}

// Contents describes what can be loaded in one line.
func (r *Report) Contents() string {
	var types []string
	for _, t := range slices.Sorted(maps.Keys(r.ByType)) {
		types = append(types, fmt.Sprintf("%s %d", t, r.ByType[t]))
	}
	s := plural(r.Keys, "key") + " in " + plural(r.Databases, "database")
	if len(types) > 0 {
		s += " (" + strings.Join(types, ", ") + ")"
	}
	if r.Expired > 0 {
		s += fmt.Sprintf(", %d of them expired", r.Expired)
	}
	if n := len(r.Libraries); n > 0 {
		s += ", and " + plural(n, "library") + " of functions"
	}
	return s
}

// UnsupportedList describes what cannot be loaded, in a line for each reason.
func (r *Report) UnsupportedList() []string {
	var lines []string
	for _, what := range slices.Sorted(maps.Keys(r.Unsupported)) {
		lines = append(lines, plural(r.Unsupported[what], "key")+": "+what)
	}
	if r.RDB.Metadata > 0 {
		lines = append(lines, plural(r.RDB.Metadata, "key")+": additional module data")
	}
	return lines
}

// plural returns n with the noun what, in the plural unless n is 1.
func plural(n int, what string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(what, "y") && !strings.HasSuffix(what, "ey"):
		what = strings.TrimSuffix(what, "y") + "ies"
	default:
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}
