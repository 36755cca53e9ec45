package server

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"pingd/kv/resp"
)

// This file formats the sections of INFO from an infoData, which holds the node's statistics as of
// the call. Many fields have constant values: they describe features that pingd lacks, and exist
// because tools expect them.

// writeField writes one line of INFO.
func writeField(b *strings.Builder, name string, value any) { fmt.Fprintf(b, "%s:%v\r\n", name, value) }

// writeFields writes several lines of INFO from alternating names and values.
func writeFields(b *strings.Builder, fields ...any) {
	for i := 0; i < len(fields); i += 2 {
		writeField(b, fields[i].(string), fields[i+1])
	}
}

// lruClockMask cuts a Unix time down to the 24 bits of Redis's LRU clock.
const lruClockMask = 1<<24 - 1

func (d *infoData) infoServer(b *strings.Builder) {
	up := time.Since(d.started)
	writeFields(b, "redis_version", resp.RedisVersion, "redis_git_sha1", "00000000", "redis_git_dirty", 0, "redis_build_id", "0",
		"redis_mode", "standalone", "pingd_version", programVersion(), "pingd_name", d.name,
		"os", osDescription(), "arch_bits", strconv.IntSize, "monotonic_clock", "go", "multiplexing_api", "goroutines",
		"go_version", runtime.Version(), "process_id", os.Getpid(), "process_supervised", "no", "run_id", d.runID,
		"tcp_port", d.setting("port"), "server_time_usec", time.Now().UnixMicro(),
		"uptime_in_seconds", int64(up.Seconds()), "uptime_in_days", int64(up.Hours()/24), "hz", d.setting("hz"),
		"configured_hz", d.setting("hz"), "lru_clock", time.Now().Unix()&lruClockMask, "executable", executable(),
		"config_file", "", "io_threads_active", 0)
}

func executable() string {
	path, err := os.Executable()
	if err != nil {
		return "pingd"
	}
	return path
}

func (d *infoData) infoClients(b *strings.Builder) {
	writeFields(b, "connected_clients", d.clients, "cluster_connections", 0, "maxclients", d.maxClients,
		"client_recent_max_input_buffer", 0, "client_recent_max_output_buffer", 0, "blocked_clients", d.blocked,
		"tracking_clients", d.tracking.Clients, "pubsub_clients", d.pubSubClients, "clients_in_timeout_table", 0)
}

func (d *infoData) infoMemory(b *strings.Builder) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	data, rss := uint64(d.data.Bytes), m.Sys-m.HeapReleased
	peak := max(m.HeapSys, data)
	limit, _ := strconv.ParseUint(d.setting("maxmemory"), 10, 64)
	total := hostMemory()
	// used_memory is the figure that maxmemory limits: the size of the data, without garbage that
	// Go has yet to collect.
	writeFields(b, "used_memory", data, "used_memory_human", humanBytes(data), "used_memory_rss", rss,
		"used_memory_rss_human", humanBytes(rss), "used_memory_peak", peak, "used_memory_peak_human", humanBytes(peak),
		"used_memory_peak_perc", formatPercent(data, peak), "used_memory_overhead", 0, "used_memory_startup", 0,
		"used_memory_dataset", data, "used_memory_dataset_perc", "100.00%",
		"allocator_allocated", m.HeapAlloc, "allocator_active", m.HeapInuse, "allocator_resident", rss,
		"total_system_memory", total, "total_system_memory_human", humanBytes(total),
		"used_memory_lua", 0, "used_memory_vm_eval", 0, "used_memory_scripts_eval", d.data.ScriptMem, "number_of_cached_scripts", d.data.Scripts,
		"number_of_functions", d.data.Functions, "number_of_libraries", d.data.Libraries,
		"used_memory_functions", d.data.FunctionMem, "used_memory_scripts", d.data.ScriptMem+d.data.FunctionMem,
		"maxmemory", limit, "maxmemory_human", humanBytes(limit), "maxmemory_policy", d.setting("maxmemory-policy"),
		"mem_fragmentation_ratio", fmt.Sprintf("%.2f", float64(rss)/float64(max(m.HeapAlloc, 1))),
		"mem_fragmentation_bytes", int64(rss)-int64(m.HeapAlloc), "mem_not_counted_for_evict", 0,
		"mem_replication_backlog", 0, "mem_clients_slaves", 0, "mem_clients_normal", 0, "mem_aof_buffer", 0,
		"mem_allocator", "go", "active_defrag_running", 0, "lazyfree_pending_objects", 0, "lazyfreed_objects", 0)
}

func formatPercent(part, total uint64) string {
	return fmt.Sprintf("%.2f%%", 100*float64(part)/float64(max(total, 1)))
}

func humanBytes(n uint64) string {
	const k = 1024.0
	switch f := float64(n); {
	case f < k:
		return fmt.Sprintf("%dB", n)
	case f < k*k:
		return fmt.Sprintf("%.2fK", f/k)
	case f < k*k*k:
		return fmt.Sprintf("%.2fM", f/k/k)
	default:
		return fmt.Sprintf("%.2fG", f/k/k/k)
	}
}

// infoPersistence writes the section Persistence. The AOF fields describe the Raft log, with the
// snapshot as its base. The RDB fields describe the files of SAVE and BGSAVE, which durability does
// not depend on.
func (d *infoData) infoPersistence(b *strings.Builder) {
	running, status := 0, "ok"
	current, took := -1, -1 // seconds of the running and of the latest save; -1 if there is none
	if d.saves.running {
		running, current = 1, int(d.saves.current.Seconds())
	}
	if d.saves.failed {
		status = "err"
	}
	if d.saves.took >= 0 {
		took = int(d.saves.took.Seconds())
	}
	writeFields(b, "loading", 0, "async_loading", 0, "current_cow_peak", 0, "current_cow_size", 0, "current_cow_size_age", 0,
		"current_fork_perc", "0.00", "current_save_keys_processed", 0, "current_save_keys_total", 0,
		"rdb_changes_since_last_save", d.saves.changes, "rdb_bgsave_in_progress", running, "rdb_last_save_time", d.lastSave,
		"rdb_last_bgsave_status", status, "rdb_last_bgsave_time_sec", took, "rdb_current_bgsave_time_sec", current,
		"rdb_saves", d.saves.succeeded, "rdb_last_cow_size", 0, "rdb_last_load_keys_expired", 0, "rdb_last_load_keys_loaded", 0,
		"aof_enabled", 1, "aof_rewrite_in_progress", 0, "aof_rewrite_scheduled", 0, "aof_last_rewrite_time_sec", -1,
		"aof_current_rewrite_time_sec", -1, "aof_last_bgrewrite_status", "ok", "aof_rewrites", 0,
		"aof_last_write_status", "ok", "aof_last_cow_size", 0, "aof_current_size", d.raft.SnapBytes+d.raft.LogBytes,
		"aof_base_size", d.raft.SnapBytes, "aof_pending_rewrite", 0, "aof_buffer_length", 0, "aof_pending_bio_fsync", 0,
		"aof_delayed_fsync", 0)
}

func (d *infoData) infoStats(b *strings.Builder) {
	writeFields(b, "total_connections_received", d.accepted, "total_commands_processed", d.commands,
		"instantaneous_ops_per_sec", d.rates.commands, "total_net_input_bytes", d.bytesIn,
		"total_net_output_bytes", d.bytesOut, "total_net_repl_input_bytes", 0, "total_net_repl_output_bytes", 0,
		"instantaneous_input_kbps", fmt.Sprintf("%.2f", d.rates.inKiB),
		"instantaneous_output_kbps", fmt.Sprintf("%.2f", d.rates.outKiB),
		"rejected_connections", d.rejected, "sync_full", 0, "sync_partial_ok", 0, "sync_partial_err", 0,
		"client_output_buffer_limit_disconnections", d.cut, "expired_keys", d.engineCounters.Expired, "expired_subkeys", d.engineCounters.ExpiredField, "evicted_keys", d.engineCounters.Evicted,
		"evicted_clients", 0, "keyspace_hits", d.engineCounters.Hits, "keyspace_misses", d.engineCounters.Misses,
		"pubsub_channels", d.channels, "pubsub_patterns", d.patterns, "pubsubshard_channels", d.shards,
		"latest_fork_usec", 0, "total_forks", 0, "migrate_cached_sockets", 0, "slave_expires_tracked_keys", 0,
		"tracking_total_keys", d.tracking.Keys, "tracking_total_items", d.tracking.Items,
		"tracking_total_prefixes", d.tracking.Prefixes, "unexpected_error_replies", 0, "total_error_replies", d.errors,
		"dump_payload_sanitizations", 0)
}

func (d *infoData) infoCPU(b *strings.Builder) {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return
	}
	writeFields(b, "used_cpu_sys", fmt.Sprintf("%d.%06d", u.Stime.Sec, u.Stime.Usec),
		"used_cpu_user", fmt.Sprintf("%d.%06d", u.Utime.Sec, u.Utime.Usec),
		"used_cpu_sys_children", "0.000000", "used_cpu_user_children", "0.000000")
}

func (d *infoData) infoCommands(b *strings.Builder) {
	slices.SortFunc(d.calls, func(x, y commandStats) int { return strings.Compare(x.name, y.name) })
	for _, c := range d.calls {
		if c.calls+c.rejected == 0 {
			continue
		}
		us := float64(c.took.Microseconds())
		writeField(b, "cmdstat_"+c.name, fmt.Sprintf("calls=%d,usec=%.0f,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			c.calls, us, us/float64(max(c.calls, 1)), c.rejected, c.failed))
	}
}

// infoLatencies writes the percentiles of each command's duration that the setting
// latency-tracking-info-percentiles selects.
func (d *infoData) infoLatencies(b *strings.Builder) {
	if d.setting("latency-tracking") != "yes" {
		return
	}
	for _, c := range d.calls {
		if c.durations.calls() == 0 || len(d.percentiles) == 0 {
			continue
		}
		var list []string
		for _, p := range d.percentiles {
			list = append(list, fmt.Sprintf("p%s=%d.000", strconv.FormatFloat(p, 'f', -1, 64), c.durations.percentile(p)))
		}
		writeField(b, "latency_percentiles_usec_"+c.name, strings.Join(list, ","))
	}
}

func (d *infoData) infoErrors(b *strings.Builder) {
	counts := d.errorCodes
	codes := make([]string, 0, len(counts))
	for code := range counts {
		codes = append(codes, code)
	}
	slices.Sort(codes)
	for _, code := range codes {
		writeField(b, "errorstat_"+code, fmt.Sprintf("count=%d", counts[code]))
	}
}

func (d *infoData) infoKeyspace(b *strings.Builder) {
	st := d.data
	for db := range st.Keys {
		if st.Keys[db] > 0 {
			line := fmt.Sprintf("keys=%d,expires=%d,avg_ttl=0", st.Keys[db], st.Expires[db])
			if n := st.Fields[db]; n > 0 { // a field of Redis 7.4, omitted unless it is needed
				line += fmt.Sprintf(",subexpiry=%d", n)
			}
			writeField(b, fmt.Sprintf("db%d", db), line)
		}
	}
}

// hasEtcd reports whether the cluster has an etcd keyspace, whose revision is at least 1.
func (d *infoData) hasEtcd() bool { return d.data.Etcd.Revision > 0 }

func (d *infoData) infoEtcd(b *strings.Builder) {
	st := d.data.Etcd
	writeField(b, "etcd_revision", st.Revision)
	writeField(b, "etcd_compacted_revision", st.Compacted)
	writeField(b, "etcd_keys", st.Keys)
	writeField(b, "etcd_bridged_keys", st.BridgedKeys)
	writeField(b, "etcd_leases", st.Leases)
	writeField(b, "etcd_data_bytes", st.Bytes)
	writeField(b, "etcd_history_bytes", st.HistoryBytes)
	writeField(b, "etcd_quota_bytes", st.Quota)
}
