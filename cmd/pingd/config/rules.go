package config

import (
	"net"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine"
)

// nameLimit is the maximum length of a node's name: that of a label in a host name.
const nameLimit = 63

func (v *validator) general() {
	o := v.o
	if !isName(o.Name) {
		v.invalid("name", o.Name, "must be 1 to 63 letters, digits, dots, dashes and underscores, and begin with a letter or digit", "node1")
	}
	if o.Data == "" {
		v.invalid("data", o.Data, "must name a directory", "./pingd-data")
	}
	if rule := checkHost(strings.Trim(o.Bind, "[]")); rule != "" {
		example := "127.0.0.1"
		if host, port, err := net.SplitHostPort(o.Bind); err == nil && checkHost(host) == "" {
			rule, example = "takes no port: each listener has its own, as in --proxy-addr=:"+port, host
		} else if o.Bind == "*" {
			rule, example = "must be an address; 0.0.0.0 stands for all", "0.0.0.0"
		}
		v.invalid("bind", o.Bind, rule, example)
	}
	if _, rule, example := parseAdvertise(o.Advertise); rule != "" {
		v.invalid("advertise", o.Advertise, rule, example)
	}
	for _, a := range o.Join {
		if host, ok := strings.CutSuffix(a, ":"+DefaultRedisPort); ok && strings.Contains(host, ":") && checkHost(host) == "" {
			v.invalid("join", strings.Join(o.Join, ","), strconv.Quote(a)+" may be an address or one with a port; write the address in brackets", "["+host+"]:"+DefaultRedisPort)
			continue
		}
		if rule := checkRemote(withPort(a)); rule != "" {
			v.invalid("join", strings.Join(o.Join, ","), strconv.Quote(a)+": "+rule, "10.0.0.1:"+DefaultRedisPort)
		}
	}
	for _, h := range o.AdminHost {
		if rule := checkHost(strings.Trim(h, "[]")); rule != "" {
			v.invalid("admin-host", strings.Join(o.AdminHost, ","), strconv.Quote(h)+": "+rule, "pingd.example.org")
		}
	}
	v.oneOf("log-level", o.LogLevel, "info", "debug", "warn", "error")
	v.oneOf("log-format", o.LogFormat, "text", "json")
	v.duration("shutdown-timeout", o.ShutdownTimeout, time.Second, time.Hour, "30s")
}

func isName(s string) bool {
	for i := range len(s) {
		c := s[i]
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
		if !letter && (i == 0 || c != '-' && c != '_' && c != '.') {
			return false
		}
	}
	return s != "" && len(s) <= nameLimit
}

// listener is one address that this process may bind.
type listener struct {
	flag, addr string
	nth        int  // among those of flag
	private    bool // gives access to the cluster's data or state: not for the public
	mayBeOff   bool
	http       bool // may be a Unix socket
}

// Listener is one address that a process binds.
type Listener struct {
	Flag string // name of its flag
	Addr string // host:port, or unix:FILE
	nth  int    // among those of Flag
}

// Key identifies a listener: some flags have several.
func (l Listener) Key() string {
	switch {
	case l.Flag == "proxy-tcp":
		return l.Flag + " " + l.Addr
	case l.nth > 0:
		return l.Flag + " " + strconv.Itoa(l.nth+1)
	}
	return l.Flag
}

// Listeners returns the addresses that this process listens on, admin first.
func (o *Options) Listeners() []Listener {
	var all []Listener
	for _, l := range o.listening() {
		if l.addr != Off {
			all = append(all, Listener{l.flag, o.HostPort(l.addr), l.nth})
		}
	}
	return all
}

// listening returns the listeners of the roles that this process starts. Those of the proxy
// and the counter may be public; the others give access to the data, or to the state of the
// whole cluster.
func (o *Options) listening() []listener {
	all := []listener{{flag: "admin-addr", addr: o.AdminAddr, private: true, mayBeOff: true}}
	if o.Starts(Store) {
		all = append(all, listener{flag: "redis-addr", addr: o.RedisAddr, private: true}, listener{flag: "raft-addr", addr: o.RaftAddr, private: true})
	}
	if o.Starts(Store) || o.Starts(Sentinel) {
		all = append(all, listener{flag: "sentinel-addr", addr: o.SentinelAddr, private: true, mayBeOff: true})
	}
	if o.Starts(Proxy) {
		for _, l := range o.HTTPListeners() {
			all = append(all, listener{flag: l.Flag, addr: l.given, nth: l.nth, http: true})
		}
		shared, whole := map[string]bool{}, map[string]bool{} // for some names in TLS, or for all
		for _, l := range o.TCPListeners() {
			if l.Direct.IsValid() {
				continue // the kernel forwards its packets
			}
			named := len(l.ServerNames) > 0
			if !shared[l.Addr] && !whole[l.Addr] || !named && whole[l.Addr] {
				all = append(all, listener{flag: "proxy-tcp", addr: l.Addr})
			}
			if named {
				shared[l.Addr] = true
			} else {
				whole[l.Addr] = true
			}
		}
	}
	if o.Starts(Counter) {
		all = append(all, listener{flag: "counter-addr", addr: o.CounterAddr})
	}
	return all
}

// listeners checks the addresses, and that no two are the same.
func (v *validator) listeners() {
	taken := map[string]listener{}
	for _, l := range v.o.listening() {
		if l.addr == Off && l.mayBeOff {
			continue
		}
		check := checkAddr
		if l.http {
			check = checkHTTPAddr
		}
		if rule := check(l.addr); rule != "" {
			example := defaultOf(l.flag)
			if checkPort(l.addr, 0) == "" {
				example = ":" + l.addr
			}
			v.invalid(l.flag, l.addr, rule, example)
			continue
		}
		addr := v.o.HostPort(l.addr)
		if strings.HasSuffix(addr, ":0") {
			continue // any free port
		}
		if other, ok := taken[addr]; ok && v.o.Command == "" {
			v.report(v.spell(l.flag, l.addr), "is the same address as that of --"+other.flag+", "+addr, v.spell(l.flag, defaultOf(l.flag)))
		}
		taken[addr] = l
	}
	if v.o.AdminAddr == Off && contains(v.o.Role, Monitor) {
		v.invalid("admin-addr", Off, "the monitor's page is on the admin listener", defaultOf("admin-addr"))
	}
}

// defaultOf returns the default of a flag.
func defaultOf(flag string) string {
	f, _ := allSettings().setting(flag)
	return f.Default
}

// exposure reports private listeners that other machines can reach without a secret or a
// client certificate.
func (v *validator) exposure() {
	o := v.o
	flags, open := v.reachable()
	if len(o.Operators()) > 0 || o.AuthClients() == AuthYes || o.Insecure || len(open) == 0 {
		return
	}
	where := flags[0]
	hint := "--secret-file=pingd.secret, made by " + makeSecret("pingd.secret") + "; or --tls-cert, --tls-key and --tls-ca; or --insecure in a closed network"
	if at, ok := o.Given["bind"]; ok {
		where = v.spell("bind", o.Bind)
		if at.Kind == FromEnv {
			hint = secretSettings[0].variable() + "=..., as of: " + newSecret + "; or " + envName("insecure") + "=true in a closed network"
		}
	}
	v.report(where, "without a secret, anyone who can reach "+strings.Join(open, ", ")+" ("+strings.Join(flags, ", ")+") could read and change all data; --proxy-addr and --counter-addr may be public", hint)
}

// reachable returns the private listeners that other machines can reach, none for a subcommand.
func (v *validator) reachable() (flags, addrs []string) {
	if v.o.Command != "" {
		return nil, nil
	}
	for _, l := range v.o.listening() {
		addr := v.o.HostPort(l.addr)
		if l.private && l.addr != Off && checkAddr(addr) == "" && !loopback(addr) {
			flags, addrs = append(flags, "--"+l.flag), append(addrs, addr)
		}
	}
	return flags, addrs
}

func (v *validator) store() {
	o := v.o
	if !o.Starts(Store) {
		return
	}
	v.count("expect", o.Expect, 0, 99, "3")
	if o.Expect > 0 && len(o.Join) == 0 {
		v.report(v.spell("expect", o.Expect), "needs --join with the addresses of the others", "--join=host1,host2,host3 --expect="+strconv.Itoa(max(o.Expect, 1)))
	}
	v.slots()
	v.oneOf("follower-writes", o.FollowerWrites, "forward", "readonly", "moved")
	v.oneOf("log-store", o.LogStore, "wal", "bolt")
	v.duration("election-timeout", o.ElectionTimeout, 20*time.Millisecond, time.Minute, "150ms")
	v.duration("store-stale-bound", o.StoreStaleBound, 500*time.Millisecond, 24*time.Hour, "5s")
	v.count("store-reserve", o.StoreReserve, 0, 1<<30, "192")
	v.memorySize("store-maxmemory", o.StoreMaxmemory)
	v.oneOf("store-maxmemory-policy", o.MemoryLimit().Policy, engine.Policies...)
	v.count("store-budget-steps", o.StoreBudgetSteps, engine.MinSteps, engine.MaxSteps, "500000000")
	v.memorySize("store-budget-memory", o.StoreBudgetMemory)
	if o.StoreCompareInterval != 0 {
		v.duration("store-compare-interval", o.StoreCompareInterval, time.Second, 365*24*time.Hour, "5m")
	}
	if o.StoreRemoveDead != 0 {
		v.duration("store-remove-dead", o.StoreRemoveDead, time.Minute, 365*24*time.Hour, "72h")
	}
	if rule := checkText(o.MasterName); rule != "" {
		v.invalid("master-name", o.MasterName, rule, "master")
	}
}

// slots checks --data-slots, which sets the name of the node and which node starts the
// cluster.
func (v *validator) slots() {
	o := v.o
	if !o.DataSlots {
		return
	}
	if len(o.Join) == 0 {
		v.report(v.spell("data-slots", true), "needs --join, so that the other nodes find the first one", "--join=store, the name of the service")
	}
	const rule, hint = "is set by --data-slots", "leave it out"
	if _, given := o.Given["name"]; given {
		v.report(v.spell("name", o.Name), rule, hint)
	}
	if _, given := o.Given["expect"]; given {
		v.report(v.spell("expect", o.Expect), rule, hint)
	}
}

// checkText returns the rule that a name breaks which other programs split at white space,
// or "".
func checkText(s string) string {
	if s == "" || len(s) > 255 || strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return "must be 1 to 255 visible ASCII characters"
	}
	return ""
}

// prefix checks the prefix of the keys that proxies watch and counters set.
func (v *validator) prefix() {
	if rule := checkText(v.o.Prefix); rule != "" {
		v.invalid("prefix", v.o.Prefix, rule, "/app/servers/")
	}
}

func (v *validator) counter() {
	if v.o.Starts(Proxy) || v.o.Starts(Counter) {
		v.prefix()
	}
	if !v.o.Starts(Counter) {
		return
	}
	if rule := checkText(v.o.CounterKey); rule != "" {
		v.invalid("counter-key", v.o.CounterKey, rule, "hits")
	}
	v.duration("counter-timeout", v.o.CounterTimeout, 100*time.Millisecond, time.Hour, "5s")
}
