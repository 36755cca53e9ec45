package settings

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"pingd/kv/engine"
)

// aliases maps older names of settings to their current names.
var aliases = map[string]string{
	"hash-max-ziplist-entries":      "hash-max-listpack-entries",
	"hash-max-ziplist-value":        "hash-max-listpack-value",
	"zset-max-ziplist-entries":      "zset-max-listpack-entries",
	"zset-max-ziplist-value":        "zset-max-listpack-value",
	"list-max-ziplist-size":         "list-max-listpack-size",
	"slave-serve-stale-data":        "replica-serve-stale-data",
	"slaveof":                       "replicaof",
	"slave-read-only":               "replica-read-only",
	"slave-priority":                "replica-priority",
	"repl-ping-slave-period":        "repl-ping-replica-period",
	"min-slaves-to-write":           "min-replicas-to-write",
	"min-slaves-max-lag":            "min-replicas-max-lag",
	"lua-time-limit":                "busy-reply-threshold",
	"slave-lazy-flush":              "replica-lazy-flush",
	"slave-ignore-maxmemory":        "replica-ignore-maxmemory",
	"cluster-slave-validity-factor": "cluster-replica-validity-factor",
	"cluster-slave-no-failover":     "cluster-replica-no-failover",
	"slave-announce-ip":             "replica-announce-ip",
	"slave-announce-port":           "replica-announce-port",
}

func num(value string, low, high int64) rule {
	return rule{kind: number, value: value, min: low, max: high}
}

func mem(value string, low int64) rule {
	return rule{kind: memory, value: value, min: low, max: math.MaxInt64}
}

func flag(value string) rule { return rule{kind: yesNo, value: value} }

// fixed is a setting that cannot be changed. instead says what to do, for the error.
func fixed(value, instead string) rule { return rule{kind: immutable, value: value, instead: instead} }

func oneOf(value string, words ...string) rule {
	return rule{kind: choice, value: value, words: words}
}

// DefaultKeepAlive is the value of tcp-keepalive that describes connections as Go accepts them: the
// kernel ends one after 150 s without an answer.
const DefaultKeepAlive = 75

const (
	maxInt  = math.MaxInt32
	maxLong = math.MaxInt64
)

// rules has every setting, with its value at the start.
var rules = merged(effective, unchangeable, immaterial)

func merged(all ...map[string]rule) map[string]rule {
	list := map[string]rule{}
	for _, m := range all {
		maps.Copy(list, m)
	}
	return list
}

// Effective returns the names of the settings that change what the server does, which has to
// apply them.
func Effective() []string { return slices.Sorted(maps.Keys(effective)) }

var effective = map[string]rule{
	"proto-max-bulk-len":        mem("536870912", 1<<20),
	"client-query-buffer-limit": mem("1073741824", 1<<20),
	"client-output-buffer-limit": {
		kind: buffers, value: "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
	},
	"tracking-table-max-keys": num("1000000", 0, maxLong),
	"maxmemory":               mem("0", 0),
	"maxmemory-clients":       {kind: share, value: "0", max: maxLong},
	"maxmemory-samples":       num("5", 1, maxInt),
	"maxmemory-policy": oneOf("noeviction", "volatile-lru", "volatile-lfu", "volatile-random",
		"volatile-ttl", "allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"),
	"store-budget-steps":                num(strconv.Itoa(engine.DefaultSteps), engine.MinSteps, engine.MaxSteps),
	"store-budget-memory":               mem("0", 0),
	"maxclients":                        num("10000", 1, math.MaxUint32),
	"timeout":                           num("0", 0, maxInt),
	"tcp-keepalive":                     num(strconv.Itoa(DefaultKeepAlive), 0, maxInt),
	"notify-keyspace-events":            {kind: flags, value: "AKE"},
	"slowlog-log-slower-than":           num("10000", -1, maxLong),
	"slowlog-max-len":                   num("128", 0, maxLong),
	"busy-reply-threshold":              num("5000", 0, maxLong),
	"latency-monitor-threshold":         num("0", 0, maxLong),
	"latency-tracking":                  flag("yes"),
	"latency-tracking-info-percentiles": {kind: percentiles, value: "50 99 99.9"},
	"loglevel":                          oneOf("notice", "debug", "verbose", "notice", "warning"),
	"enable-debug-command":              oneOf("no", "no", "yes", "local"),
	"acllog-max-len":                    num("128", 0, maxLong),
	"save":                              {kind: savePoints, value: ""},
	"min-replicas-to-write":             num("0", 0, maxInt),
	"min-replicas-max-lag":              num("10", 0, maxInt),
	"replica-priority":                  {kind: priority, value: "100"},

	// What OBJECT ENCODING tells.
	"hash-max-listpack-entries": num("512", 0, maxLong),
	"hash-max-listpack-value":   num("64", 0, maxLong),
	"zset-max-listpack-entries": num("128", 0, maxLong),
	"zset-max-listpack-value":   num("64", 0, maxLong),
	"set-max-intset-entries":    num("512", 0, maxLong),
}

// unchangeable are the settings that something else decides.
var unchangeable = map[string]rule{
	"databases":                   fixed("16", ""),
	"logfile":                     fixed("", "pingd logs to standard error: redirect that, or read journalctl -u pingd"),
	"daemonize":                   fixed("no", "let systemd start pingd"),
	"rdbchecksum":                 fixed("yes", "files always have checksums"),
	"dbfilename":                  fixed("dump.rdb", "SAVE and BGSAVE write dump.rdb in the data directory"),
	"protected-mode":              fixed("no", "start pingd without --insecure"),
	"dir":                         fixed("", "start pingd with --data"),
	"requirepass":                 fixed("", "start pingd with --secret-file, or give applications users of their own: ACL SETUSER"),
	"masterauth":                  fixed("", "nodes use the secret of --secret-file"),
	"masteruser":                  fixed("", "nodes use the secret of --secret-file"),
	"port":                        fixed("0", "start pingd with --redis-addr"),
	"bind":                        fixed("", "start pingd with --bind or --redis-addr"),
	"unixsocket":                  fixed("", "pingd listens on TCP only: --redis-addr"),
	"cluster-enabled":             fixed("no", "every node of pingd has all keys"),
	"replicaof":                   fixed("", "start pingd with --join"),
	"replica-read-only":           fixed("yes", "start pingd with --follower-writes=readonly, or forward"),
	"replica-announce-ip":         fixed("", "start pingd with --advertise"),
	"replica-announce-port":       fixed("0", "start pingd with --advertise"),
	"replica-serve-stale-data":    fixed("no", "without a leader, READONLY on a connection allows reads"),
	"repl-timeout":                fixed("60", "start pingd with --election-timeout"),
	"lfu-log-factor":              fixed("10", "it is always 10"),
	"lfu-decay-time":              fixed("1", "it is always 1"),
	"activedefrag":                fixed("no", "Active defragmentation cannot be enabled: the garbage collector does its work"),
	"stop-writes-on-bgsave-error": fixed("yes", "a write that cannot be stored is always refused: make room on the disk, or lower --store-reserve"),
}

// immaterial are the settings of how Redis does its work inside. pingd does it in its own way, and
// what a client or an operator sees is the same, or better, for each permitted value: with
// appendonly no, too, an acknowledged write is on disk. So they are stored and read back, for clients
// and test suites that set them.
var immaterial = map[string]rule{
	"list-max-listpack-size":          num("-2", -maxInt, maxInt),
	"list-compress-depth":             num("0", 0, maxInt),
	"stream-node-max-bytes":           mem("4096", 0),
	"stream-node-max-entries":         num("100", 0, maxLong),
	"hll-sparse-max-bytes":            mem("3000", 0),
	"sanitize-dump-payload":           oneOf("no", "no", "yes", "clients"),
	"hz":                              num("10", 0, maxInt),
	"activerehashing":                 flag("yes"),
	"lazyfree-lazy-eviction":          flag("no"),
	"lazyfree-lazy-expire":            flag("no"),
	"lazyfree-lazy-server-del":        flag("no"),
	"lazyfree-lazy-user-del":          flag("no"),
	"lazyfree-lazy-user-flush":        flag("no"),
	"close-on-replica-write":          flag("yes"),
	"appendonly":                      flag("yes"),
	"appendfsync":                     oneOf("always", "everysec", "always", "no"),
	"no-appendfsync-on-rewrite":       flag("no"),
	"aof-use-rdb-preamble":            flag("yes"),
	"auto-aof-rewrite-percentage":     num("100", 0, maxInt),
	"auto-aof-rewrite-min-size":       mem("67108864", 0),
	"rdbcompression":                  flag("yes"),
	"rdb-key-save-delay":              num("0", -maxInt, maxInt),
	"key-load-delay":                  num("0", -maxInt, maxInt),
	"replica-lazy-flush":              flag("no"),
	"replica-ignore-maxmemory":        flag("yes"),
	"repl-ping-replica-period":        num("10", 1, maxInt),
	"repl-backlog-size":               mem("1048576", 1),
	"repl-diskless-load":              oneOf("disabled", "disabled", "on-empty-db", "swapdb"),
	"repl-diskless-sync":              flag("yes"),
	"repl-diskless-sync-delay":        num("5", 0, maxInt),
	"cluster-replica-validity-factor": num("10", 0, maxInt),
	"cluster-replica-no-failover":     flag("no"),
}
