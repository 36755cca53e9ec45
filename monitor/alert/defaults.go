package alert

import (
	"fmt"
	"strings"
)

// preset is a built-in rule. Those of the host have the names and levels of netdata, which many
// users know.
type preset struct {
	line string
	// cause groups rules that one cause can raise together. The first of them in the list tells
	// most about it.
	cause string
	// about is the text of the alert: {s} is the subject and {v} the value. Where it names
	// neither, both follow it; {} suppresses that.
	about string
	// do is the next step, as Step reads it.
	do string
}

var defaults = []preset{
	{"visitors_cut_off: proxies.alive crit < 1 for 5s", "proxies", "no proxy answers{}", "`systemctl start pingd`, on a node with role proxy"},
	{"address_unheld: vip.*.held crit < 1 for 5s", "addresses", "no machine has the address {s}{}", "see why: `pingd status`; then on each proxy: `journalctl -u pingd -g 'virtual address'`"},
	{"address_not_moved: vip.*.move_failed crit > 0 for 2s", "addresses", "the address {s} has not moved: --vip-notify fails{}", "`pingd status` names the machine; the command's output is there: `journalctl -u pingd -g vip-notify`"},
	{"address_not_released: vip.*.release_failed warn > 0 for 5s", "addresses", "--vip-notify fails on a machine that released the address {s}{}", "see the command's output, on each proxy: `journalctl -u pingd -g vip-notify`"},
	{"all_backends_down: backends.up crit < 1 for 1s", "servers", "no server is up{}", "start the application, then see what its check says: `pingd servers`"},
	{"error_rate: requests.error_share avg 1m warn > 1 clear 0.5 if requests.errors sum 5m > 9 crit > 5 clear 2 if requests.errors sum 5m > 9 down 1m", "servers", "{v} of the answers of the last minute were errors (5xx)", "`pingd servers` shows which server they come from; `pingd explain ID` (X-Request-Id) tells what happened to one"},
	{"backend_down: backend.*.up warn < 1 for 30s", "servers", "server {s} is down", "see what its check says: `pingd servers`"},
	{"visits_gone: requests.of_usual warn < 10 if requests.usual > 1 for 2m down 1m", "visits", "only {v} of the usual visits arrive", "try the address that visitors use: DNS, firewall and load balancer are in front of pingd"},
	{"latency_p99: latency.p99 min 1m warn > 1000 clear 500 if requests.rate sum 1m > 50 crit > 5000 clear 2000 if requests.rate sum 1m > 50 down 1m", "load", "one request in a hundred takes {v}", "`pingd explain ID` (X-Request-Id) shows the slow part"},
	{"requests_queue: requests.queue min 30s warn > 0 down 30s", "load", "{v} requests wait: every server is at its maxconn", "add servers, or raise their maxconn: `pingd servers`"},
	{"maxconn_near: proxy.*.connection_share warn > 80 clear 70 crit > 95 clear 85 for 10s down 1m", "load", "proxy {s} uses {v} of the connections that it may have", "raise --proxy-maxconn and the limit of open files, or add a proxy"},

	{"no_leader: raft.has_leader crit < 1 for 2s", "stores", "the stores have no leader{}", "start the stores that are down: `systemctl start pingd`"},
	{"node_dead: nodes.dead warn > 0 for 5s", "stores", "a process of the cluster does not answer{}", "`systemctl start pingd` there; `pingd members` shows them"},
	{"quorum_at_risk: raft.margin warn < 1 crit < 0 for 5s", "stores", "stores that may still fail before writes stop: {v}", "start the one that is down, or replace it: `pingd replace OLD NEW`"},
	{"store_refuses_writes: store.*.refuses crit > 0", "space", "store {s} refuses writes for lack of memory or disk space{}", "`pingd status` names the cause; for a full disk, free space below --data on {s}: `df -h`"},
	{"stores_disagree: store.*.disputed crit > 0", "data", "the data of store {s} differs from another store's, and no majority agrees{}", "`pingd check --cluster` says what to do"},
	{"store_diverged: store.*.diverged crit > 0", "data", "the data of store {s} differs from the majority's: it rebuilds itself{}", "if this lasts, `pingd status` shows what it waits for"},
	{"store_rebuilt: store.*.rebuilt warn > 0", "data", "the data of store {s} had diverged, and was rebuilt within the last day{}", "`pingd status` shows where its old data is; test the memory of its machine"},
	{"leader_flapping: raft.failovers sum 10m warn > 2 clear 1", "elections", "the leader changed {v} times in 10 min", "look for a slow disk or a processor without time at the changes: `pingd top`; between zones raise --election-timeout"},
	{"slow_fsync: store.*.p99 avg 1m warn > 100 clear 50 crit > 500 clear 200 down 5m", "elections", "the disk of store {s} is slow: a sync of the log takes {v} (p99)", "see what else writes to its disk: `pingd top {s}`"},
	{"follower_lag: store.*.lag min 30s warn > 10000 clear 1000 down 1m", "elections", "store {s} is {v} entries behind", "compare its disk and network with the others': `pingd top {s}`"},
	{"node_restarts: node.*.restarts sum 10m warn > 3 clear 0", "restarts", "{s} restarted {v} times in 10 min", "read why on {s}: `journalctl -u pingd -n 50`"},
	{"certificate_ends: certificate.*.days warn < 14 crit < 3 for 1m", "certificate", "the certificate of {s} ends in {v}", "replace it; with --proxy-acme, the log says why the authority gave no new one"},
	{"clock_skew: node.*.skew min 1m warn > 500 clear 250 down 5m", "clock", "the clock of {s} is {v} off", "`timedatectl set-ntp true`, on {s}"},
	{"system_clock_sync_state: clock.synced warn < 1 for 17m quiet", "clock", "the clock is not synchronized{}", "`timedatectl set-ntp true`"},

	{"oom_kill: mem.oom_kills sum 30m warn > 0", "memory", "out of memory: {v} processes killed in 30 min", "`journalctl -k -g 'killed process'` names them; a store needs all its data in memory"},
	{"ram_available: mem.available_share warn < 10 clear 15 crit < 5 clear 10 for 10s down 5m", "memory", "little memory is left", "see what uses it: `pingd top`"},
	{"memory_stall: psi.memory_full avg 1m warn > 10 clear 5 down 5m", "memory", "all programs stood still for lack of memory: {v} of the last minute", "see what uses it: `pingd top`"},
	{"used_swap: swap.used_share avg 1m warn > 80 clear 70 if psi.memory_full avg 1m > 5 crit > 90 clear 80 if psi.memory_full avg 1m > 5 down 15m", "memory", "swap in use", "see what uses the memory: `pingd top`"},
	{"cgroup_oom_kill: container.*.oom_kills sum 10m warn > 0", "memory", "container {s} is out of memory: {v} processes killed", "raise its memory limit"},
	{"cgroup_ram_in_use: container.*.memory_share warn > 90 clear 80 crit > 98 clear 90 for 30s down 15m", "memory", "container {s} uses {v} of its memory limit", "raise its memory limit"},

	{"disk_space_usage: space.*.used warn > 90 clear 80 crit > 98 clear 90 if space.*.avail < 5368709120 for 1m down 15m", "space", "{s} is {v} full", "find the largest: `du -xh {s} | sort -h | tail`"},
	{"out_of_disk_space_time: space.*.hours warn < 8 clear 48 if space.*.used > 70 crit < 2 clear 24 if space.*.used > 70 for 5m down 15m", "space", "{s} will be full in {v}", "find what grows: `du -xh {s} | sort -h | tail`"},
	{"disk_inode_usage: space.*.inodes warn > 90 clear 80 crit > 98 clear 90 for 1m down 15m", "space", "{s} has used {v} of its inodes, one for each file", "find the many files: `du -x --inodes {s} | sort -n | tail`"},
	{"10min_disk_utilization: disk.*.util avg 10m warn > 98 clear 70 down 15m quiet", "disk", "disk {s} is busy {v} of the time, 10 min average", "see what writes: `pingd top`"},
	{"10min_cpu_iowait: cpu.iowait avg 10m warn > 40 clear 20 down 30m quiet", "disk", "CPU waiting for disks, 10 min average", "see what writes: `pingd top`"},

	{"10min_cpu_usage: cpu.busy avg 10m warn > 85 clear 75 crit > 95 clear 85 down 15m quiet", "cpu", "CPU busy, 10 min average", "see what uses it: `pingd top`"},
	{"load_average_15: load.15_share warn > 200 clear 175 down 15m quiet", "cpu", "the processors have {v} of the work that they can do, 15 min average", "see what runs: `pingd top`"},
	{"20min_steal_cpu: cpu.steal avg 20m warn > 10 clear 5 down 30m quiet", "cpu", "CPU time taken by other virtual machines, 20 min average", "use another machine, or a longer --election-timeout"},
	{"cgroup_10min_cpu_usage: container.*.cpu_share avg 10m warn > 95 clear 85 down 15m quiet", "cpu", "container {s} uses {v} of its CPU limit, 10 min average", "raise its CPU limit"},
	{"temperature: heat.* avg 1m warn > 97 clear 90 crit > 100 clear 95 down 5m", "heat", "{s} is hot: {v} of its critical temperature", "look at the fans, and for dust"},

	{"1m_tcp_accept_queue_overflows: tcp.listen_overflows avg 1m warn > 1 clear 0.2 down 5m", "accept", "{v} connections a second lost: an accept queue is full", "`ss -ltn` shows whose: Recv-Q above Send-Q; raise net.core.somaxconn"},
	{"1m_tcp_accept_queue_drops: tcp.listen_drops avg 1m warn > 1 clear 0.2 down 5m quiet", "accept", "{v} connections a second dropped before accept", "`ss -ltn` shows whose: Recv-Q above Send-Q; raise net.core.somaxconn"},
	{"interface_errors: net.*.errors sum 10m warn > 5 down 30m", "network", "interface {s} had {v} errors in 10 min", "check cable, switch and driver: `ethtool -S {s}`"},
	{"packets_dropped_ratio: net.*.drop_share avg 10m warn > 2 clear 0.5 if net.*.rx_packets sum 10m > 10000 down 30m quiet", "network", "interface {s} dropped {v} of its packets in 10 min", "`ethtool -S {s}`"},
	{"tcp_retransmits: tcp.retrans avg 5m warn > 5 clear 2 down 10m quiet", "network", "the network loses packets: {v} of the TCP segments were sent again, 5 min average", "check whether a link is saturated: `pingd top`"},
	{"file_descriptors: fd.share warn > 80 clear 70 crit > 95 clear 85 for 10s down 5m", "files", "{v} of the open files that the kernel allows are in use", "raise it: sysctl fs.file-max"},
	{"conntrack_usage: conntrack.share warn > 80 clear 70 crit > 95 clear 85 for 10s down 5m", "conntrack", "the kernel's table of connections is {v} full", "raise it: sysctl net.netfilter.nf_conntrack_max"},
}

// Defaults returns the built-in rules.
func Defaults() []Rule {
	rules := make([]Rule, 0, len(defaults))
	for _, d := range defaults {
		r, err := Parse(d.line)
		if err != nil {
			panic(fmt.Sprintf("rule %q: %v", d.line, err)) // every test of the package finds it
		}
		rules = append(rules, r)
	}
	return rules
}

// presetOf returns the built-in rule of that name; nil if there is none.
func presetOf(rule string) *preset {
	for i := range defaults {
		if d := &defaults[i]; strings.HasPrefix(d.line, rule+":") {
			return d
		}
	}
	return nil
}

// textOf returns the text for alerts of a rule. For a user's own rule it is the series.
func textOf(rule, series string) string {
	if d := presetOf(rule); d != nil {
		return d.about
	}
	return series
}

// Cause names what the alert has in common with others that the same fault raises. For a user's own
// rule it is the rule.
func (a *Alert) Cause() string {
	if d := presetOf(a.Rule); d != nil {
		return d.cause
	}
	return a.Rule
}

// Rank orders the alerts of a cause: the one that tells most about it first.
func (a *Alert) Rank() int {
	for i := range defaults {
		if strings.HasPrefix(defaults[i].line, a.Rule+":") {
			return i
		}
	}
	return len(defaults)
}

// Quote returns a name as one word of a shell.
func Quote(name string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-:@%+", r)
	}
	if name != "" && name[0] != '-' && strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// Do returns the next step for the operator, and the commands in it; nothing for a user's own rule.
func (a *Alert) Do() (text string, commands []string) {
	if d := presetOf(a.Rule); d != nil {
		return Step(d.do, a.Subject)
	}
	return "", nil
}

// Step returns a text in which {s} is the subject, and the commands in it, which the template has between
// backquotes.
func Step(template, subject string) (text string, commands []string) {
	for i, part := range strings.Split(template, "`") {
		part = strings.ReplaceAll(part, "{s}", Quote(subject))
		if text += part; i%2 == 1 {
			commands = append(commands, part)
		}
	}
	return text, commands
}

// With returns base with the rules of own added. A rule of own replaces the one with the
// same name, or removes it if it is off.
func With(base, own []Rule) []Rule {
	var out []Rule
	place := map[string]int{}
	for _, list := range [...][]Rule{base, own} {
		for _, r := range list {
			if i, ok := place[r.Name]; ok {
				out[i] = r
				continue
			}
			place[r.Name] = len(out)
			out = append(out, r)
		}
	}
	kept := out[:0]
	for _, r := range out {
		if !r.Off {
			kept = append(kept, r)
		}
	}
	return kept
}
