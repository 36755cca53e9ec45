package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/client"
)

// commands registers the subcommands, in the order of the help.
//
// Besides the tags of kong, uses names the settings that a command reads, where tls stands
// for the flags of certificates; example is what to type when an argument is missing.
type commands struct {
	Run        runCmd        `cmd:"" uses:"copies,procfile,app-ports,app-check,app-start-timeout,app-stop-timeout,prefix,role,join,secret-file,config,tls" help:"Start your own program behind the proxy: copies of it, started again when they end, registered while they answer. Without --join the whole stack starts too. Without PROGRAM those of the Procfile start."`
	Reload     reloadCmd     `cmd:"" uses:"admin-addr,bind,secret-file,config,tls" help:"Replace the copies of the program that pingd run started, one by one, without losing a request. SIGHUP does the same."`
	Status     statusCmd     `cmd:"" uses:"join,secret-file,config,tls" help:"Show the cluster: leader, term, members and their state."`
	Members    membersCmd    `cmd:"" uses:"join,secret-file,config,tls" help:"List the store nodes."`
	Remove     removeCmd     `cmd:"" uses:"join,secret-file,config,tls" example:"pingd remove NAME   (pingd members lists them)" help:"Remove a store node from the cluster."`
	Replace    replaceCmd    `cmd:"" uses:"join,secret-file,config,tls" example:"pingd replace s3 s4   (pingd members lists the names)" help:"Remove store OLD from the cluster as soon as NEW, started with --join, has all data and votes."`
	Transfer   transferCmd   `cmd:"" uses:"join,secret-file,config,tls" help:"Transfer the leadership to NAME, or to the most up-to-date node."`
	Servers    serversCmd    `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" help:"Show the servers behind the proxies, a line for each."`
	Drain      drainCmd      `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd drain app1   (pingd servers lists them)" help:"Send no new requests to a server, at all proxies; requests under way finish. Lasts until pingd ready."`
	Ready      readyCmd      `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd ready app1   (pingd servers lists them)" help:"Send requests to a drained server again."`
	Weight     weightCmd     `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd weight app1 10   (pingd servers lists them)" help:"Set a server's weight, 0 to 256, at all proxies; \"own\" restores the weight it registered with."`
	Maintain   maintainCmd   `cmd:"" name:"maintenance" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd maintenance on shop.example.org/ --except=10.0.0.0/8" help:"Answer 503 for a host and path, or for everything, at all proxies: on, off, or show what is closed."`
	Explain    explainCmd    `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd explain ID   (the X-Request-Id of the answer)" help:"Show what happened to a request: which server it went to and why, what failed, and how long each step took. ID is its X-Request-Id. Without one, list the latest that failed or were slow."`
	Backup     backupCmd     `cmd:"" uses:"join,secret-file,config,tls" example:"pingd backup store.pingd" help:"Write a consistent backup of all data to FILE, or to standard output (-)."`
	Restore    restoreCmd    `cmd:"" uses:"join,secret-file,config,tls" example:"pingd restore store.pingd   or dump.rdb, appendonlydir, redis://HOST:6379 --follow" help:"Load a backup, an RDB or append-only file of Redis, or the data and writes of a Redis server, into a running cluster."`
	Import     importCmd     `cmd:"" example:"pingd import /etc/haproxy/haproxy.cfg > pingd.conf" help:"Print the settings of pingd for a configuration file of HAProxy, nginx, Caddy, Traefik, confd, Redis or Sentinel, or a compose file with pingd in place of these, and what has no counterpart."`
	Recover    recoverCmd    `cmd:"" uses:"data,name,config" help:"Continue with this stopped node alone, when a majority of the nodes is lost for good, or to drop log entries that crash the store or were a mistake."`
	Check      checkAnyCmd   `cmd:"" name:"check" uses:"join,secret-file,config,tls" help:"Check whether a stopped node's data directory, or a backup, is intact; with --cluster, whether all stores hold the same data."`
	Top        topCmd        `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" help:"Watch the cluster and this host, or host NAME, in the terminal. With --join, a monitor of that cluster."`
	Note       noteCmd       `cmd:"" uses:"join,secret-file,config,tls" example:"pingd note deployed 1.4" help:"Put a note on the timeline of the monitor's page."`
	Health     healthCmd     `cmd:"" uses:"admin-addr,bind,config,tls" help:"Check the health of the process on this machine (exit status 0 or 1)."`
	KeepPorts  keepPortsCmd  `cmd:"" name:"keep-ports" uses:"config" example:"pingd keep-ports $(systemctl show pingd --value -p MainPID) --config=/etc/pingd.conf" help:"Before an upgrade from 0.2: let systemd keep the proxy ports of process PID open during the restart. The packages do this."`
	RedisCLI   redisCLICmd   `cmd:"" name:"redis-cli" uses:"join,secret-file,config,tls" help:"Send a Redis command, or those of standard input, as redis-cli does, with its arguments. Flags of pingd stand before redis-cli. Also when pingd is called by that name."`
	Version    versionCmd    `cmd:"" help:"Show the version."`
	Completion completionCmd `cmd:"" example:"pingd completion bash" help:"Write the completion script for a shell: bash, zsh or fish."`
	Man        manCmd        `cmd:"" help:"Write the manual page: pingd man | man -l -"`
}

// command is a subcommand: a struct of its flags and arguments. It may also implement
// config.Checker.
type command interface {
	Run(ctx context.Context, e *env) error
}

// How long the commands wait for an answer.
const (
	askTimeout    = 2 * time.Second // long enough for a fail-over
	changeTimeout = 10 * time.Second
)

// env is the surroundings of a subcommand.
type env struct {
	config.Options
	in io.Reader
	// out is for results and msg for messages beside them. Both are text for people:
	// control characters are replaced, since names come from other machines.
	out, msg io.Writer
	raw      io.Writer // standard output without that: for JSON, backups and scripts
	// dial opens connections without TLS to admin listeners, and those of redis-cli. Tests replace it.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

func newEnv(o config.Options, in io.Reader, stdout, stderr io.Writer) *env {
	return &env{Options: o, in: in, out: plain{stdout}, msg: plain{stderr}, raw: stdout, dial: new(net.Dialer).DialContext}
}

// storeAddrs returns the Redis addresses of --join, or that of a store on this machine.
func (e *env) storeAddrs() []string {
	if addrs := e.JoinAddrs(); len(addrs) > 0 {
		return addrs
	}
	return []string{"127.0.0.1:" + config.DefaultRedisPort}
}

// withStore calls do with a client of the cluster. One node may take tryTimeout for an
// answer; 0: the client's default.
func (e *env) withStore(tryTimeout time.Duration, do func(*client.Client) error) (err error) {
	certificates, err := node.OpenCerts(e.Options, nil)
	if err != nil {
		return err
	}
	c, err := client.New(client.Config{Addrs: e.storeAddrs(), Secrets: e.StoreLogins(), Dial: node.StoreDialer(certificates), TryTimeout: tryTimeout})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	err = withoutCommand(do(c))
	switch {
	case !errors.Is(err, client.ErrUnavailable) || strings.Contains(err.Error(), "\nhint: "):
		return err
	case strings.Contains(err.Error(), "CLUSTERDOWN"):
		return fmt.Errorf("%w\nhint: pingd status --join=%s shows which members are dead", err, e.storeAddrs()[0])
	}
	return fmt.Errorf("%w\nhint: --join=HOST:PORT names a store node that runs", err)
}

// userError is an error of the client with another text.
type userError struct {
	error
	text string
}

func (e userError) Error() string { return e.text }
func (e userError) Unwrap() error { return e.error }

// withoutCommand removes the name of the Redis command from an error of the client: the user
// did not type it.
func withoutCommand(err error) error {
	var prefix string
	if call, ok := errors.AsType[*client.CallError](err); ok {
		prefix = call.Command + ": "
	} else if reply, ok := errors.AsType[*client.ReplyError](err); ok {
		prefix = reply.Command + ": "
	} else {
		return err
	}
	before, after, _ := strings.Cut(err.Error(), prefix)
	return userError{err, before + strings.TrimPrefix(after, "ERR ")}
}

// clusterAdmin is what the commands about store nodes need of the client.
type clusterAdmin interface {
	Status(ctx context.Context) (json.RawMessage, error)
	Members(ctx context.Context) ([]client.Member, error)
	Remove(ctx context.Context, name string) error
	Transfer(ctx context.Context, name string) error
}

// askCluster calls do with a client of the cluster, and bounds its time.
func (e *env) askCluster(ctx context.Context, limit time.Duration, do func(context.Context, *env, clusterAdmin) error) error {
	return e.withStore(0, func(c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return do(ctx, e, c)
	})
}

// jsonFlag is the flag of commands that can print JSON.
type jsonFlag struct {
	JSON bool `name:"json" help:"Print JSON."`
}

func (e *env) writeJSON(v any) error {
	enc := json.NewEncoder(e.raw)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
