package importer

import (
	"net"
	"strings"
)

// redisNeedless are settings of Redis and Sentinel that pingd does not need: it behaves so, or
// has nothing to set.
var redisNeedless = words(`daemonize pidfile supervised databases always-show-logo set-proc-title proc-title-template syslog-enabled syslog-ident
	syslog-facility crash-log-enabled crash-memcheck-enabled enable-protected-configs enable-debug-command enable-module-command
	protected-mode timeout tcp-keepalive tcp-backlog unixsocketperm save stop-writes-on-bgsave-error rdbcompression rdbchecksum
	rdb-del-sync-files dbfilename appendonly appendfilename appenddirname appendfsync no-appendfsync-on-rewrite auto-aof-rewrite-percentage
	auto-aof-rewrite-min-size aof-load-truncated aof-use-rdb-preamble aof-timestamp-enabled aof-rewrite-incremental-fsync
	rdb-save-incremental-fsync replica-serve-stale-data slave-serve-stale-data repl-diskless-sync repl-diskless-sync-delay
	repl-diskless-sync-max-replicas repl-diskless-load repl-disable-tcp-nodelay repl-backlog-size repl-backlog-ttl repl-timeout repl-ping-replica-period
	repl-ping-slave-period replica-priority slave-priority min-replicas-to-write min-replicas-max-lag min-slaves-to-write
	min-slaves-max-lag lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del replica-lazy-flush slave-lazy-flush lazyfree-lazy-user-del
	lazyfree-lazy-user-flush oom-score-adj oom-score-adj-values disable-thp activerehashing hz dynamic-hz jemalloc-bg-thread
	activedefrag io-threads io-threads-do-reads maxmemory-samples maxmemory-eviction-tenacity replica-ignore-maxmemory active-expire-effort
	acllog-max-len acl-pubsub-default client-query-buffer-limit proto-max-bulk-len lua-time-limit busy-reply-threshold
	shutdown-timeout shutdown-on-sigint shutdown-on-sigterm tracking-table-max-keys latency-tracking latency-monitor-threshold locale-collate
	list-compress-depth`)

// redisLive are settings that CONFIG SET changes in a running cluster.
var redisLive = words(`slowlog-log-slower-than slowlog-max-len notify-keyspace-events client-output-buffer-limit maxclients
	hash-max-ziplist-entries hash-max-ziplist-value hash-max-listpack-entries hash-max-listpack-value list-max-ziplist-size list-max-listpack-size
	set-max-intset-entries set-max-listpack-entries set-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value zset-max-listpack-entries
	zset-max-listpack-value hll-sparse-max-bytes stream-node-max-bytes stream-node-max-entries`)

// redisSame are settings with a counterpart that takes the same value.
var redisSame = map[string]string{
	"dir": "data", "tls-cert-file": "tls-cert", "tls-key-file": "tls-key", "tls-ca-cert-file": "tls-ca", "tls-auth-clients": "tls-auth-clients",
	"maxmemory": "store-maxmemory", "maxmemory-policy": "store-maxmemory-policy",
}

func words(s string) map[string]bool {
	set := map[string]bool{}
	for w := range strings.FieldsSeq(s) {
		set[w] = true
	}
	return set
}

func translateRedis(r *Result, text string) {
	r.set("role", map[Kind]string{Redis: "store", Sentinel: "sentinel"}[r.Kind])
	var joins []string
	for _, d := range lines(text) {
		key := strings.ToLower(d.words[0])
		switch {
		case key == "sentinel":
			joins = append(joins, sentinel(r, d)...)
		case redisNeedless[key]:
		case redisSame[key] != "":
			r.set(redisSame[key], d.arg(1))
		case key == "port" || key == "tls-port":
			if d.arg(1) != "0" {
				r.set(map[Kind]string{Redis: "redis-addr", Sentinel: "sentinel-addr"}[r.Kind], ":"+d.arg(1))
			}
		case key == "bind":
			bind(r, d)
		case key == "loglevel":
			r.set("log-level", map[string]string{"debug": "debug", "verbose": "info", "notice": "info", "warning": "warn"}[d.arg(1)])
		case key == "logfile":
			if d.arg(1) != "" {
				r.miss(d.place, d.text(), "pingd logs to standard error: journalctl -u pingd, or 2>> "+d.arg(1))
			}
		case key == "replicaof" || key == "slaveof":
			joins = append(joins, net.JoinHostPort(d.arg(1), d.arg(2)))
		case key == "replica-read-only" || key == "slave-read-only":
			if d.arg(1) == "yes" && len(joins) > 0 {
				r.set("follower-writes", "readonly")
			}
		case key == "requirepass" || key == "masterauth":
			r.miss(d.place, d.words[0]+" ...", "passwords stand in files: app-secret-file = FILE for applications, secret-file = FILE for the nodes")
		case key == "user" || key == "aclfile":
			r.miss(d.place, d.text(), "the store keeps users: redis-cli ACL SETUSER with the same rules, once")
		case key == "rename-command":
			r.miss(d.place, d.text(), "commands keep their names; users can be kept from one: ACL SETUSER NAME -"+strings.ToLower(d.arg(1)))
		case redisLive[key]:
			r.miss(d.place, d.text(), "set it in the running cluster: redis-cli CONFIG SET "+d.text())
		case key == "include":
			r.miss(d.place, d.text(), "another file: pingd import "+d.arg(1))
		case key == "loadmodule" || strings.HasPrefix(key, "cluster-"):
			r.miss(d.place, d.text(), "there are neither modules nor Redis Cluster")
		default:
			r.miss(d.place, d.text(), "there is no such setting")
		}
	}
	if len(joins) > 0 {
		r.set("join", strings.Join(joins, ","))
	}
}

// bind translates the addresses of Redis; pingd has one host for all listeners.
func bind(r *Result, d directive) {
	host := ""
	for _, w := range d.from(1) {
		switch w = strings.TrimPrefix(w, "-"); w {
		case "127.0.0.1", "::1", "localhost":
			if host == "" {
				host = "127.0.0.1"
			}
		case "*", "0.0.0.0", "::", "::*":
			host = "0.0.0.0"
		default:
			if host == "" || host == "127.0.0.1" {
				host = w
			} else if host != w {
				host = "0.0.0.0"
			}
		}
	}
	if host != "" {
		r.set("bind", host)
	}
}

// sentinel translates a line of Sentinel, and returns the store that it names.
func sentinel(r *Result, d directive) (join []string) {
	switch strings.ToLower(d.arg(1)) {
	case "monitor":
		r.set("master-name", d.arg(2))
		return []string{net.JoinHostPort(d.arg(3), d.arg(4))}
	case "announce-ip":
		r.set("advertise", d.arg(2))
	case "auth-pass", "auth-user", "sentinel-pass", "sentinel-user":
		r.miss(d.place, "sentinel "+d.arg(1)+" ...", "passwords stand in files: secret-file = FILE")
	case "notification-script", "client-reconfig-script":
		r.miss(d.place, d.text(), "no script runs at a fail-over; the monitor sends alerts: monitor-webhook = URL")
	case "down-after-milliseconds", "parallel-syncs", "failover-timeout", "myid", "config-epoch", "leader-epoch", "current-epoch", "known-replica",
		"known-slave", "known-sentinel", "deny-scripts-reconfig", "resolve-hostnames", "announce-hostnames", "master-reboot-down-after-period":
	default:
		r.miss(d.place, d.text(), "there is no such setting")
	}
	return nil
}
