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
	Backup bool     // a backup of pingd, otherwise an RDB file
	Head   Head     // set for a backup
	RDB    rdb.Info // set for an RDB file

	Bytes     int64
	Keys      int                  // keys that the store supports
	Expired   int                  // how many of Keys had expired when the file was read
	Ignored   int                  // keys that the caller has chosen to leave out; they are not counted in Keys
	ByType    map[string]int       // number of keys for each data type
	Databases int                  // number of databases that have keys
	Users     map[string]string    // ACL rules by user name; see acl.User
	Libraries []string             // source code of the function libraries
	Delegated map[string]bool      // the Libraries that were loaded by an application rather than an administrator
	Etcd      keyspace.EtcdSummary // zero if the file has no etcd keyspace

	// Unsupported counts the keys that the store does not support, by reason.
	Unsupported map[string]int
	// TooLarge names the first supported key with an element that is too large for one
	// command. It is empty if there is none.
	TooLarge string

	dbs             [keyspace.Databases]bool // which databases have keys
	allowAppendOnly bool                     // the caller replays the commands that follow an RDB section
	started         time.Time
}

func newReport(now time.Time) *Report {
	return &Report{Delegated: map[string]bool{}, ByType: map[string]int{}, Unsupported: map[string]int{}, started: now}
}

// maxElement is the size in bytes of the largest element that can be loaded. A command in the log
// has a size limit (Config.MaxCommand in kv/replica). A string can be split across commands, but an
// element such as a hash field cannot.
const maxElement = 15 << 20

// recordPart records one part of a value. A large value arrives in several parts, and its key is
// counted with the first of them.
func (r *Report) recordPart(p part) error {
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

// recordUnsupported records a key that the store does not support.
func (r *Report) recordUnsupported(k rdb.Key) error {
	if k.DB >= keyspace.Databases {
		r.Unsupported[fmt.Sprintf("in database %d; the store has 0 to %d", k.DB, keyspace.Databases-1)]++
		return nil
	}
	r.Unsupported[k.Kind.String()]++
	return nil
}

// finish counts the databases, once the complete file has been read.
func (r *Report) finish() {
	for _, used := range r.dbs {
		if used {
			r.Databases++
		}
	}
}

// Origin describes the format and origin of the file in one line.
func (r *Report) Origin() string {
	if r.Backup && r.Head.Index == 0 { // converted from another source, which Head.Node describes
		return "the data of " + r.Head.Node
	}
	if r.Backup {
		return fmt.Sprintf("backup made by node %s at %s, log index %d", r.Head.Node, r.Head.Created.Format(time.RFC3339), r.Head.Index)
	}
	s := fmt.Sprintf("RDB file of version %d", r.RDB.Version)
	for _, program := range []string{"Redis", "Valkey"} {
		if v := r.RDB.Aux[strings.ToLower(program)+"-ver"]; v != "" {
			s += fmt.Sprintf(", written by %s %.32s", program, v)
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
	if r.Etcd.Keys > 0 || r.Etcd.Leases > 0 {
		s += fmt.Sprintf("; etcd: %s and %s at revision %d", plural(int(r.Etcd.Keys), "key"), plural(int(r.Etcd.Leases), "lease"), r.Etcd.Revision)
	}
	return s
}

// UnsupportedList describes what cannot be loaded, in a line for each reason.
func (r *Report) UnsupportedList() []string {
	var lines []string
	for _, what := range slices.Sorted(maps.Keys(r.Unsupported)) {
		lines = append(lines, plural(r.Unsupported[what], "key")+": "+what)
	}
	if r.RDB.Metadata > 0 { // keys to which a Redis module has attached data
		lines = append(lines, plural(r.RDB.Metadata, "key")+": additional module data")
	}
	return lines
}

// plural returns n followed by the noun, which is in the plural unless n is 1.
func plural(n int, noun string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(noun, "y") && !strings.HasSuffix(noun, "ey"):
		noun = strings.TrimSuffix(noun, "y") + "ies"
	default:
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
