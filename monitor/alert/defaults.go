package alert

import (
	"fmt"
	"strings"
)

// builtinRule is a default rule with its texts. The rules for hosts use netdata's names and
// thresholds, which many users know.
type builtinRule struct {
	// in the syntax of Parse
	definition string
	// cause groups the rules that one fault can trigger together. Within a group, rules that come
	// earlier in the list are more informative.
	cause string
	// text is the text of the alert, in which {s} stands for the subject and {v} for the value. If
	// the text has no placeholder, the subject and the value are appended. An empty {} prevents
	// that.
	text string
	// nextStep is the recommended action, as a template for ExpandStep. Shell commands are in
	// backquotes.
	nextStep string
}

// defaults lists the built-in rules. Each row is the definition, the cause, the text and the next
// step. The package comment describes the syntax of a definition.
var defaults = []builtinRule{
	{"visitors_cut_off: proxies.alive crit < 1 for 5s", "proxies", "no proxy is responding{}", "run `systemctl start pingd` on a node with the proxy role"},
	{"address_unheld: vip.*.held crit < 1 for 5s", "addresses", "no machine holds the address {s}{}", "find the reason with `pingd status`, then on each proxy with `journalctl -u pingd -g 'virtual address'`"},
	{"address_not_moved: vip.*.move_failed crit > 0 for 2s", "addresses", "the address {s} has not moved: --vip-notify fails{}", "find the machine with `pingd status`, and read the command's output there with `journalctl -u pingd -g vip-notify`"},
	{"address_not_released: vip.*.release_failed warn > 0 for 5s", "addresses", "--vip-notify fails on a machine that released the address {s}{}", "read the command's output on each proxy with `journalctl -u pingd -g vip-notify`"},
	{"all_backends_down: backends.up crit < 1 for 1s", "servers", "no backend is up{}", "start the application, then see its health check result in `pingd servers`"},
	{"error_rate: requests.error_share avg 1m warn > 1 clear 0.5 if requests.errors sum 5m > 9 crit > 5 clear 2 if requests.errors sum 5m > 9 down 1m", "servers", "{v} of the responses in the last minute were errors (5xx)", "find the failing backend with `pingd servers`; trace one request with `pingd explain ID` (from X-Request-Id)"},
	{"backend_down: backend.*.up warn < 1 for 30s", "servers", "backend {s} is down", "see its health check result in `pingd servers`"},
	{"visits_gone: requests.of_usual warn < 10 if requests.usual > 1 for 2m down 1m", "visits", "traffic has dropped to {v} of its usual level", "try the public address, and check DNS, firewall and any load balancer in front of pingd"},
	{"latency_p99: latency.p99 min 1m warn > 1000 clear 500 if requests.rate sum 1m > 50 crit > 5000 clear 2000 if requests.rate sum 1m > 50 down 1m", "load", "p99 latency is {v}", "find the slow step with `pingd explain ID` (from X-Request-Id)"},
	{"requests_queue: requests.queue min 30s warn > 0 down 30s", "load", "{v} requests are queued: every backend is at its maxconn", "add backends or raise their maxconn; see `pingd servers`"},
	{"maxconn_near: proxy.*.connection_share warn > 80 clear 70 crit > 95 clear 85 for 10s down 1m", "load", "proxy {s} is at {v} of its connection limit", "raise --proxy-maxconn and the open file limit, or add a proxy"},

	{"no_leader: raft.has_leader crit < 1 for 2s", "stores", "the stores have no leader{}", "start the stores that are down: `systemctl start pingd`"},
	{"node_dead: nodes.dead warn > 0 for 5s", "stores", "a node is not responding{}", "run `systemctl start pingd` on that node; `pingd members` lists the nodes"},
	{"quorum_at_risk: raft.margin warn < 1 crit < 0 for 5s", "stores", "quorum at risk: the number of further store failures that can be tolerated is {v}", "start the store that is down, or replace it: `pingd replace OLD NEW`"},
	{"store_refuses_writes: store.*.refuses crit > 0", "space", "store {s} refuses writes for lack of memory or disk space{}", "`pingd status` names the cause; for a full disk, free space below --data on {s}: `df -h`"},
	{"etcd_quota: etcd.quota_share warn > 80 clear 75 crit > 95 clear 90 down 1m", "etcd", "the etcd keys use {v} of their quota", "delete etcd keys that are no longer needed, or raise --etcd-quota on the stores"},
	{"stores_disagree: store.*.disputed crit > 0", "data", "the data of store {s} differs from another store's, and no majority agrees{}", "`pingd check --cluster` explains how to fix it"},
	{"store_diverged: store.*.diverged crit > 0", "data", "the data of store {s} differs from the majority and is being rebuilt{}", "if this persists, `pingd status` shows what the store is waiting for"},
	{"store_rebuilt: store.*.rebuilt warn > 0", "data", "the data of store {s} had diverged, and was rebuilt within the last day{}", "`pingd status` shows where its old data is; test the memory of its machine"},
	{"leader_flapping: raft.failovers sum 10m warn > 2 clear 1", "elections", "the leader changed {v} times in 10 min", "look for a slow disk or an overloaded CPU with `pingd top`; if the stores are in different zones, raise --election-timeout"},
	{"slow_fsync: store.*.p99 avg 1m warn > 100 clear 50 crit > 500 clear 200 down 5m", "elections", "the disk of store {s} is slow: fsync of the log takes {v} (p99)", "see what else writes to its disk: `pingd top {s}`"},
	{"follower_lag: store.*.lag min 30s warn > 10000 clear 1000 down 1m", "elections", "store {s} is {v} entries behind", "compare its disk and network with the other stores: `pingd top {s}`"},
	{"node_restarts: node.*.restarts sum 10m warn > 3 clear 0", "restarts", "{s} restarted {v} times in 10 min", "read the log on {s}: `journalctl -u pingd -n 50`"},
	{"certificate_ends: certificate.*.days warn < 14 crit < 3 for 1m", "certificate", "the certificate for {s} expires in {v}", "replace it; with --proxy-acme, the log says why the CA did not renew it"},
	{"clock_skew: node.*.skew min 1m warn > 500 clear 250 down 5m", "clock", "the clock of {s} is off by {v}", "run `timedatectl set-ntp true` on {s}"},
	{"system_clock_sync_state: clock.synced warn < 1 for 17m quiet", "clock", "the clock is not synchronized{}", "`timedatectl set-ntp true`"},

	{"oom_kill: mem.oom_kills sum 30m warn > 0", "memory", "out of memory: {v} processes killed in 30 min", "`journalctl -k -g 'killed process'` lists them; a store needs enough memory for all its data"},
	{"ram_available: mem.available_share warn < 10 clear 15 crit < 5 clear 10 for 10s down 5m", "memory", "available memory is low", "see what uses it: `pingd top`"},
	{"memory_stall: psi.memory_full avg 1m warn > 10 clear 5 down 5m", "memory", "memory pressure: all tasks were stalled for {v} of the last minute", "see what uses it: `pingd top`"},
	{"used_swap: swap.used_share avg 1m warn > 80 clear 70 if psi.memory_full avg 1m > 5 crit > 90 clear 80 if psi.memory_full avg 1m > 5 down 15m", "memory", "swap in use", "see what uses the memory: `pingd top`"},
	{"cgroup_oom_kill: container.*.oom_kills sum 10m warn > 0", "memory", "container {s} is out of memory: {v} processes killed", "raise its memory limit"},
	{"cgroup_ram_in_use: container.*.memory_share warn > 90 clear 80 crit > 98 clear 90 for 30s down 15m", "memory", "container {s} uses {v} of its memory limit", "raise its memory limit"},

	{"disk_space_usage: space.*.used warn > 90 clear 80 crit > 98 clear 90 if space.*.avail < 5368709120 for 1m down 15m", "space", "{s} is {v} full", "find the largest directories: `du -xh {s} | sort -h | tail`"},
	{"out_of_disk_space_time: space.*.hours warn < 8 clear 48 if space.*.used > 70 crit < 2 clear 24 if space.*.used > 70 for 5m down 15m", "space", "{s} will be full in {v}", "find what is growing: `du -xh {s} | sort -h | tail`"},
	{"disk_inode_usage: space.*.inodes warn > 90 clear 80 crit > 98 clear 90 for 1m down 15m", "space", "{s} has used {v} of its inodes", "find the directories with the most files: `du -x --inodes {s} | sort -n | tail`"},
	{"10min_disk_utilization: disk.*.util avg 10m warn > 98 clear 70 down 15m quiet", "disk", "disk {s} is busy {v} of the time, 10 min average", "see what writes: `pingd top`"},
	{"10min_cpu_iowait: cpu.iowait avg 10m warn > 40 clear 20 down 30m quiet", "disk", "CPU waiting for disks, 10 min average", "see what writes: `pingd top`"},

	{"10min_cpu_usage: cpu.busy avg 10m warn > 85 clear 75 crit > 95 clear 85 down 15m quiet", "cpu", "CPU busy, 10 min average", "see what uses it: `pingd top`"},
	{"load_average_15: load.15_share warn > 200 clear 175 down 15m quiet", "cpu", "CPU overloaded: the 15 min load average is {v} of the number of cores", "see what is running: `pingd top`"},
	{"20min_steal_cpu: cpu.steal avg 20m warn > 10 clear 5 down 30m quiet", "cpu", "CPU steal time, 20 min average", "use another machine, or a longer --election-timeout"},
	{"cgroup_10min_cpu_usage: container.*.cpu_share avg 10m warn > 95 clear 85 down 15m quiet", "cpu", "container {s} uses {v} of its CPU limit, 10 min average", "raise its CPU limit"},
	{"temperature: heat.* avg 1m warn > 97 clear 90 crit > 100 clear 95 down 5m", "heat", "{s} is hot: {v} of its critical temperature", "check the fans and remove dust"},

	{"1m_tcp_accept_queue_overflows: tcp.listen_overflows avg 1m warn > 1 clear 0.2 down 5m", "accept", "an accept queue is full: {v} connections lost per second", "find the listener whose Recv-Q exceeds Send-Q in `ss -ltn`; raise net.core.somaxconn"},
	{"1m_tcp_accept_queue_drops: tcp.listen_drops avg 1m warn > 1 clear 0.2 down 5m quiet", "accept", "{v} connections per second dropped before accept", "find the listener whose Recv-Q exceeds Send-Q in `ss -ltn`; raise net.core.somaxconn"},
	{"interface_errors: net.*.errors sum 10m warn > 5 down 30m", "network", "interface {s} had {v} errors in 10 min", "check cable, switch and driver: `ethtool -S {s}`"},
	{"packets_dropped_ratio: net.*.drop_share avg 10m warn > 2 clear 0.5 if net.*.rx_packets sum 10m > 10000 down 30m quiet", "network", "interface {s} dropped {v} of its packets in 10 min", "`ethtool -S {s}`"},
	{"tcp_retransmits: tcp.retrans avg 5m warn > 5 clear 2 down 10m quiet", "network", "packet loss: {v} of TCP segments were retransmitted, 5 min average", "check whether a link is saturated: `pingd top`"},
	{"file_descriptors: fd.share warn > 80 clear 70 crit > 95 clear 85 for 10s down 5m", "files", "{v} of the kernel's file descriptor limit is in use", "raise it: sysctl fs.file-max"},
	{"conntrack_usage: conntrack.share warn > 80 clear 70 crit > 95 clear 85 for 10s down 5m", "conntrack", "the conntrack table is {v} full", "raise it: sysctl net.netfilter.nf_conntrack_max"},
}

// Defaults returns the built-in rules.
func Defaults() []Rule {
	rules := make([]Rule, 0, len(defaults))
	for _, d := range defaults {
		r, err := Parse(d.definition)
		if err != nil {
			panic(fmt.Sprintf("rule %q: %v", d.definition, err)) // any test of this package would catch it
		}
		rules = append(rules, r)
	}
	return rules
}

// findBuiltin returns the built-in rule with the given name, or nil if there is none.
func findBuiltin(rule string) *builtinRule {
	for i := range defaults {
		if d := &defaults[i]; strings.HasPrefix(d.definition, rule+":") {
			return d
		}
	}
	return nil
}

// textOf returns the text for the alerts of a rule. For a user-defined rule, that is the name of
// the series.
func textOf(rule, series string) string {
	if d := findBuiltin(rule); d != nil {
		return d.text
	}
	return series
}

// Cause returns a name that all alerts raised by the same kind of fault share. For a user-defined
// rule, it is the name of the rule.
func (a *Alert) Cause() string {
	if d := findBuiltin(a.Rule); d != nil {
		return d.cause
	}
	return a.Rule
}

// Rank orders the alerts that have the same cause. The most informative alert has the lowest rank.
func (a *Alert) Rank() int {
	for i := range defaults {
		if strings.HasPrefix(defaults[i].definition, a.Rule+":") {
			return i
		}
	}
	return len(defaults)
}

// shellQuote quotes name, if necessary, so that a shell reads it as one word.
func shellQuote(name string) string {
	plain := func(r rune) bool {
		letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
		digit := r >= '0' && r <= '9'
		return letter || digit || strings.ContainsRune("/._-:@%+", r)
	}
	if name != "" && name[0] != '-' && strings.IndexFunc(name, func(r rune) bool { return !plain(r) }) < 0 {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}

// NextStep returns the recommended next step and the shell commands within it. Both are empty for a
// user-defined rule.
func (a *Alert) NextStep() (text string, commands []string) {
	if d := findBuiltin(a.Rule); d != nil {
		return ExpandStep(d.nextStep, a.Subject)
	}
	return "", nil
}

// ExpandStep expands the template of a next step. It replaces {s} with the quoted subject, and also
// returns the shell commands, which the template encloses in backquotes.
func ExpandStep(template, subject string) (text string, commands []string) {
	for i, part := range strings.Split(template, "`") {
		part = strings.ReplaceAll(part, "{s}", shellQuote(subject))
		text += part
		if i%2 == 1 {
			commands = append(commands, part)
		}
	}
	return text, commands
}

// Override returns the rules in base combined with the rules in overrides. An override replaces the
// rule with the same name, or removes that rule if it is set to "off".
func Override(base, overrides []Rule) []Rule {
	var out []Rule
	indexByName := map[string]int{}
	for _, list := range [...][]Rule{base, overrides} {
		for _, r := range list {
			if i, ok := indexByName[r.Name]; ok {
				out[i] = r
				continue
			}
			indexByName[r.Name] = len(out)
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
