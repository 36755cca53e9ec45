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

	// Program and VIP are not named by --role: pingd run and --vip start them.
	Program = "program"
	VIP     = "vip"
)

// Roles returns every role but "all", in the order of the help.
func Roles() []string { return []string{Store, Proxy, Counter, Sentinel, Monitor} }

// Options holds every setting of a process. Load fills it; the zero value is not usable. The
// help tag of a field is its documentation.
//
// The tag roles names the roles that a setting belongs to. It is a mistake to set it on the
// command line of a process that starts none of them.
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

	// Given is the place where each setting was set, by flag name, without those at their
	// default.
	Given map[string]Source `kong:"-"`

	// Secret, AdminSecret and AppSecret are the contents of the files that SecretFile,
	// AdminSecretFile and AppSecretFile name, or of PINGD_SECRET and so on.
	Secret, AdminSecret, AppSecret Secret `kong:"-"`

	// Command is the name of the subcommand, empty to start the roles.
	Command string `kong:"-"`

	// Run is set by pingd run. Program is the user's program with its arguments; none: those of the
	// Procfile.
	Run     bool     `kong:"-"`
	Program []string `kong:"-"`
}

// General holds the settings of every process.
type General struct {
	Role            []string      `default:"all" words:"" placeholder:"ROLE,..." complete:"store,proxy,counter,sentinel,monitor,all" help:"Roles to start: any of store, proxy, counter, sentinel, monitor, or all."`
	Name            string        `placeholder:"NAME" help:"This node's name, unique in the cluster (default: that of the store's data directory, or the host name)."`
	Data            string        `default:"./pingd-data" placeholder:"DIR" complete:"dir" help:"Directory for all durable state, used by one process at a time."`
	Bind            string        `default:"127.0.0.1" placeholder:"HOST" help:"Host of every listener whose address names none."`
	Advertise       string        `placeholder:"HOST,..." help:"Host at which others reach this node (default: from --bind). With published ports (Docker, NAT), also the port of each listener: 10.0.0.1,redis=7001,raft=17001. A name is resolved at each connection."`
	Join            []string      `words:"" example:"127.0.0.1:6379" placeholder:"HOST[:PORT],..." help:"Redis addresses of store nodes; all addresses of a name are tried. A store without --join starts a cluster of its own."`
	SecretFile      string        `placeholder:"FILE" complete:"file" help:"File with the cluster's password, for Redis, Sentinel, the admin listener and between stores. Further lines are accepted too, while it is being changed. Also $PINGD_SECRET."`
	AdminSecretFile string        `placeholder:"FILE" complete:"file" help:"File with a password for operators: admin listener, commands, Redis with all rights. Also $PINGD_ADMIN_SECRET."`
	AppSecretFile   string        `placeholder:"FILE" complete:"file" help:"File with a password for applications: Redis and Sentinel without what is pingd's own or changes the server. Also $PINGD_APP_SECRET."`
	TLSCert         string        `name:"tls-cert" placeholder:"FILE" complete:"file" help:"This process's certificate (PEM, followed by intermediate ones): Redis, Raft, Sentinel and admin use TLS. Reloaded when it changes."`
	TLSKey          string        `name:"tls-key" placeholder:"FILE" complete:"file" help:"Private key of --tls-cert."`
	TLSCa           string        `name:"tls-ca" placeholder:"FILE" complete:"file" help:"Certificates of the authorities that sign those of nodes and clients. Subcommands need no other flag to use TLS."`
	TLSAuthClients  string        `name:"tls-auth-clients" default:"auto" placeholder:"WHEN" complete:"auto,yes,no,optional" help:"Whether clients of Redis, Sentinel and admin need a certificate: yes, no, optional, or auto (optional with a secret, else yes). Nodes always need one."`
	TLSLimitClients bool          `name:"tls-limit-clients" help:"Without a secret: clients whose certificate is not that of a node (serverAuth) have the rights of applications only."`
	TLSName         string        `name:"tls-name" placeholder:"NAME" help:"Name in the certificates of all nodes, verified instead of the address of the connection."`
	Insecure        bool          `help:"Let Redis, Raft, Sentinel and admin listen beyond loopback without a secret or client certificates."`
	AdminAddr       string        `default:":19999" placeholder:"[HOST]:PORT" help:"Address for health, metrics, status and the monitor's page; off for none."`
	AdminHost       []string      `placeholder:"NAME,..." help:"More host names that the admin listener accepts, such as that of a reverse proxy in front of it."`
	LogLevel        string        `default:"info" placeholder:"LEVEL" complete:"debug,info,warn,error" help:"Log level: debug, info, warn or error."`
	LogFormat       string        `default:"text" placeholder:"FORMAT" complete:"text,json" help:"Log format: text or json."`
	ShutdownTimeout time.Duration `default:"30s" placeholder:"TIME" help:"Time limit of a graceful stop."`
	DirectBackend   []string      `placeholder:"ADDRESS,..." help:"Virtual addresses for which this machine is a backend with direct return. pingd keeps them on lo and hides them from ARP while it runs."`
	Config          string        `placeholder:"FILE" complete:"file" help:"File of settings, one \"flag = value\" a line; # starts a comment."`
	Check           bool          `help:"Check the configuration, print it and exit."`
}

// StoreOptions holds the settings of role store.
type StoreOptions struct {
	RedisAddr            string        `default:":6379" placeholder:"[HOST]:PORT" roles:"store" help:"Address for Redis clients."`
	RaftAddr             string        `default:":16379" placeholder:"[HOST]:PORT" roles:"store" help:"Address for the other stores."`
	Expect               int           `default:"0" placeholder:"N" roles:"store" help:"With --join: form a new cluster once N stores see one another, unless there is one to join."`
	DataSlots            bool          `roles:"store" help:"Several stores share --data, as the copies of one service share a volume: each takes the first free directory of store-1, store-2 ... and its name. The first one starts the cluster, the others --join it."`
	FollowerWrites       string        `default:"forward" placeholder:"HOW" roles:"store" complete:"forward,readonly,moved" help:"What a follower does with a write: forward it to the leader, refuse it as a read-only replica does (readonly), or redirect the client to the leader (moved)."`
	LogStore             string        `default:"wal" placeholder:"KIND" roles:"store" complete:"wal,bolt" help:"Storage of the Raft log: wal (fast) or bolt."`
	ElectionTimeout      time.Duration `default:"150ms" placeholder:"TIME" roles:"store" help:"Time without a heartbeat from the leader before an election starts; use 300ms across zones."`
	StoreLeaseReads      bool          `roles:"store" help:"Answer reads on the leader's lease, without asking the followers: faster, and linearizable as long as clocks run at the same rate."`
	StoreStaleBound      time.Duration `default:"5s" placeholder:"TIME" roles:"store" help:"Maximum age of the data that READONLY connections read."`
	StoreReserve         int           `default:"192" placeholder:"MIB" roles:"store" help:"Free disk space in MiB below which writes that may grow the data are refused; 0: no limit."`
	StoreMaxmemory       string        `default:"0" placeholder:"SIZE" roles:"store" help:"Memory that the data may take, such as 500mb or 2gb; 0: 60 % of the memory of the smallest store. Set the same on all stores."`
	StoreMaxmemoryPolicy string        `default:"noeviction" placeholder:"POLICY" roles:"store" complete:"noeviction,allkeys-lru,allkeys-lfu,allkeys-random,volatile-lru,volatile-lfu,volatile-random,volatile-ttl" help:"What happens at --store-maxmemory: refuse writes that need more (noeviction), or remove keys as Redis does: allkeys- or volatile- with lru, lfu or random, or volatile-ttl."`
	StoreBudgetSteps     int           `default:"120000000" placeholder:"N" roles:"store" help:"Work that one command, script or transaction may do; one that needs more fails and changes nothing. The default is a few seconds, in which all other commands wait."`
	StoreBudgetMemory    string        `default:"0" placeholder:"SIZE" roles:"store" help:"Memory that one command, script or transaction may allocate; 0: a third of what is free on the smallest store."`
	StoreCompareInterval time.Duration `default:"5m" placeholder:"TIME" roles:"store" help:"Compare the data of the stores this often; a store that differs from the majority rebuilds itself. 0: only for pingd check --cluster."`
	StoreRemoveDead      time.Duration `default:"0s" placeholder:"TIME" roles:"store" help:"Remove a store that has not answered for this long, if three voters remain and all are healthy; 0: never."`
}

// SentinelOptions holds the settings of the Sentinel endpoint, which is part of every store
// and, without a store, a role.
type SentinelOptions struct {
	SentinelAddr string `default:":26379" placeholder:"[HOST]:PORT" roles:"store,sentinel" help:"Address for Sentinel clients; off for none."`
	MasterName   string `default:"master" placeholder:"NAME" roles:"store,sentinel" help:"Sentinel's name for the cluster."`
}

// RegistryOptions holds the settings that proxies and the servers that register share.
type RegistryOptions struct {
	Prefix string `default:"/app/servers/" placeholder:"KEY" roles:"proxy,counter" help:"Prefix of the keys in the store under which servers register."`
}

// CounterOptions holds the settings of role counter.
type CounterOptions struct {
	CounterAddr    string        `default:":8000" placeholder:"[HOST]:PORT" roles:"counter" help:"Address for the proxies."`
	CounterKey     string        `default:"hits" placeholder:"KEY" roles:"counter" help:"Key in the store that holds the count."`
	CounterTimeout time.Duration `default:"5s" placeholder:"TIME" roles:"counter" help:"Time that a visit waits for the store, including a fail-over."`
}

// VIPOptions holds the settings of virtual addresses.
type VIPOptions struct {
	VIP       []string `name:"vip" placeholder:"ADDRESS/NET" roles:"proxy" help:"Virtual addresses: each is at one of the machines whose proxies can serve, and moves when that one is gone. \"10.0.0.100/24 [dev=eth0]\". The same on all machines."`
	VIPNotify string   `name:"vip-notify" placeholder:"COMMAND" roles:"proxy" help:"Shell command to run when this machine has taken or given up an address: $VIP and $VIP_STATE, held or released. For clouds, where an API moves addresses. It is retried until it succeeds."`
}

// RunOptions holds the settings of the program that pingd run starts.
type RunOptions struct {
	Copies          string        `default:"1" placeholder:"N" roles:"run" help:"Copies of the program. With a Procfile also for each: web=4,worker=2."`
	Procfile        string        `default:"Procfile" placeholder:"FILE" complete:"file" roles:"run" help:"File with the programs to start if none is given, one \"name: command\" a line. The one named web gets requests."`
	AppPorts        int           `default:"8001" placeholder:"PORT" roles:"run" help:"Each copy gets the first free port from this one on, in the variable PORT and for $PORT in its arguments."`
	AppCheck        string        `placeholder:"/PATH" roles:"run" help:"Path that answers with a status below 400 while a copy can serve; without it, a copy is well if it accepts connections."`
	AppStartTimeout time.Duration `default:"1m" placeholder:"TIME" roles:"run" help:"Time after which a copy that does not answer is reported, and replacing the others stops."`
	AppStopTimeout  time.Duration `default:"10s" placeholder:"TIME" roles:"run" help:"Time that a copy has to end after SIGTERM; then it is killed."`
}

// Starts reports whether this process starts role. It does not start role sentinel beside a
// store, which has a Sentinel endpoint of its own, and role counter beside a program only if it is
// named.
func (o *Options) Starts(role string) bool {
	named := func(r string) bool { return slices.Contains(o.Role, r) || slices.Contains(o.Role, All) }
	switch role {
	case Program:
		return o.Run
	case VIP:
		return len(o.VIP) > 0 && o.Starts(Proxy)
	}
	if o.Run && role == Counter { // the program is in its place
		return slices.Contains(o.Role, Counter)
	}
	return named(role) && (role != Sentinel || !named(Store))
}

// Started returns the roles that this process starts, in the order of Roles.
func (o *Options) Started() []string {
	var started []string
	for _, r := range Roles() {
		if o.Starts(r) {
			started = append(started, r)
		}
	}
	return started
}
