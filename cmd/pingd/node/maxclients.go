package node

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"

	"pingd/cmd/pingd/config"
)

const (
	// defaultClients is Redis's default of maxclients.
	defaultClients = 10_000
	// fewClients are less than many applications need.
	fewClients = 1000
	// reservedFiles remain for the log, the Raft port, the admin listener and outgoing
	// connections: without them a node with many clients would drop out of its cluster.
	// About 500 of them are for unauthenticated connections to the Raft and admin ports. A
	// process without a store needs reservedWithout.
	reservedFiles, reservedWithout = 640, 288
	// enoughFiles allow every port its usual number of clients, enoughForStore those of a store.
	enoughFiles    = 65_536
	enoughForStore = 2*defaultClients + reservedFiles
)

// files is how the limit of open files is divided between the connections of the process: each
// port has its part, so that a crowd at one of them takes nothing from the others, and none takes
// what is reserved.
type files struct {
	redis, sentinel, counter int // clients
	proxy                    int // connections of visitors and to servers
	mostRedis                int // clients that CONFIG SET maxclients may allow
}

// divideOpenFiles divides the limit of open files between the started roles, as Redis adapts
// maxclients to it. Go has already raised the soft limit to the hard one.
func divideOpenFiles(o *config.Options, log *slog.Logger) files {
	limit := syscall.Rlimit{Cur: 1 << 30}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) // without a limit if it cannot be read
	f := divideFiles(uint64(limit.Cur), o.Starts)
	f.mostRedis = max(f.redis, (int(min(limit.Cur, 1<<30))-reservedFiles)/2)
	if o.Starts(config.Store) && f.redis < defaultClients {
		enough := enoughForStore
		if o.Starts(config.Proxy) || o.Starts(config.Counter) {
			enough = enoughFiles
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

// divideFiles gives each port that has clients a part of the files that are not reserved. What a
// port does not need goes to the others.
func divideFiles(limit uint64, starts func(role string) bool) (f files) {
	all := int(min(limit, 1<<30))
	reserved := reservedWithout
	if starts(config.Store) {
		reserved = reservedFiles
	}
	left := max(all-reserved, all/8, 4)
	ports := []struct {
		used        bool
		files       *int
		parts, most int
	}{
		{starts(config.Store), &f.redis, 6, defaultClients},
		{starts(config.Store) || starts(config.Sentinel), &f.sentinel, 2, defaultClients},
		{starts(config.Counter), &f.counter, 1, defaultClients},
		{starts(config.Proxy), &f.proxy, 3, 1 << 30},
	}
	for full := -1; full != 0; { // once more without the ports that have all that they need
		parts, share := 0, left
		for _, p := range ports {
			if p.used && *p.files < p.most {
				parts += p.parts
			}
		}
		full = 0
		for _, p := range ports {
			if p.used && *p.files < p.most {
				if *p.files = max(1, share*p.parts/parts); *p.files >= p.most {
					*p.files = p.most
					left -= p.most
					full++
				}
			}
		}
	}
	return f
}
