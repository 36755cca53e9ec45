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

// commands lists the subcommands, in the order of the help.
//
// Besides kong's tags, "uses" lists the settings that a subcommand reads ("tls" stands for all
// certificate flags), and "example" is shown when an argument is missing.
type commands struct {
	Run        runCmd         `cmd:"" uses:"copies,procfile,app-ports,app-check,app-start-timeout,app-stop-timeout,prefix,role,join,secret-file,config,tls" help:"Run your own program behind the proxy. Its instances are restarted when they exit and registered while they are healthy. Without --join, the whole stack starts too. Without PROGRAM, the programs in the Procfile start."`
	Reload     reloadCmd      `cmd:"" uses:"admin-addr,bind,secret-file,config,tls" help:"Replace the instances that pingd run started, one by one, without losing a request. SIGHUP does the same."`
	Status     statusCmd      `cmd:"" uses:"join,secret-file,config,tls" help:"Show the cluster: leader, term, members and their state."`
	Members    membersCmd     `cmd:"" uses:"join,secret-file,config,tls" help:"List the store nodes."`
	Remove     removeCmd      `cmd:"" uses:"join,secret-file,config,tls" example:"pingd remove NAME   (pingd members lists them)" help:"Remove a store node from the cluster."`
	Replace    replaceCmd     `cmd:"" uses:"join,secret-file,config,tls" example:"pingd replace s3 s4   (pingd members lists the names)" help:"Remove store OLD from the cluster as soon as NEW, started with --join, has all data and is a voter."`
	Transfer   transferCmd    `cmd:"" uses:"join,secret-file,config,tls" help:"Transfer leadership to NAME, or to the most up-to-date node."`
	Servers    serversCmd     `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" help:"List the backends of the proxies."`
	Drain      drainCmd       `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd drain app1   (pingd servers lists them)" help:"Stop sending new requests to a backend, at all proxies, until pingd ready. Requests in progress finish."`
	Ready      readyCmd       `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd ready app1   (pingd servers lists them)" help:"Resume sending requests to a drained backend."`
	Weight     weightCmd      `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd weight app1 10   (pingd servers lists them)" help:"Set a backend's weight, 0 to 256, at all proxies; \"own\" restores the weight it registered with."`
	Maintain   maintenanceCmd `cmd:"" name:"maintenance" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd maintenance on shop.example.org/ --except=10.0.0.0/8" help:"Turn maintenance mode on or off for a host and path, or for everything: all proxies respond with 503. Without arguments, list what is closed."`
	Explain    explainCmd     `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" example:"pingd explain ID   (the X-Request-Id of the response)" help:"Show what happened to a request: which backend it went to and why, what failed, and how long each step took. ID is its X-Request-Id. Without ID, list recent requests that failed or were slow."`
	Backup     backupCmd      `cmd:"" uses:"join,secret-file,config,tls" example:"pingd backup store.pingd" help:"Write a consistent backup of all data to FILE, or to standard output (-)."`
	Restore    restoreCmd     `cmd:"" uses:"join,secret-file,config,tls" example:"pingd restore store.pingd   or dump.rdb, appendonlydir, redis://HOST:6379 --follow, etcd://HOST:2379" help:"Load data into a running cluster from a backup, a Redis RDB or append-only file, a running Redis server, or a running etcd."`
	Import     importCmd      `cmd:"" example:"pingd import /etc/haproxy/haproxy.cfg > pingd.conf" help:"Convert an HAProxy, nginx, Caddy, Traefik, confd, Redis or Sentinel configuration, or a compose file that uses them, to pingd's settings. Anything without an equivalent is listed."`
	Recover    recoverCmd     `cmd:"" uses:"data,name,config" help:"Turn this stopped node into a cluster of its own. Use it when a majority of the nodes is lost for good, or to drop log entries that crash the store or were a mistake."`
	Check      checkCmd       `cmd:"" name:"check" uses:"join,secret-file,config,tls" help:"Check whether a stopped node's data directory, or a backup, is intact; with --cluster, whether all stores hold the same data."`
	Top        topCmd         `cmd:"" uses:"admin-addr,bind,join,secret-file,config,tls" help:"Watch the cluster and this host, or host NAME, in the terminal. With --join, use a monitor of that cluster."`
	Note       noteCmd        `cmd:"" uses:"join,secret-file,config,tls" example:"pingd note deployed 1.4" help:"Add a note to the timeline on the monitor page."`
	Health     healthCmd      `cmd:"" uses:"admin-addr,bind,config,tls" help:"Check the health of the process on this machine (exit status 0 or 1)."`
	KeepPorts  keepPortsCmd   `cmd:"" name:"keep-ports" uses:"config" example:"pingd keep-ports $(systemctl show pingd --value -p MainPID) --config=/etc/pingd.conf" help:"Before an upgrade from 0.2: let systemd keep the proxy ports of process PID open during the restart. The packages do this."`
	RedisCLI   redisCLICmd    `cmd:"" name:"redis-cli" uses:"join,secret-file,config,tls" help:"Send a Redis command, or the commands on standard input, like redis-cli and with its arguments. Put pingd's flags before redis-cli. This also runs when pingd is invoked as redis-cli."`
	Version    versionCmd     `cmd:"" help:"Show the version."`
	Completion completionCmd  `cmd:"" example:"pingd completion bash" help:"Write the completion script for a shell: bash, zsh or fish."`
	Man        manCmd         `cmd:"" help:"Write the manual page: pingd man | man -l -"`
}

// command is a subcommand: a struct that holds its flags and arguments. It may also implement
// config.Checker.
type command interface {
	Run(ctx context.Context, e *env) error
}

// Timeouts for requests that read and requests that change something.
const (
	queryTimeout  = 2 * time.Second // long enough for a failover
	changeTimeout = 10 * time.Second
)

// env holds the settings, streams and network access that a subcommand runs with.
type env struct {
	config.Options
	in io.Reader
	// out receives results and msg receives diagnostics. Both replace control characters, because
	// the text includes names from other machines.
	out, msg io.Writer
	raw      io.Writer // unfiltered standard output, for JSON, backups and scripts
	// dial opens the unencrypted connections to admin listeners and for redis-cli. Tests replace
	// it.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

func newEnv(o config.Options, in io.Reader, stdout, stderr io.Writer) *env {
	return &env{Options: o, in: in, out: sanitizingWriter{stdout}, msg: sanitizingWriter{stderr}, raw: stdout, dial: new(net.Dialer).DialContext}
}

// storeAddrs returns the --join addresses, or the default address of a store on this machine.
func (e *env) storeAddrs() []string {
	if addrs := e.JoinAddrs(); len(addrs) > 0 {
		return addrs
	}
	return []string{"127.0.0.1:" + config.DefaultRedisPort}
}

// defaultTryTimeout, as the tryTimeout of withStore, selects the client's default.
const defaultTryTimeout = 0

// withStore calls do with a client of the cluster, and adds a hint if the cluster is unavailable.
// tryTimeout is how long a single node may take to reply.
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
	err = stripCommandName(do(c))
	switch {
	case !errors.Is(err, client.ErrUnavailable) || strings.Contains(err.Error(), "\nhint: "):
		return err
	case strings.Contains(err.Error(), "CLUSTERDOWN"):
		return fmt.Errorf("%w\nhint: pingd status --join=%s shows which members are dead", err, e.storeAddrs()[0])
	}
	return fmt.Errorf("%w\nhint: use --join=HOST:PORT with the address of a running store node", err)
}

// rewordedError wraps an error and replaces its message.
type rewordedError struct {
	error
	text string
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.error }

// stripCommandName removes the name of the Redis command from a client error, because the user did
// not type that command.
func stripCommandName(err error) error {
	var prefix string
	if call, ok := errors.AsType[*client.CallError](err); ok {
		prefix = call.Command + ": "
	} else if reply, ok := errors.AsType[*client.ReplyError](err); ok {
		prefix = reply.Command + ": "
	} else {
		return err
	}
	before, after, _ := strings.Cut(err.Error(), prefix)
	return rewordedError{err, before + strings.TrimPrefix(after, "ERR ")}
}

// clusterAdmin is the part of the store client that the membership subcommands use. Such a
// subcommand does its work in a method runWith, which tests call with a fake.
type clusterAdmin interface {
	Status(ctx context.Context) (json.RawMessage, error)
	Members(ctx context.Context) ([]client.Member, error)
	Remove(ctx context.Context, name string) error
	Transfer(ctx context.Context, name string) error
}

// withClusterAdmin calls do with a client of the cluster and a context that expires after timeout.
func (e *env) withClusterAdmin(ctx context.Context, timeout time.Duration, do func(context.Context, *env, clusterAdmin) error) error {
	return e.withStore(defaultTryTimeout, func(c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return do(ctx, e, c)
	})
}

// jsonFlag is embedded by subcommands that can print JSON.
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
