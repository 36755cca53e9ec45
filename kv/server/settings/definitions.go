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

// A rule holds the default and the valid values of a setting. The following functions build rules.
// Their first argument is the default value, and the others are the bounds or the permitted words.
func integerRule(value string, low, high int64) rule {
	return rule{kind: kindInteger, defaultValue: value, min: low, max: high}
}

func memoryRule(value string, low int64) rule {
	return rule{kind: kindMemory, defaultValue: value, min: low, max: math.MaxInt64}
}

func boolRule(value string) rule { return rule{kind: kindBool, defaultValue: value} }

// fixedRule describes a setting that cannot be changed. The error for CONFIG SET includes hint.
func fixedRule(value, hint string) rule {
	return rule{kind: kindImmutable, defaultValue: value, hint: hint}
}

func enumRule(value string, words ...string) rule {
	return rule{kind: kindEnum, defaultValue: value, words: words}
}

// DefaultKeepAlive is the value of tcp-keepalive that corresponds to Go's default for accepted
// connections: the kernel closes a connection after 150 seconds without a response.
const DefaultKeepAlive = 75

const (
	maxInt  = math.MaxInt32
	maxLong = math.MaxInt64
)

// rules describes every setting, by name.
var rules = mergeRules(effective, unchangeable, ignored)

func mergeRules(all ...map[string]rule) map[string]rule {
	list := map[string]rule{}
	for _, m := range all {
		maps.Copy(list, m)
	}
	return list
}

// Effective returns the names of the settings that the server must apply when they change.
func Effective() []string { return slices.Sorted(maps.Keys(effective)) }

// effective lists the settings that change the server's behaviour.
var effective = map[string]rule{
	"proto-max-bulk-len":        memoryRule("536870912", 1<<20),
	"client-query-buffer-limit": memoryRule("1073741824", 1<<20),
	"client-output-buffer-limit": {
		kind: kindBufferLimits, defaultValue: "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60",
	},
	"tracking-table-max-keys": integerRule("1000000", 0, maxLong),
	"maxmemory":               memoryRule("0", 0),
	"maxmemory-clients":       {kind: kindMemoryOrPercent, defaultValue: "0", max: maxLong},
	"maxmemory-samples":       integerRule("5", 1, maxInt),
	"maxmemory-policy": enumRule("noeviction", "volatile-lru", "volatile-lfu", "volatile-random",
		"volatile-ttl", "allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"),
	"store-budget-steps":                integerRule(strconv.Itoa(engine.DefaultSteps), engine.MinSteps, engine.MaxSteps),
	"store-budget-memory":               memoryRule("0", 0),
	"maxclients":                        integerRule("10000", 1, math.MaxUint32),
	"timeout":                           integerRule("0", 0, maxInt),
	"tcp-keepalive":                     integerRule(strconv.Itoa(DefaultKeepAlive), 0, maxInt),
	"notify-keyspace-events":            {kind: kindEventFlags, defaultValue: "AKE"},
	"slowlog-log-slower-than":           integerRule("10000", -1, maxLong),
	"slowlog-max-len":                   integerRule("128", 0, maxLong),
	"busy-reply-threshold":              integerRule("5000", 0, maxLong),
	"latency-monitor-threshold":         integerRule("0", 0, maxLong),
	"latency-tracking":                  boolRule("yes"),
	"latency-tracking-info-percentiles": {kind: kindPercentiles, defaultValue: "50 99 99.9"},
	"loglevel":                          enumRule("notice", "debug", "verbose", "notice", "warning"),
	"enable-debug-command":              enumRule("no", "no", "yes", "local"),
	"acllog-max-len":                    integerRule("128", 0, maxLong),
	"save":                              {kind: kindSavePoints, defaultValue: ""},
	"min-replicas-to-write":             integerRule("0", 0, maxInt),
	"min-replicas-max-lag":              integerRule("10", 0, maxInt),
	"replica-priority":                  {kind: kindPriority, defaultValue: "100"},

	// These thresholds affect only the reply to OBJECT ENCODING.
	"hash-max-listpack-entries": integerRule("512", 0, maxLong),
	"hash-max-listpack-value":   integerRule("64", 0, maxLong),
	"zset-max-listpack-entries": integerRule("128", 0, maxLong),
	"zset-max-listpack-value":   integerRule("64", 0, maxLong),
	"set-max-intset-entries":    integerRule("512", 0, maxLong),
}

// unchangeable lists the settings that are determined by pingd's flags or by its design.
var unchangeable = map[string]rule{
	"databases":                   fixedRule("16", ""),
	"logfile":                     fixedRule("", "pingd logs to standard error: redirect that, or read journalctl -u pingd"),
	"daemonize":                   fixedRule("no", "let systemd start pingd"),
	"rdbchecksum":                 fixedRule("yes", "files always have checksums"),
	"dbfilename":                  fixedRule("dump.rdb", "SAVE and BGSAVE write dump.rdb in the data directory"),
	"protected-mode":              fixedRule("no", "start pingd without --insecure"),
	"dir":                         fixedRule("", "start pingd with --data"),
	"requirepass":                 fixedRule("", "start pingd with --secret-file, or create users for applications with ACL SETUSER"),
	"masterauth":                  fixedRule("", "nodes authenticate with the secret in --secret-file"),
	"masteruser":                  fixedRule("", "nodes authenticate with the secret in --secret-file"),
	"port":                        fixedRule("0", "start pingd with --redis-addr"),
	"bind":                        fixedRule("", "start pingd with --bind or --redis-addr"),
	"unixsocket":                  fixedRule("", "pingd listens on TCP only: --redis-addr"),
	"cluster-enabled":             fixedRule("no", "every pingd node holds all keys"),
	"replicaof":                   fixedRule("", "start pingd with --join"),
	"replica-read-only":           fixedRule("yes", "start pingd with --follower-writes=readonly, or forward"),
	"replica-announce-ip":         fixedRule("", "start pingd with --advertise"),
	"replica-announce-port":       fixedRule("0", "start pingd with --advertise"),
	"replica-serve-stale-data":    fixedRule("no", "send READONLY on a connection to allow reads without a leader"),
	"repl-timeout":                fixedRule("60", "start pingd with --election-timeout"),
	"lfu-log-factor":              fixedRule("10", "it is always 10"),
	"lfu-decay-time":              fixedRule("1", "it is always 1"),
	"activedefrag":                fixedRule("no", "Active defragmentation cannot be enabled: pingd uses a garbage collector"),
	"stop-writes-on-bgsave-error": fixedRule("yes", "a write that cannot be stored is always rejected: free disk space or lower --store-reserve"),
}

// ignored lists the settings that tune Redis internals. pingd works differently, and behaves at
// least as well as Redis would with any valid value. For example, an acknowledged write is on disk
// even with "appendonly no". The values are stored and can be read back, for the sake of clients
// and test suites that set them.
var ignored = map[string]rule{
	"list-max-listpack-size":          integerRule("-2", -maxInt, maxInt),
	"list-compress-depth":             integerRule("0", 0, maxInt),
	"stream-node-max-bytes":           memoryRule("4096", 0),
	"stream-node-max-entries":         integerRule("100", 0, maxLong),
	"hll-sparse-max-bytes":            memoryRule("3000", 0),
	"sanitize-dump-payload":           enumRule("no", "no", "yes", "clients"),
	"hz":                              integerRule("10", 0, maxInt),
	"activerehashing":                 boolRule("yes"),
	"lazyfree-lazy-eviction":          boolRule("no"),
	"lazyfree-lazy-expire":            boolRule("no"),
	"lazyfree-lazy-server-del":        boolRule("no"),
	"lazyfree-lazy-user-del":          boolRule("no"),
	"lazyfree-lazy-user-flush":        boolRule("no"),
	"close-on-replica-write":          boolRule("yes"),
	"appendonly":                      boolRule("yes"),
	"appendfsync":                     enumRule("always", "everysec", "always", "no"),
	"no-appendfsync-on-rewrite":       boolRule("no"),
	"aof-use-rdb-preamble":            boolRule("yes"),
	"auto-aof-rewrite-percentage":     integerRule("100", 0, maxInt),
	"auto-aof-rewrite-min-size":       memoryRule("67108864", 0),
	"rdbcompression":                  boolRule("yes"),
	"rdb-key-save-delay":              integerRule("0", -maxInt, maxInt),
	"key-load-delay":                  integerRule("0", -maxInt, maxInt),
	"replica-lazy-flush":              boolRule("no"),
	"replica-ignore-maxmemory":        boolRule("yes"),
	"repl-ping-replica-period":        integerRule("10", 1, maxInt),
	"repl-backlog-size":               memoryRule("1048576", 1),
	"repl-diskless-load":              enumRule("disabled", "disabled", "on-empty-db", "swapdb"),
	"repl-diskless-sync":              boolRule("yes"),
	"repl-diskless-sync-delay":        integerRule("5", 0, maxInt),
	"cluster-replica-validity-factor": integerRule("10", 0, maxInt),
	"cluster-replica-no-failover":     boolRule("no"),
}
