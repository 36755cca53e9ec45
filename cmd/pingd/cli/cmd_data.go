package cli

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"pingd/cmd/pingd/cli/datacmd"
	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/client"
	"pingd/kv/etcd/remote"
	"pingd/kv/replica"
)

func (e *env) streams() datacmd.Streams { return datacmd.Streams{In: e.in, Out: e.out, Err: e.msg} }

// backupCmd is "pingd backup". Like the other subcommands in this file, it only validates its
// arguments and leaves the work to package datacmd.
type backupCmd struct{ datacmd.Backup }

// Problems implements config.Checker.
func (c *backupCmd) Problems(config.Options) []config.Problem {
	return config.OneOf("--format=", c.Format, datacmd.FormatPingd, datacmd.FormatRDB)
}

// Run writes a backup.
func (c *backupCmd) Run(ctx context.Context, e *env) error {
	std := e.streams()
	// A backup is binary, so it must bypass e.out, which replaces control characters.
	std.Out = e.raw
	return e.withStore(defaultTryTimeout, func(store *client.Client) error { return c.Write(ctx, store, std) })
}

// restoreCmd is "pingd restore".
type restoreCmd struct{ datacmd.Restore }

// Problems implements config.Checker.
func (c *restoreCmd) Problems(o config.Options) []config.Problem {
	if p := c.sourceProblem(o.JoinAddrs()); p.Where != "" {
		return []config.Problem{p}
	}
	if !c.Replace || !c.Merge {
		return nil
	}
	return []config.Problem{{
		Where: "--replace", Rule: "cannot be combined with --merge", Hint: "use one of them: --replace removes the cluster's keys first, --merge keeps them",
	}}
}

// sourceProblem validates the flags that depend on the kind of source. It returns the zero Problem
// if they are valid.
func (c *restoreCmd) sourceProblem(join []string) (p config.Problem) {
	const tlsExample = "pingd restore etcds://HOST:2379 --source-ca=ca.crt --source-cert=client.crt --source-key=client.key"
	source, err := remote.ParseURL(c.File)
	switch {
	case remote.IsURL(c.File) && err != nil:
		rule, hint, _ := strings.Cut(err.Error(), "\nhint: ")
		return config.Problem{Where: datacmd.RedactURL(c.File), Rule: rule, Hint: hint}
	case source.TLS == nil && c.SourceCA+c.SourceCert+c.SourceKey != "":
		return config.Problem{Where: "--source-ca, --source-cert or --source-key", Rule: "needs the address of an etcd with TLS", Hint: tlsExample}
	case (c.SourceCert == "") != (c.SourceKey == ""):
		return config.Problem{Where: "--source-cert and --source-key", Rule: "must be given together", Hint: tlsExample}
	case strings.HasPrefix(c.File, "http://") || strings.HasPrefix(c.File, "https://"):
		return config.Problem{Where: datacmd.RedactURL(c.File), Rule: "is not a source that restore knows", Hint: "for etcd, write etcd://HOST:2379, or etcds://HOST:2379 for TLS"}
	case !remote.IsURL(c.File):
		return c.followProblem(join)
	case c.Follow || c.Switch:
		return config.Problem{Where: "--follow or --switch", Rule: "works only with Redis", Hint: "stop etcd's writers, then: pingd restore " + datacmd.RedactURL(c.File)}
	}
	return p
}

// followProblem validates the flags for copying from a running Redis server. It returns the zero
// Problem if they are valid.
func (c *restoreCmd) followProblem(join []string) (p config.Problem) {
	server := datacmd.IsServer(c.File)
	if !server {
		if c.Follow || c.Switch {
			return config.Problem{Where: "--follow", Rule: "needs the address of a server", Hint: "pingd restore redis://HOST:6379 --follow"}
		}
		return p
	}
	address := datacmd.RedactURL(c.File)
	_, host, _ := strings.Cut(address, "://")
	host, _, _ = strings.Cut(host, "/")
	switch {
	case !c.Follow && !c.Switch:
		return config.Problem{Where: address, Rule: "is a server, not a file", Hint: "--follow copies its data and its writes"}
	case c.Merge:
		return config.Problem{Where: "--merge", Rule: "cannot be combined with --follow", Hint: "--replace removes the cluster's keys first"}
	case c.DryRun:
		return config.Problem{Where: "--dry-run", Rule: "cannot be combined with --follow", Hint: "redis-cli --rdb dump.rdb, then pingd restore dump.rdb --dry-run"}
	case !c.Switch && isLoopback(host) && slices.ContainsFunc(join, func(a string) bool { return !isLoopback(a) }):
		return config.Problem{Where: address, Rule: "is a loopback address, which means a different machine to each store", Hint: "use the address at which the stores can reach the server"}
	}
	return p
}

// isLoopback reports whether an address, with or without a port, is a loopback address.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = strings.Trim(addr, "[]")
	}
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || (ip != nil && ip.IsLoopback())
}

// Run loads a backup.
func (c *restoreCmd) Run(ctx context.Context, e *env) error {
	c.Join = strings.Join(e.JoinAddrs(), ",")
	return e.withStore(datacmd.LoadTryTimeout, func(store *client.Client) error { return c.Load(ctx, store, e.streams()) })
}

// recoverCmd is "pingd recover".
type recoverCmd struct {
	Confirm string `name:"confirm" placeholder:"NAME" help:"Confirm with the name of this node, as in --name. Without it, only show the state of the node and what would be dropped."`

	Until string   `name:"until" placeholder:"INDEX|TIME" help:"Drop the log entry with this index and all later entries, or all entries from this time on: 14:03, \"2026-03-01 14:03:20\" (local time), 2026-03-01T13:03:20Z, or 10m for ten minutes ago."`
	Skip  []string `name:"skip" placeholder:"INDEX[:N]" help:"Drop the log entry with this index, or only its Nth command, and keep the later entries. Repeatable."`
	List  bool     `name:"list" help:"Only print every command that would be dropped, with its values."`
}

// Problems implements config.Checker.
func (c *recoverCmd) Problems(o config.Options) []config.Problem {
	if _, problems := c.parseDrop(); problems != nil {
		return problems
	}
	name := nodeName(o)
	if c.Confirm == "" || c.Confirm == name {
		return nil
	}
	return []config.Problem{{
		Where: "--confirm=" + c.Confirm, Rule: "is not the name of this node, " + name, Hint: "pingd recover, without --confirm, shows what to type",
	}}
}

// parseDrop parses --until and --skip, and validates --list.
func (c *recoverCmd) parseDrop() (drop replica.Drop, problems []config.Problem) {
	if c.Until != "" {
		var err error
		drop.Until, drop.UntilTime, err = datacmd.ParseUntil(c.Until, time.Now())
		if err != nil {
			problems = append(problems, config.Problem{
				Where: "--until=" + c.Until, Rule: err.Error(), Hint: "--until=1234, --until=14:03 or --until=2026-03-01T14:03:20+01:00",
			})
		}
	}
	for _, text := range c.Skip {
		ref, err := datacmd.ParseSkip(text)
		if err != nil {
			problems = append(problems, config.Problem{
				Where: "--skip=" + text, Rule: err.Error(), Hint: "--skip=1234 drops entry 1234, and --skip=1234:2 only its second command",
			})
		}
		drop.Skip = append(drop.Skip, ref)
	}
	switch {
	case c.List && c.Confirm != "":
		problems = append(problems, config.Problem{Where: "--list", Rule: "cannot be combined with --confirm", Hint: "--confirm writes the same list to a file"})
	case c.List && c.Until == "" && len(c.Skip) == 0:
		problems = append(problems, config.Problem{Where: "--list", Rule: "needs --until or --skip", Hint: "pingd recover --list --until=10m lists the last ten minutes"})
	}
	return drop, problems
}

// nodeName returns --name if it is set, and otherwise the name recorded in the data directory.
func nodeName(o config.Options) string {
	if _, given := o.Given["name"]; given {
		return o.Name
	}
	return cmp.Or(replica.NodeName(o.Data, slog.New(slog.DiscardHandler)), o.Name)
}

// Run turns a stopped node into a single-node cluster.
func (c *recoverCmd) Run(ctx context.Context, e *env) error {
	log, _ := node.NewLogger(e.msg, e.Options)
	drop, _ := c.parseDrop() // checked by Problems
	recovery := datacmd.Recover{Dir: e.Data, Name: nodeName(e.Options), Drop: drop, List: c.List, Confirmed: c.Confirm != "", Log: log}
	return recovery.Run(ctx, e.streams())
}

// checkFilesCmd is "pingd check PATH".
type checkFilesCmd struct {
	Path string `arg:"" name:"PATH"`
}

// Problems implements config.Checker.
func (c *checkFilesCmd) Problems(config.Options) []config.Problem {
	if !strings.HasSuffix(c.Path, ".conf") {
		return nil
	}
	return []config.Problem{{Where: "pingd check " + c.Path, Rule: "checks data and backups, not settings", Hint: "pingd --check --config=" + c.Path}}
}

// Run checks a data directory or a backup.
func (c *checkFilesCmd) Run(_ context.Context, e *env) error {
	return datacmd.Check(c.Path, e.streams())
}
