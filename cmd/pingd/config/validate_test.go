package config

import (
	"strings"
	"testing"
	"time"
)

// validOptions returns the default options, changed by args.
func validOptions(t testing.TB, args ...string) Options {
	t.Helper()
	l := Load(append([]string{"--name=n1"}, args...), Sources{}, nil)
	if len(l.Problems) > 0 {
		t.Fatalf("options of %q: %v", args, l.Problems)
	}
	return l.Options
}

func TestValidateDefaults(t *testing.T) {
	if p := Validate(validOptions(t)); p != nil {
		t.Fatalf("the defaults are invalid: %v", p)
	}
}

// A proxy without a store needs backends, but any one kind is enough.
func TestProxyWithOneKindOfBackend(t *testing.T) {
	for _, backendFlag := range []string{"--backend=10.0.0.7:80", "--route=/a=10.0.0.7:80", "--proxy-tcp=:2525=10.0.0.7:25"} {
		if p := Load([]string{"--name=n1", "--role=proxy", backendFlag}, Sources{}, nil).Problems; p != nil {
			t.Errorf("%s: %v", backendFlag, p)
		}
	}
}

// Each case makes one mistake and must yield exactly one problem. A case with mutate changes valid
// options directly, and the other cases go through the command line.
func TestValidate(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency to test")
	}
	tests := []struct {
		name   string
		args   []string
		mutate func(*Options)
		want   string // a part of the problem's text
		hint   string
	}{
		{name: "no role", mutate: func(o *Options) { o.Role = nil }, want: "must name a role", hint: "--role=all"},
		{name: "unknown role", mutate: func(o *Options) { o.Role = []string{"stroe"} }, want: `--role=stroe: "stroe" is not a role`, hint: "--role=store"},
		{name: "no name", mutate: func(o *Options) { o.Name = "" }, want: "--name='': must be 1 to 63", hint: "--name=node1"},
		{name: "name with a slash", mutate: func(o *Options) { o.Name = "a/b" }, want: "--name=a/b", hint: "--name=node1"},
		{name: "name begins with a dash", mutate: func(o *Options) { o.Name = "-a" }, want: "--name=-a"},
		{name: "long name", mutate: func(o *Options) { o.Name = strings.Repeat("a", 64) }, want: "must be 1 to 63"},
		{name: "no data", mutate: func(o *Options) { o.Data = "" }, want: "--data='': must name a directory"},
		{name: "bind is not a host", mutate: func(o *Options) { o.Bind = "1.2.3.4.5" }, want: "--bind=1.2.3.4.5: host is neither", hint: "--bind=127.0.0.1"},
		{name: "bind with a port", mutate: func(o *Options) { o.Bind = "127.0.0.1:80" }, want: "must not have a port"},
		{name: "bind to all interfaces without a secret", mutate: func(o *Options) { o.Bind = "0.0.0.0" }, want: "without a secret, anyone who can reach", hint: "--secret-file=pingd.secret"},
		{name: "one listener on all interfaces", mutate: func(o *Options) { o.RaftAddr = "0.0.0.0:16379" }, want: "--raft-addr: without a secret", hint: "or --insecure"},
		{name: "a name is not loopback", mutate: func(o *Options) { o.RedisAddr = "db1:6379" }, want: "db1:6379 (--redis-addr)"},
		{name: "advertise the wildcard address", mutate: func(o *Options) { o.Advertise = "0.0.0.0" }, want: "no other machine can reach", hint: "--advertise=10.0.0.1"},
		{name: "advertise a port", mutate: func(o *Options) { o.Advertise = "h:1" }, want: "a port needs the name of its listener"},
		{name: "join without a host", mutate: func(o *Options) { o.Join = []string{"h1", ":6379"} }, want: `":6379": must name a host`},
		{name: "join an HTTP URL", mutate: func(o *Options) { o.Join = []string{"http://h1"} }, want: `"http://h1"`, hint: "--join=10.0.0.1:6379"},
		{name: "join port 0", mutate: func(o *Options) { o.Join = []string{"h1:0"} }, want: "from 1 to 65535"},
		{name: "admin host", mutate: func(o *Options) { o.AdminHost = []string{"a b"} }, want: `--admin-host='a b'`},
		{name: "log level", mutate: func(o *Options) { o.LogLevel = "warning" }, want: "must be one of info, debug, warn, error", hint: "--log-level=warn"},
		{name: "log level in capitals", mutate: func(o *Options) { o.LogLevel = "WARN" }, want: "--log-level=WARN: must be one of", hint: "--log-level=warn"},
		{name: "log format", mutate: func(o *Options) { o.LogFormat = "xml" }, want: "--log-format=xml: must be one of text, json", hint: "--log-format=text"},
		{name: "shutdown", mutate: func(o *Options) { o.ShutdownTimeout = 0 }, want: "must be from 1s to 1h"},
		{name: "certificate without a key", args: []string{"--tls-cert=c"}, want: "--tls-cert=c: needs its private key", hint: "--tls-key=node.key"},
		{name: "key without a certificate", args: []string{"--tls-key=k"}, want: "--tls-key=k: needs the certificate", hint: "--tls-cert=node.crt"},
		{name: "only a CA for a daemon", args: []string{"--tls-ca=a"}, want: "--tls-ca=a: enables TLS, but the listeners have no certificate"},
		{name: "nodes without verification", args: []string{"--tls-cert=c", "--tls-key=k"}, want: "anyone can join", hint: "--tls-ca=ca.crt"},
		{name: "client certificates without a CA", args: []string{"--tls-cert=c", "--tls-key=k", "--tls-auth-clients=yes"}, want: "--tls-auth-clients=yes: needs the CA", hint: "--tls-ca=ca.crt"},
		{name: "unknown tls-auth-clients", args: []string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--tls-auth-clients=never"}, want: "must be one of auto, yes, no, optional"},
		{name: "tls-auth-clients without TLS", args: []string{"--tls-auth-clients=no"}, want: "--tls-auth-clients=no: has no effect without certificates"},
		{name: "name without TLS", args: []string{"--tls-name=a"}, want: "--tls-name=a: has no effect without certificates"},
		{name: "invalid name", args: []string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--tls-name=a b"}, want: "--tls-name='a b'", hint: "--tls-name=pingd"},
		{name: "public with optional certificates", args: []string{"--bind=0.0.0.0", "--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--tls-auth-clients=optional"}, want: "without a secret, anyone"},
		{name: "secret with a tab", mutate: func(o *Options) { o.Secret = NewSecret("a\tb") }, want: "PINGD_SECRET: a secret must be a line of text"},
		{name: "applications have the cluster's secret", mutate: func(o *Options) {
			o.Secret, o.AppSecret = NewSecret("a\nb"), NewSecret("c\nb")
		}, want: "PINGD_APP_SECRET: is the same as the cluster's secret", hint: "head -c 24"},
		{name: "applications have the operators' secret", mutate: func(o *Options) {
			o.Secret, o.AppSecret, o.AdminSecret = NewSecret("a"), NewSecret("b"), NewSecret("b")
		}, want: "PINGD_APP_SECRET: is the same as the operators' secret"},
		{name: "only an application secret", mutate: func(o *Options) { o.AppSecret = NewSecret("a") }, want: "PINGD_APP_SECRET: also needs a cluster secret", hint: "--secret-file="},

		{name: "address without a colon", mutate: func(o *Options) { o.ProxyAddr = []string{"80"} }, want: "--proxy-addr=80: must be host:port", hint: "--proxy-addr=:80"},
		{name: "address with a word as port", mutate: func(o *Options) { o.ProxyAddr = []string{":http"} }, want: "port must be a number", hint: "--proxy-addr=:8080"},
		{name: "port too large", mutate: func(o *Options) { o.AdminAddr = ":70000" }, want: "port must be a number from 0 to 65535"},
		{name: "port with a sign", mutate: func(o *Options) { o.AdminAddr = ":+80" }, want: "port must be a number"},
		{name: "redis cannot be off", mutate: func(o *Options) { o.RedisAddr = Off }, want: "--redis-addr=off: must be host:port"},
		{name: "two on one port", mutate: func(o *Options) { o.CounterAddr = ":8080" }, want: "is the same address as --proxy-addr, 127.0.0.1:8080", hint: "--counter-addr=:8000"},
		{name: "monitor without admin", mutate: func(o *Options) { o.Role = []string{Monitor}; o.AdminAddr = Off }, want: "the monitor page needs the admin listener"},

		{name: "expect without join", mutate: func(o *Options) { o.Expect = 3 }, want: "--expect=3: needs --join", hint: "--join=host1,host2,host3 --expect=3"},
		{name: "negative expect", mutate: func(o *Options) { o.Expect = -1 }, want: "must be from 0 to 99"},
		{name: "follower writes", mutate: func(o *Options) { o.FollowerWrites = "no" }, want: "must be one of forward, readonly, moved", hint: "--follower-writes=forward"},
		{name: "log store", mutate: func(o *Options) { o.LogStore = "wall" }, want: "must be one of wal, bolt", hint: "--log-store=wal"},
		{name: "election timeout", mutate: func(o *Options) { o.ElectionTimeout = time.Millisecond }, want: "must be from 20ms to 1m", hint: "--election-timeout=150ms"},
		{name: "master name", mutate: func(o *Options) { o.MasterName = "my master" }, want: "--master-name='my master'"},

		{name: "backend", mutate: func(o *Options) { o.Backend = []string{"a:1", "b"} }, want: "--backend=b: "},
		{name: "backend weight", mutate: func(o *Options) { o.Backend = []string{"a:1 weight=x"} }, want: "weight"},
		{name: "backend option", mutate: func(o *Options) { o.Backend = []string{"a:1 wieght=1"} }, want: "wieght"},
		{name: "loops", mutate: func(o *Options) { o.ProxyLoops = -2 }, want: "--proxy-loops=-2: must be from -1"},
		{name: "maxconn", mutate: func(o *Options) { o.ProxyMaxconn = 0 }, want: "--proxy-maxconn=0: must be from 1"},
		{name: "retries", mutate: func(o *Options) { o.ProxyRetries = -1 }, want: "--proxy-retries=-1", hint: "--proxy-retries=2"},
		{name: "rise", mutate: func(o *Options) { o.CheckRise = 0 }, want: "--check-rise=0"},
		{name: "fall", mutate: func(o *Options) { o.CheckFall = 0 }, want: "--check-fall=0", hint: "--check-fall=5"},
		{name: "balance", args: []string{"--balance=rr"}, want: "--balance=rr: must be one of roundrobin, leastconn", hint: "--balance=roundrobin"},
		{name: "sticky", args: []string{"--sticky=a;b"}, want: "--sticky='a;b': is not a valid cookie name", hint: "--sticky=server"},
		{name: "compression", args: []string{"--proxy-compress=deflate"}, want: "--proxy-compress=deflate: \"deflate\" is not gzip, br or zstd", hint: "--proxy-compress=gzip"},
		{name: "compression's level", args: []string{"--proxy-compress=gzip level=11"}, want: "level=11 is not a number from 1 to 9", hint: "--proxy-compress=gzip"},
		{name: "compression in loops", args: []string{"--proxy-compress=gzip", "--proxy-loops=2"}, want: "--proxy-loops=2: event loops do not compress", hint: "--proxy-loops=-1"},
		{name: "rate", args: []string{"--rate-limit=fast"}, want: "--rate-limit=fast: is not a rate", hint: "--rate-limit='100/s burst=200'"},
		{name: "trusted", args: []string{"--proxy-trusted=10.0.0.0/8,proxy1"}, want: `"proxy1" is neither a network nor an address`},
		{name: "PROXY protocol network", args: []string{"--proxy-protocol=10.0.0.0/40"}, want: `"10.0.0.0/40" is neither a network nor an address`},
		{name: "TLS without a certificate", args: []string{"--proxy-tls-addr=:443"}, want: "needs a certificate", hint: "--proxy-cert="},
		{name: "redirect without TLS", args: []string{"--redirect-https=443"}, want: "needs a certificate: this proxy does not serve TLS", hint: "--proxy-cert="},
		{name: "port without a target", args: []string{"--proxy-tcp=:5432"}, want: "is not an address and a target", hint: "--proxy-tcp=:5432=10.0.0.5:5432"},
		{name: "cookies for TCP", args: []string{"--proxy-tcp=:5432=a:1 sticky=x"}, want: "sticky applies only to HTTP"},
		{name: "paths for TCP", args: []string{"--proxy-tcp=:5432=a:1 balance=hash:path"}, want: "the only hash for TCP connections"},
		{name: "TCP port in use", args: []string{"--proxy-tcp=:8080=a:1"}, want: "is the same address as --proxy-addr"},
		{name: "TCP backends without a store", args: []string{"--role=proxy", "--backend=a:1", "--proxy-tcp=:5432=/db/"}, want: "needs a store for the backends to register in", hint: "--join=127.0.0.1:6379"},
		{name: "ACME without a store", args: []string{"--role=proxy", "--backend=a:1", "--proxy-acme=a.example.org"}, want: "needs a store to keep the certificates in", hint: "--join=127.0.0.1:6379"},
		{name: "ACME for a wildcard", args: []string{"--proxy-acme=*.example.org"}, want: `"*.example.org" is not a public host name`},
		{name: "ACME for an address", args: []string{"--proxy-acme=10.0.0.1"}, want: `"10.0.0.1" is not a public host name`},
		{name: "ACME for localhost", args: []string{"--proxy-acme=localhost"}, want: `"localhost" is not a public host name`},
		{name: "ACME without TLS", args: []string{"--proxy-acme-directory=http://a/dir"}, want: "must be an https URL"},
		{name: "handover with other roles", args: []string{"--proxy-handover=/run/s"}, want: "the other roles of this process cannot run in two processes at once", hint: "--role=proxy"},
		{name: "TLS on the plain port", args: []string{"--proxy-cert=x.pem", "--proxy-tls-addr=:8080"}, want: "is the same address as --proxy-addr"},
		{name: "route without a target", args: []string{"--route=shop.example.org"}, want: "has no target", hint: "--route=shop.example.org/=/app/shop/"},
		{name: "route to an invalid backend", args: []string{"--route=/=host"}, want: `"host" is not host:port`},
		{name: "route to a php-fpm socket", args: []string{"--route=a.org/=/run/php/php8.2-fpm.sock"}, want: "php-fpm speaks FastCGI", hint: "--route='a.org/=unix:/run/php/php8.2-fpm.sock proto=fastcgi files=/srv/www'"},
		{name: "backend that is a php-fpm socket", args: []string{"--backend=unix:/run/php-fpm.sock"}, want: "php-fpm speaks FastCGI", hint: "--backend='unix:/run/php-fpm.sock proto=fastcgi fastcgi-root=/srv/www'"},
		{name: "placeholder in a backend", args: []string{"--backend={$HOST}:80"}, want: "replace it with the backend's host and port"},
		{name: "route twice", args: []string{"--route=/a=/app/a/", "--route=/a/=/app/b/"}, want: "another route is for /a/ as well"},
		{name: "service twice", args: []string{"--route=/a=/app/a/", "--route=/b=/app/a balance=random"}, want: "another route to /app/a/ has different options"},
		{name: "route to the default", args: []string{"--route=/a=/app/servers/"}, want: "these are the backends of --prefix"},
		{name: "route without a store", args: []string{"--role=proxy", "--route=/a=/app/a/"}, want: "needs a store for the backends to register in", hint: "--join=127.0.0.1:6379, or /a/=host:port"},
		{name: "fast interval", mutate: func(o *Options) { o.CheckFastInterval = 0 }, want: "--check-fast-interval=0s: must be from 10ms to 1h"},
		{name: "slowstart", mutate: func(o *Options) { o.Slowstart = -1 }, want: "must be from 0s to 1h"},
		{name: "queue", mutate: func(o *Options) { o.TimeoutQueue = 0 }, want: "--timeout-queue=0s: must be from 1ms"},
		{name: "access log format", args: []string{"--access-log-format=clf"}, want: "must be one of text, json"},
		{name: "check longer than its interval", mutate: func(o *Options) { o.CheckTimeout = 3 * time.Second }, want: "is longer than the time between two checks, --check-interval=2s", hint: "--check-timeout=2s"},
		{name: "grace longer than the stop", mutate: func(o *Options) { o.ProxyGrace = time.Minute }, want: "is longer than the timeout for the whole stop, --shutdown-timeout=30s", hint: "--shutdown-timeout=1m10s"},
		{name: "timeout", mutate: func(o *Options) { o.TimeoutConnect = -time.Second }, want: "--timeout-connect=-1s"},
		{name: "access log", mutate: func(o *Options) { o.AccessLog = "" }, want: "--access-log='': must name a file", hint: "--access-log=-"},
		{name: "prefix", mutate: func(o *Options) { o.Prefix = "" }, want: "--prefix=''", hint: "--prefix=/app/servers/"},
		{name: "counter key", mutate: func(o *Options) { o.CounterKey = "two words" }, want: "--counter-key='two words'", hint: "--counter-key=hits"},
		{name: "counter timeout", mutate: func(o *Options) { o.CounterTimeout = 0 }, want: "--counter-timeout=0s: must be from 100ms to 1h"},

		{name: "counter alone", mutate: func(o *Options) { o.Role = []string{Counter} }, want: "a counter needs a store", hint: "--join=127.0.0.1:6379, or --role=counter,store"},
		{name: "sentinel alone", mutate: func(o *Options) { o.Role = []string{Sentinel} }, want: "a sentinel needs a store"},
		{name: "proxy alone", mutate: func(o *Options) { o.Role = []string{Proxy} }, want: "the proxy has no backend to forward to", hint: "--backend=127.0.0.1:8000, or --join"},
		{name: "flag of another role", args: []string{"--role=store", "--master-name=m"}, mutate: func(o *Options) {
			o.Given["proxy-addr"] = Source{Kind: FromFlag}
		}, want: "--proxy-addr: belongs to role proxy, which is not started", hint: "--role=store,proxy, or leave --proxy-addr out"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var problems []Problem
			if tt.mutate != nil {
				o := validOptions(t, tt.args...)
				tt.mutate(&o)
				problems = Validate(o)
			} else {
				problems = Load(append([]string{"--name=n1"}, tt.args...), Sources{}, nil).Problems
			}
			if len(problems) != 1 {
				t.Fatalf("got %d problems, want 1: %v", len(problems), problems)
			}
			if got := problems[0].Error(); !strings.Contains(got, tt.want) {
				t.Errorf("got %q\nwant %q in it", got, tt.want)
			}
			if problems[0].Hint == "" || !strings.Contains(problems[0].Hint, tt.hint) {
				t.Errorf("hint %q, want %q in it", problems[0].Hint, tt.hint)
			}
		})
	}
}

// Each case changes the default options in a way that is unusual but valid.
func TestValidateAccepts(t *testing.T) {
	tests := []struct {
		name   string
		mutate func(*Options)
	}{
		{"IPv6 loopback", func(o *Options) { o.Bind = "::1" }},
		{"loopback by name", func(o *Options) { o.Bind = "localhost" }},
		{"another loopback address", func(o *Options) { o.Bind = "127.0.0.7" }},
		{"a counter with the application secret", func(o *Options) {
			o.Role, o.Join, o.AppSecret = []string{Counter}, []string{"h1"}, NewSecret("a")
		}},
		{"all interfaces with a secret", func(o *Options) { o.Bind = "0.0.0.0"; o.Secret = NewSecret("s") }},
		{"all interfaces with --insecure", func(o *Options) { o.Bind = "[::]"; o.Insecure = true }},
		{"the public may reach the proxy and the counter", func(o *Options) { o.ProxyAddr = []string{"0.0.0.0:80"}; o.CounterAddr = "0.0.0.0:8000" }},
		{"any free port, several times", func(o *Options) { o.ProxyAddr, o.CounterAddr, o.AdminAddr = []string{":0"}, ":0", ":0" }},
		{"no admin, no sentinel", func(o *Options) { o.AdminAddr, o.SentinelAddr = Off, Off }},
		{"a listener that is off is not exposed", func(o *Options) {
			o.Role, o.AdminAddr, o.Bind, o.Backend = []string{Proxy}, Off, "0.0.0.0", []string{"a:1"}
		}},
		{"a proxy with a static backend needs no store", func(o *Options) {
			o.Role, o.Backend = []string{Proxy}, []string{"a:1 weight=2 check=/h idempotency=key retry=connect"}
		}},
		{"a monitor without a store", func(o *Options) { o.Role = []string{Monitor} }},
		{"a counter with a store elsewhere", func(o *Options) { o.Role, o.Join = []string{Counter}, []string{"h1", "[::1]:6380", "fe80::1"} }},
		{"same port on two hosts", func(o *Options) { o.ProxyAddr, o.CounterAddr = []string{"127.0.0.1:80"}, "127.0.0.2:80" }},
		{"settings of other roles in the environment", func(o *Options) {
			o.Role, o.Join = []string{Counter}, []string{"h1"}
			o.Given["expect"] = Source{Kind: FromEnv, Name: "PINGD_EXPECT"}
			o.Given["proxy-addr"] = Source{Kind: FromFile, Name: "f", Line: 1}
		}},
		{"all interfaces with client certificates", func(o *Options) { o.Bind, o.TLSCert, o.TLSKey, o.TLSCa = "0.0.0.0", "c", "k", "a" }},
		{"the system's CAs and a secret", func(o *Options) { o.TLSCert, o.TLSKey, o.Secret = "c", "k", NewSecret("s") }},
		{"a subcommand with only a CA", func(o *Options) { o.TLSCa, o.Command = "a", "status" }},
		{"a proxy with only a CA and no private listener", func(o *Options) {
			o.Role, o.AdminAddr, o.Join, o.TLSCa = []string{Proxy}, Off, []string{"h1"}, "a"
		}},
		{"two roles", func(o *Options) { o.Role = []string{Store, Sentinel} }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := validOptions(t)
			tt.mutate(&o)
			if p := Validate(o); p != nil {
				t.Errorf("got %v", p)
			}
		})
	}
}

// --store-maxmemory takes Redis's units (G is decimal, GB is binary) as well as MiB and GiB. An
// invalid size or policy is refused with a hint.
func TestMemoryLimit(t *testing.T) {
	for size, want := range map[string]int64{
		"0": 0, "100mb": 100 << 20, "2gb": 2 << 30, "1G": 1e9, "512 MB": 512 << 20, " 512MiB ": 512 << 20, "1 GiB": 1 << 30, "1048576": 1 << 20,
	} {
		o := validOptions(t, "--store-maxmemory="+size, "--store-maxmemory-policy=ALLKEYS-LRU")
		if l := o.MemoryLimit(); l.Bytes != want || l.Policy != "allkeys-lru" {
			t.Errorf("%q: got %+v, want %d", size, l, want)
		}
	}
	for size, hint := range map[string]string{"": "2gb", "1.5gb": "2gb", "-1": "2gb", "75%": "2gb", "1 0mb": "2gb", "10b": "2gb", "512": "512mb"} {
		p := Load([]string{"--name=n", "--store-maxmemory=" + size}, Sources{}, nil).Problems
		if len(p) != 1 || p[0].Hint != "--store-maxmemory="+hint {
			t.Errorf("%q: got %v, want %s", size, p, hint)
		}
	}
	p := Load([]string{"--name=n", "--store-maxmemory-policy=LRU"}, Sources{}, nil).Problems
	if len(p) != 1 || p[0].Hint != "--store-maxmemory-policy=allkeys-lru" {
		t.Errorf("got %v", p)
	}
}

func TestAuthClients(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string
	}{
		{nil, AuthNo},
		{[]string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a"}, AuthYes},
		{[]string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--secret-file=s"}, AuthOptional},
		{[]string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--secret-file=s", "--tls-auth-clients=yes"}, AuthYes},
		{[]string{"--tls-cert=c", "--tls-key=k", "--tls-ca=a", "--tls-auth-clients=no"}, AuthNo},
		{[]string{"--tls-cert=c", "--tls-key=k", "--secret-file=s"}, AuthNo},
	} {
		l := Load(append([]string{"--name=n1"}, tt.args...), fakeSources(map[string]string{"s": "hush"}), nil)
		if got := l.Options.AuthClients(); got != tt.want || len(l.Problems) > 0 {
			t.Errorf("%q: got %s %v, want %s", tt.args, got, l.Problems, tt.want)
		}
	}
}

func TestValidateReportsAllMistakes(t *testing.T) {
	o := validOptions(t)
	o.Name = ""
	o.LogLevel = "loud"
	o.ProxyAddr = []string{"x"}
	o.CheckRise = 0
	o.LogStore = "paper"
	if p := Validate(o); len(p) != 5 {
		t.Errorf("got %d problems, want 5: %v", len(p), p)
	}
}

func TestHintUsesTheNotationOfTheSource(t *testing.T) {
	o := validOptions(t)
	o.CheckRise = 0
	for _, tt := range []struct {
		at   Source
		want string
	}{
		{Source{Kind: FromFlag}, "--check-rise=2"},
		{Source{Kind: FromEnv, Name: "PINGD_CHECK_RISE"}, "PINGD_CHECK_RISE=2"},
		{Source{Kind: FromFile, Name: "pingd.conf", Line: 7}, "pingd.conf:7: check-rise = 2"},
	} {
		o.Given["check-rise"] = tt.at
		p := Validate(o)
		if len(p) != 1 || p[0].Hint != tt.want {
			t.Errorf("from %v: got %v, want hint %q", tt.at, p, tt.want)
		}
	}
}

func TestStarts(t *testing.T) {
	tests := []struct {
		roles []string
		want  string
	}{
		{[]string{All}, "store proxy counter monitor"},
		{[]string{Sentinel}, "sentinel"},
		{[]string{Sentinel, Store}, "store"},
		{[]string{Monitor, Proxy}, "proxy monitor"},
	}
	for _, tt := range tests {
		o := Options{General: General{Role: tt.roles}}
		if got := strings.Join(o.StartedRoles(), " "); got != tt.want {
			t.Errorf("roles %v start %q, want %q", tt.roles, got, tt.want)
		}
	}
}

func TestListeners(t *testing.T) {
	o := validOptions(t, "--role=store", "--sentinel-addr=off", "--bind=::1", "--raft-addr=127.0.0.2:1")
	var got []string
	for _, l := range o.Listeners() {
		got = append(got, l.Flag+" "+l.Addr)
	}
	if want := "admin-addr [::1]:19999, redis-addr [::1]:6379, raft-addr 127.0.0.2:1"; strings.Join(got, ", ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
