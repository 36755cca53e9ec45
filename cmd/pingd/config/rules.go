package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/kv/engine"
)

// maxNameLength is the maximum length of a node's name. It is the limit for a DNS label.
const maxNameLength = 63

// checkGeneral validates the settings that apply to every process. In this file, the last argument
// of v.invalid, v.checkRange and v.checkDuration is an example of a valid value, which the hint
// shows.
func (v *validator) checkGeneral() {
	o := v.options
	if !isValidName(o.Name) {
		v.invalid("name", o.Name, "must be 1 to 63 letters, digits, dots, dashes and underscores, and begin with a letter or digit", "node1")
	}
	if o.Data == "" {
		v.invalid("data", o.Data, "must name a directory", "./pingd-data")
	}
	if rule := checkHost(strings.Trim(o.Bind, "[]")); rule != "" {
		example := "127.0.0.1"
		if host, port, err := net.SplitHostPort(o.Bind); err == nil && checkHost(host) == "" {
			rule, example = "must not have a port; each listener has its own, as in --proxy-addr=:"+port, host
		} else if o.Bind == "*" {
			rule, example = "must be an address; use 0.0.0.0 for all interfaces", "0.0.0.0"
		}
		v.invalid("bind", o.Bind, rule, example)
	}
	if _, rule, example := parseAdvertise(o.Advertise); rule != "" {
		v.invalid("advertise", o.Advertise, rule, example)
	}
	for _, a := range o.Join {
		// In "::1:6379", the last part may be the port or may belong to the IPv6 address.
		host, endsInPort := strings.CutSuffix(a, ":"+DefaultRedisPort)
		if endsInPort && strings.Contains(host, ":") && checkHost(host) == "" {
			v.invalid("join", strings.Join(o.Join, ","), strconv.Quote(a)+" is ambiguous; write an IPv6 address with a port in brackets", "["+host+"]:"+DefaultRedisPort)
			continue
		}
		if rule := checkRemoteAddr(withRedisPort(a)); rule != "" {
			v.invalid("join", strings.Join(o.Join, ","), strconv.Quote(a)+": "+rule, "10.0.0.1:"+DefaultRedisPort)
		}
	}
	for _, h := range o.AdminHost {
		if rule := checkHost(strings.Trim(h, "[]")); rule != "" {
			v.invalid("admin-host", strings.Join(o.AdminHost, ","), strconv.Quote(h)+": "+rule, "pingd.example.org")
		}
	}
	v.checkOneOf("log-level", o.LogLevel, "info", "debug", "warn", "error")
	v.checkOneOf("log-format", o.LogFormat, "text", "json")
	v.checkDuration("shutdown-timeout", o.ShutdownTimeout, time.Second, time.Hour, "30s")
}

func isValidName(s string) bool {
	for i := range len(s) {
		c := s[i]
		isSeparator := c == '-' || c == '_' || c == '.'
		if !isAlphanumeric(rune(c)) && (i == 0 || !isSeparator) {
			return false
		}
	}
	return s != "" && len(s) <= maxNameLength
}

// listenerSetting is a listen address as it was configured, before validation.
type listenerSetting struct {
	flag, addr string
	index      int  // position among the addresses of the same flag
	private    bool // gives access to the cluster's data or state
	mayBeOff   bool
	http       bool // a listener of the HTTP proxy, which may be a Unix socket
}

// Listener is one address that a process binds.
type Listener struct {
	Flag  string // the name of the flag that sets it
	Addr  string // host:port, or unix:FILE
	index int    // position among the addresses of the same flag
}

// Key returns a unique name for the listener. The flag is not enough, because some flags take
// several addresses.
func (l Listener) Key() string {
	switch {
	case l.Flag == "proxy-tcp": // its values are told apart by address, not by position
		return l.Flag + " " + l.Addr
	case l.index > 0:
		return l.Flag + " " + strconv.Itoa(l.index+1)
	}
	return l.Flag
}

// Listeners returns the addresses that this process listens on, starting with the admin listener.
func (o *Options) Listeners() []Listener {
	var all []Listener
	for _, l := range o.listenerSettings() {
		if l.addr != Off {
			all = append(all, Listener{Flag: l.flag, Addr: o.HostPort(l.addr), index: l.index})
		}
	}
	return all
}

// listenerSettings returns the listeners of the roles that this process starts. The listeners of
// the proxy and the counter may be public. All others are private, because they give access to the
// data or to the state of the cluster.
func (o *Options) listenerSettings() []listenerSetting {
	all := []listenerSetting{{flag: "admin-addr", addr: o.AdminAddr, private: true, mayBeOff: true}}
	if o.Starts(Store) {
		all = append(all, listenerSetting{flag: "redis-addr", addr: o.RedisAddr, private: true}, listenerSetting{flag: "raft-addr", addr: o.RaftAddr, private: true})
		for i, addr := range o.EtcdAddr {
			all = append(all, listenerSetting{flag: "etcd-addr", addr: addr, index: i, private: true, mayBeOff: len(o.EtcdAddr) == 1})
		}
	}
	if o.Starts(Store) || o.Starts(Sentinel) {
		all = append(all, listenerSetting{flag: "sentinel-addr", addr: o.SentinelAddr, private: true, mayBeOff: true})
	}
	if o.Starts(Proxy) {
		for _, l := range o.HTTPListeners() {
			all = append(all, listenerSetting{flag: l.Flag, addr: l.flagAddr, index: l.index, http: true})
		}
		// Several --proxy-tcp values may share one listener. A named value serves only the TLS
		// server names in its if-sni option, and a catch-all value serves all other connections.
		// The two maps record which kinds each address has had so far.
		hasNamed, hasCatchAll := map[string]bool{}, map[string]bool{}
		for _, l := range o.TCPListeners() {
			if l.Direct.IsValid() { // direct server return
				continue // the kernel forwards its packets, so there is no listener
			}
			named := len(l.ServerNames) > 0
			isNew := !hasNamed[l.Addr] && !hasCatchAll[l.Addr]
			// List each address once. A second catch-all value is a mistake: list the address
			// again, so that checkListeners reports the conflict.
			if isNew || (!named && hasCatchAll[l.Addr]) {
				all = append(all, listenerSetting{flag: "proxy-tcp", addr: l.Addr})
			}
			if named {
				hasNamed[l.Addr] = true
			} else {
				hasCatchAll[l.Addr] = true
			}
		}
	}
	if o.Starts(Counter) {
		all = append(all, listenerSetting{flag: "counter-addr", addr: o.CounterAddr})
	}
	return all
}

// checkListeners validates the listen addresses and checks that no two are the same.
func (v *validator) checkListeners() {
	taken := map[string]listenerSetting{}
	for _, l := range v.options.listenerSettings() {
		if l.addr == Off && l.mayBeOff {
			continue
		}
		check := checkAddr
		if l.http {
			check = checkHTTPAddr
		}
		if rule := check(l.addr); rule != "" {
			example := usualAddr(l.flag)
			if checkPort(l.addr, 0 /* lowest */) == "" { // a bare port number lacks only the colon
				example = ":" + l.addr
			}
			if addr, isURL := addrOfEtcdURL(l.addr); isURL && l.flag == "etcd-addr" {
				rule, example = "must be host:port, not a URL; the port uses TLS if --tls-cert is set", addr
			}
			v.invalid(l.flag, l.addr, rule, example)
			continue
		}
		addr := v.options.HostPort(l.addr)
		if strings.HasSuffix(addr, ":0") {
			continue // any free port
		}
		isDaemon := v.options.Command == "" // a subcommand does not listen
		if other, ok := taken[addr]; ok && isDaemon {
			v.report(v.format(l.flag, l.addr), "is the same address as --"+other.flag+", "+addr, v.format(l.flag, usualAddr(l.flag)))
		}
		taken[addr] = l
	}
	if v.options.AdminAddr == Off && slices.Contains(v.options.Role, Monitor) {
		v.invalid("admin-addr", Off, "the monitor page needs the admin listener", defaultOf("admin-addr"))
	}
}

// usualAddr returns the address that a listener has when it is on.
func usualAddr(flag string) string {
	if flag == "etcd-addr" {
		return etcdAddrExample
	}
	return defaultOf(flag)
}

// defaultOf returns the default of a flag.
func defaultOf(flag string) string {
	f, _ := allSettings().setting(flag)
	return f.Default
}

// checkExposure reports private listeners that other machines can use without a secret or a client
// certificate.
func (v *validator) checkExposure() {
	o := v.options
	flags, exposed := v.exposedListeners()
	protected := len(o.OperatorPasswords()) > 0 || o.AuthClients() == AuthYes
	if protected || o.Insecure || len(exposed) == 0 {
		return
	}
	where := flags[0]
	hint := "--secret-file=pingd.secret, created with " + createSecretCommand("pingd.secret") + "; or --tls-cert, --tls-key and --tls-ca; or --insecure in a closed network"
	if source, ok := o.Given["bind"]; ok { // blame --bind if the user has set it
		where = v.format("bind", o.Bind)
		if source.Kind == FromEnv { // then the hint suggests variables instead of flags
			hint = secretSettings[0].variable() + "=..., generated with: " + printSecretCommand + "; or " + envName("insecure") + "=true in a closed network"
		}
	}
	v.report(where, "without a secret, anyone who can reach "+strings.Join(exposed, ", ")+" ("+strings.Join(flags, ", ")+") could read and change all data; --proxy-addr and --counter-addr may be public", hint)
}

// exposedListeners returns the private listeners that other machines can reach. A subcommand has
// none.
func (v *validator) exposedListeners() (flags, addrs []string) {
	if v.options.Command != "" {
		return nil, nil
	}
	for _, l := range v.options.listenerSettings() {
		addr := v.options.HostPort(l.addr)
		if l.private && l.addr != Off && checkAddr(addr) == "" && !isLoopback(addr) {
			flags, addrs = append(flags, "--"+l.flag), append(addrs, addr)
		}
	}
	return flags, addrs
}

func (v *validator) checkStore() {
	o := v.options
	if !o.Starts(Store) {
		return
	}
	v.checkRange("expect", o.Expect, 0, 99, "3")
	if o.Expect > 0 && len(o.Join) == 0 {
		v.report(v.format("expect", o.Expect), "needs --join with the addresses of the other stores", "--join=host1,host2,host3 --expect="+strconv.Itoa(max(o.Expect, 1)))
	}
	v.checkDataSlots()
	v.checkOneOf("follower-writes", o.FollowerWrites, "forward", "readonly", "moved")
	v.checkOneOf("log-store", o.LogStore, "wal", "bolt")
	v.checkDuration("election-timeout", o.ElectionTimeout, 20*time.Millisecond, time.Minute, "150ms")
	v.checkDuration("store-stale-bound", o.StoreStaleBound, 500*time.Millisecond, 24*time.Hour, "5s")
	v.checkRange("store-reserve", o.StoreReserve, 0, 1<<30, "192")
	v.checkMemorySize("store-maxmemory", o.StoreMaxmemory)
	v.checkOneOf("store-maxmemory-policy", o.MemoryLimit().Policy, engine.Policies...)
	v.checkRange("store-budget-steps", o.StoreBudgetSteps, engine.MinSteps, engine.MaxSteps, "500000000")
	v.checkMemorySize("store-budget-memory", o.StoreBudgetMemory)
	if o.StoreCompareInterval != 0 {
		v.checkDuration("store-compare-interval", o.StoreCompareInterval, time.Second, 365*24*time.Hour, "5m")
	}
	if o.StoreRemoveDead != 0 {
		v.checkDuration("store-remove-dead", o.StoreRemoveDead, time.Minute, 365*24*time.Hour, "72h")
	}
	if rule := checkToken(o.MasterName); rule != "" {
		v.invalid("master-name", o.MasterName, rule, "master")
	}
}

// checkDataSlots validates --data-slots, which decides the node's name and which node starts the
// cluster.
func (v *validator) checkDataSlots() {
	o := v.options
	if !o.DataSlots {
		return
	}
	if len(o.Join) == 0 {
		v.report(v.format("data-slots", true), "needs --join, so that the other nodes find the first one", "--join=store, the name of the service")
	}
	const rule, hint = "is set by --data-slots", "leave it out"
	if _, given := o.Given["name"]; given {
		v.report(v.format("name", o.Name), rule, hint)
	}
	if _, given := o.Given["expect"]; given {
		v.report(v.format("expect", o.Expect), rule, hint)
	}
}

// checkToken validates a name that other programs would split at white space. It returns what is
// wrong, or "".
func checkToken(s string) string {
	if s == "" || len(s) > 255 || strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
		return "must be 1 to 255 visible ASCII characters"
	}
	return ""
}

// checkPrefix validates the key prefix under which counters register and which proxies watch.
func (v *validator) checkPrefix() {
	if rule := checkToken(v.options.Prefix); rule != "" {
		v.invalid("prefix", v.options.Prefix, rule, "/app/servers/")
	}
}

func (v *validator) checkCounter() {
	if v.options.Starts(Proxy) || v.options.Starts(Counter) || v.options.ServesEtcd() {
		v.checkPrefix()
	}
	if !v.options.Starts(Counter) {
		return
	}
	if rule := checkToken(v.options.CounterKey); rule != "" {
		v.invalid("counter-key", v.options.CounterKey, rule, "hits")
	}
	v.checkDuration("counter-timeout", v.options.CounterTimeout, 100*time.Millisecond, time.Hour, "5s")
}
