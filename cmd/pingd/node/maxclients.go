package node

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"

	"pingd/cmd/pingd/config"
)

const (
	// defaultClients is Redis's default for maxclients.
	defaultClients = 10_000
	// fewClients is the limit below which a warning is logged, because many applications need more.
	fewClients = 1000
	// reservedFiles descriptors are kept for the Raft log, the Raft port, the admin listener and
	// outgoing connections. Without them, a node with many clients would drop out of its cluster.
	// About 500 are for unauthenticated connections to the Raft and admin ports.
	reservedFiles = 640
	// reservedWithoutStore is the reserve of a process without a store.
	reservedWithoutStore = 288
	// enoughFiles is a limit that gives every port its usual number of clients.
	enoughFiles = 65_536
	// enoughForStore is such a limit for a process without a proxy or counter. It covers the Redis
	// port and the Sentinel port.
	enoughForStore = 2*defaultClients + reservedFiles
	// unlimitedFiles stands for any limit that is too high to matter.
	unlimitedFiles = 1 << 30
)

// fileBudget divides the limit on open files among the ports of the process. Each port has its own
// share, so that a flood of connections to one port cannot starve the other ports or use up the
// reserve.
type fileBudget struct {
	redis, sentinel, etcd, counter int // maximum numbers of clients
	proxy                          int // connections from clients and to backends
	maxRedis                       int // the highest value that CONFIG SET maxclients accepts
}

// divideOpenFiles divides the limit on open files among the started roles, much as Redis adapts
// maxclients to that limit. The Go runtime has already raised the soft limit to the hard limit.
func divideOpenFiles(o *config.Options, log *slog.Logger) fileBudget {
	limit := syscall.Rlimit{Cur: unlimitedFiles}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // on error, assume no limit
	f := divideFiles(uint64(limit.Cur), o.Starts, o.ServesEtcd())
	f.maxRedis = max(f.redis, (int(min(limit.Cur, unlimitedFiles))-reservedFiles)/2)
	if o.Starts(config.Store) && f.redis < defaultClients {
		enough := enoughForStore
		if o.Starts(config.Proxy) || o.Starts(config.Counter) {
			enough = enoughFiles
		} else if o.ServesEtcd() {
			enough += defaultClients
		}
		level := slog.LevelInfo
		if f.redis < fewClients {
			level = slog.LevelWarn
		}
		log.Log(context.Background(), level, "the limit of open files allows fewer clients than usual", "open_files", limit.Cur, "maxclients", f.redis,
			"sentinel_clients", f.sentinel, "hint", fmt.Sprintf("ulimit -n %d, or LimitNOFILE=%d of systemd", enough, enough))
	}
	return f
}

// divideFiles divides the unreserved files among the ports that are in use, in proportion to fixed
// weights. A port gets no more than it needs, and the surplus goes to the other ports.
func divideFiles(limit uint64, starts func(role string) bool, servesEtcd bool) (f fileBudget) {
	all := int(min(limit, unlimitedFiles))
	reserved := reservedWithoutStore
	if starts(config.Store) {
		reserved = reservedFiles
	}
	// Under a very low limit, the ports still get an eighth of the files, and at least four.
	left := max(all-reserved, all/8, 4)
	ports := []struct {
		used           bool
		files          *int
		weight, needed int
	}{
		{used: starts(config.Store), files: &f.redis, weight: 6, needed: defaultClients},
		{used: starts(config.Store) || starts(config.Sentinel), files: &f.sentinel, weight: 2, needed: defaultClients},
		{used: servesEtcd, files: &f.etcd, weight: 3, needed: defaultClients},
		{used: starts(config.Counter), files: &f.counter, weight: 1, needed: defaultClients},
		{used: starts(config.Proxy), files: &f.proxy, weight: 3, needed: unlimitedFiles},
	}
	for {
		totalWeight := 0
		for _, p := range ports {
			if p.used && *p.files < p.needed {
				totalWeight += p.weight
			}
		}
		available := left
		for _, p := range ports {
			if !p.used || *p.files >= p.needed {
				continue
			}
			*p.files = min(max(1, available*p.weight/totalWeight), p.needed)
			if *p.files == p.needed {
				left -= p.needed
			}
		}
		// If a port got all it needs, divide the rest again among the other ports.
		if left == available {
			return f
		}
	}
}
