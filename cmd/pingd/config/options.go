package config

import (
	"slices"
	"time"
)

// The roles that --role may name, in the order of the help.
const (
	Store    = "store"
	Proxy    = "proxy"
	Counter  = "counter"
	Sentinel = "sentinel"
	Monitor  = "monitor"
	All      = "all"

	// Program and VIP are not valid in --role. They are started by "pingd run" and by --vip.
	Program = "program"
	VIP     = "vip"
)

// Roles returns every role but "all", in the order of the help.
func Roles() []string { return []string{Store, Proxy, Counter, Sentinel, Monitor} }

// Options holds every setting of a process. Load fills it in; the zero value is not usable. Each
// field is documented by its help tag.
//
// The "roles" tag names the roles that a setting belongs to. Setting it on the command line of a
// process that starts none of those roles is an error.
type Options struct {
	General
	StoreOptions
	SentinelOptions
	RegistryOptions
	ProxyOptions
	CounterOptions
	MonitorOptions
	RunOptions
	VIPOptions

	// Given records where each setting was set, by flag name. Settings left at their default are
	// absent.
	Given map[string]Source `kong:"-"`

	// Secret, AdminSecret and AppSecret hold the contents of SecretFile, AdminSecretFile and
	// AppSecretFile, or the values of PINGD_SECRET, PINGD_ADMIN_SECRET and PINGD_APP_SECRET.
	Secret, AdminSecret, AppSecret Secret `kong:"-"`

	// Command is the name of the subcommand, or empty if the process starts the roles.
	Command string `kong:"-"`

	// Run is set by "pingd run". Program is the user's program with its arguments; if it is empty,
	// the programs in the Procfile are started.
	Run     bool     `kong:"-"`
	Program []string `kong:"-"`
}

// General holds the settings that apply to every process.
type General struct {
	Role            []string      `default:"all" words:"" placeholder:"ROLE,..." complete:"store,proxy,counter,sentinel,monitor,all" help:"Roles to start: any of store, proxy, counter, sentinel, monitor, or all."`
	Name            string        `placeholder:"NAME" help:"This node's name, unique in the cluster (default: the name recorded in the store's data directory, or the host name)."`
	Data            string        `default:"./pingd-data" placeholder:"DIR" complete:"dir" help:"Directory for all durable state, used by one process at a time."`
	Bind            string        `default:"127.0.0.1" placeholder:"HOST" help:"Host to listen on, for every listener whose address has no host."`
	Advertise       string        `placeholder:"HOST,..." help:"Host at which other machines reach this node (default: derived from --bind). With published ports (Docker, NAT), add the port of each listener: 10.0.0.1,redis=7001,raft=17001. A name is resolved for each connection."`
	Join            []string      `words:"" example:"127.0.0.1:6379" placeholder:"HOST[:PORT],..." help:"Redis addresses of store nodes; all IP addresses of a name are tried. A store without --join starts a new cluster."`
	SecretFile      string        `placeholder:"FILE" complete:"file" help:"File with the cluster's password, used for Redis, Sentinel, etcd, the admin listener and between stores. Passwords on further lines are also accepted, to allow rotation. Also $PINGD_SECRET."`
	AdminSecretFile string        `placeholder:"FILE" complete:"file" help:"File with a password for operators, valid for the admin listener, subcommands, Redis and etcd with full rights. Also $PINGD_ADMIN_SECRET."`
	AppSecretFile   string        `placeholder:"FILE" complete:"file" help:"File with a password for applications, valid for Redis, Sentinel and etcd except for pingd's internal data and administrative commands. Also $PINGD_APP_SECRET."`
	TLSCert         string        `name:"tls-cert" placeholder:"FILE" complete:"file" help:"This node's certificate (PEM, followed by any intermediate certificates). Enables TLS for Redis, Raft, Sentinel, etcd and admin. Reloaded when it changes."`
	TLSKey          string        `name:"tls-key" placeholder:"FILE" complete:"file" help:"Private key of --tls-cert."`
	TLSCa           string        `name:"tls-ca" placeholder:"FILE" complete:"file" help:"CA certificates that sign the certificates of nodes and clients. Subcommands need only this flag to use TLS."`
	TLSAuthClients  string        `name:"tls-auth-clients" default:"auto" placeholder:"WHEN" complete:"auto,yes,no,optional" help:"Whether Redis, Sentinel, etcd and admin clients need a certificate: yes, no, optional, or auto (optional if there is a secret, otherwise yes). Nodes always need a certificate."`
	TLSLimitClients bool          `name:"tls-limit-clients" help:"In a cluster without a secret, give only application rights to clients whose certificate is not a node certificate (serverAuth)."`
	TLSName         string        `name:"tls-name" placeholder:"NAME" help:"Name to verify in the certificates of all nodes, instead of the address being connected to."`
	Insecure        bool          `help:"Let Redis, Raft, Sentinel, etcd and admin listen beyond loopback without a secret or client certificates."`
	AdminAddr       string        `default:":19999" placeholder:"[HOST]:PORT" help:"Address for health checks, metrics, status and the monitor page; off disables it."`
	AdminHost       []string      `placeholder:"NAME,..." help:"Additional host names that the admin listener accepts, such as the name of a reverse proxy in front of it."`
	LogLevel        string        `default:"info" placeholder:"LEVEL" complete:"debug,info,warn,error" help:"Log level: debug, info, warn or error."`
	LogFormat       string        `default:"text" placeholder:"FORMAT" complete:"text,json" help:"Log format: text or json."`
	ShutdownTimeout time.Duration `default:"30s" placeholder:"TIME" help:"Timeout for a graceful stop."`
	DirectBackend   []string      `placeholder:"ADDRESS,..." help:"Virtual addresses for which this machine is a backend with direct return. While it runs, pingd keeps them on lo and hides them from ARP."`
	Config          string        `placeholder:"FILE" complete:"file" help:"Configuration file with one \"flag = value\" per line; # starts a comment."`
	Check           bool          `help:"Check the configuration, print it and exit."`
}

// StoreOptions holds the settings of the store role.
type StoreOptions struct {
	RedisAddr            string        `default:":6379" placeholder:"[HOST]:PORT" roles:"store" help:"Address for Redis clients."`
	RaftAddr             string        `default:":16379" placeholder:"[HOST]:PORT" roles:"store" help:"Address for Raft connections from other stores."`
	EtcdAddr             []string      `default:"off" placeholder:"[HOST]:PORT,..." roles:"store" help:"Addresses for etcd clients (gRPC, JSON and the v2 API), usually :2379. The first is advertised."`
	EtcdQuota            string        `placeholder:"SIZE" roles:"store" help:"Limit on the size of the etcd keys, values and leases of the cluster (default: the cluster's current limit, initially 2gb)."`
	EtcdHistory          string        `placeholder:"TIME,SIZE" roles:"store" help:"How long old revisions of etcd keys are kept, how much memory they may take, or both (default: the cluster's current limits, initially 1h,64mb). The size 64mb is lowered to a sixteenth of --store-maxmemory."`
	Expect               int           `default:"0" placeholder:"N" roles:"store" help:"With --join: form a new cluster once N stores can reach each other, unless a cluster already exists."`
	DataSlots            bool          `roles:"store" help:"Let several stores share --data, for example replicas of a service that share a volume. Each takes the first free directory of store-1, store-2 ... and is named after it. The first starts the cluster and the others --join it."`
	FollowerWrites       string        `default:"forward" placeholder:"HOW" roles:"store" complete:"forward,readonly,moved" help:"What a follower does with a write: forward it to the leader, refuse it like a read-only replica (readonly), or redirect the client to the leader (moved)."`
	LogStore             string        `default:"wal" placeholder:"KIND" roles:"store" complete:"wal,bolt" help:"Storage backend for the Raft log: wal (fast) or bolt."`
	ElectionTimeout      time.Duration `default:"150ms" placeholder:"TIME" roles:"store" help:"Time without a heartbeat from the leader before an election starts; use 300ms across zones."`
	StoreLeaseReads      bool          `roles:"store" help:"Serve reads under the leader's lease, without contacting the followers. This is faster, and linearizable as long as clocks run at the same rate."`
	StoreStaleBound      time.Duration `default:"5s" placeholder:"TIME" roles:"store" help:"Maximum age of the data that READONLY connections read."`
	StoreReserve         int           `default:"192" placeholder:"MIB" roles:"store" help:"Refuse writes that may grow the data when free disk space falls below this many MiB; 0 disables the limit."`
	StoreMaxmemory       string        `default:"0" placeholder:"SIZE" roles:"store" help:"Memory limit for the data, such as 500mb or 2gb; 0 means 60% of the memory of the smallest store. Use the same value on all stores."`
	StoreMaxmemoryPolicy string        `default:"noeviction" placeholder:"POLICY" roles:"store" complete:"noeviction,allkeys-lru,allkeys-lfu,allkeys-random,volatile-lru,volatile-lfu,volatile-random,volatile-ttl" help:"What happens at --store-maxmemory: refuse writes that need more memory (noeviction), or evict keys as Redis does: allkeys- or volatile- with lru, lfu or random, or volatile-ttl."`
	StoreBudgetSteps     int           `default:"120000000" placeholder:"N" roles:"store" help:"Limit on the work of one command, script or transaction. If it is exceeded, the command fails and changes nothing. The default amounts to a few seconds, during which all other commands wait."`
	StoreBudgetMemory    string        `default:"0" placeholder:"SIZE" roles:"store" help:"Memory that one command, script or transaction may allocate; 0 means a third of the free memory of the smallest store."`
	StoreCompareInterval time.Duration `default:"5m" placeholder:"TIME" roles:"store" help:"How often the stores compare their data; a store that differs from the majority rebuilds itself. With 0, only pingd check --cluster compares."`
	StoreRemoveDead      time.Duration `default:"0s" placeholder:"TIME" roles:"store" help:"Remove a store that has been unreachable for this long, provided that three voters remain and all are healthy; 0 means never."`
}

// SentinelOptions holds the settings of the Sentinel endpoint. Every store has such an endpoint,
// and the sentinel role provides it in a process without a store.
type SentinelOptions struct {
	SentinelAddr string `default:":26379" placeholder:"[HOST]:PORT" roles:"store,sentinel" help:"Address for Sentinel clients; off disables it."`
	MasterName   string `default:"master" placeholder:"NAME" roles:"store,sentinel" help:"Master name under which Sentinel reports the cluster."`
}

// RegistryOptions holds the settings shared by proxies and the backends that register in the store.
type RegistryOptions struct {
	Prefix string `default:"/app/servers/" placeholder:"KEY" roles:"proxy,counter" help:"Key prefix under which backends register in the store. A store with --etcd-addr shares these keys with etcd clients."`
}

// CounterOptions holds the settings of the counter role.
type CounterOptions struct {
	CounterAddr    string        `default:":8000" placeholder:"[HOST]:PORT" roles:"counter" help:"Address for requests from the proxies."`
	CounterKey     string        `default:"hits" placeholder:"KEY" roles:"counter" help:"Key in the store that holds the count."`
	CounterTimeout time.Duration `default:"5s" placeholder:"TIME" roles:"counter" help:"How long a visit waits for the store, including a failover."`
}

// VIPOptions holds the settings of virtual IP addresses.
type VIPOptions struct {
	VIP       []string `name:"vip" placeholder:"ADDRESS/NET" roles:"proxy" help:"Virtual IP addresses: \"10.0.0.100/24 [dev=eth0]\". Each is held by one machine with a working proxy and moves when that machine fails. Use the same value on all machines."`
	VIPNotify string   `name:"vip-notify" placeholder:"COMMAND" roles:"proxy" help:"Shell command to run when this machine takes or releases an address, with $VIP and $VIP_STATE (held or released). Use it in clouds where an API moves addresses. It is retried until it succeeds."`
}

// RunOptions holds the settings of the program that pingd run starts.
type RunOptions struct {
	Copies          string        `default:"1" placeholder:"N" roles:"run" help:"Number of instances of the program. With a Procfile it can be set per program: web=4,worker=2."`
	Procfile        string        `default:"Procfile" placeholder:"FILE" complete:"file" roles:"run" help:"File with the programs to start if PROGRAM is omitted, one \"name: command\" per line. The program named web receives requests."`
	AppPorts        int           `default:"8001" placeholder:"PORT" roles:"run" help:"First port to try. Each instance gets a free port in the variable PORT, which also replaces $PORT in its arguments."`
	AppCheck        string        `placeholder:"/PATH" roles:"run" help:"Health check path; a status below 400 means healthy. Without it, an instance is healthy once it responds on its port."`
	AppStartTimeout time.Duration `default:"1m" placeholder:"TIME" roles:"run" help:"How long an instance may take to become healthy. After that it is reported, and a reload in progress stops."`
	AppStopTimeout  time.Duration `default:"10s" placeholder:"TIME" roles:"run" help:"How long an instance may take to exit after SIGTERM before it is killed."`
}

// Starts reports whether this process starts role. The sentinel role is not started together with a
// store, which has its own Sentinel endpoint. Under "pingd run", the counter is started only if
// --role names it explicitly.
func (o *Options) Starts(role string) bool {
	named := func(r string) bool { return slices.Contains(o.Role, r) || slices.Contains(o.Role, All) }
	switch role {
	case Program:
		return o.Run
	case VIP:
		return len(o.VIP) > 0 && o.Starts(Proxy)
	}
	if o.Run && role == Counter { // the program replaces the counter
		return slices.Contains(o.Role, Counter)
	}
	return named(role) && (role != Sentinel || !named(Store))
}

// StartedRoles returns the roles that this process starts, in the order of Roles.
func (o *Options) StartedRoles() []string {
	var started []string
	for _, r := range Roles() {
		if o.Starts(r) {
			started = append(started, r)
		}
	}
	return started
}
