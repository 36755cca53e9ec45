// Package node is the pingd daemon: one process that runs one or more roles (store, Sentinel,
// counter, the user's program, proxy, virtual IP addresses, monitor).
//
// [Serve] binds all listeners first, so that a busy port is reported before anything starts. It
// then builds each role from the settings (roles.go and role_*.go) and runs the roles, together
// with some background tasks, as the components of a group (rungroup.go). The first stop signal, or
// the failure of a component, stops the components in reverse order. A second signal ends the
// process at once.
//
// The packages that implement the roles know nothing about flags or about each other. Each
// declares what it needs as a small interface, and this package implements those interfaces,
// usually with a client of the store.
//
// # Terms
//
// The store is the replicated key-value store, which speaks the Redis protocol. Processes find each
// other through it, with two kinds of keys. Each process keeps an announcement there, which lists
// its name, roles and addresses. Each backend keeps a registration there, under a key prefix that
// the proxies watch. Both keys are leases: they expire unless their process keeps renewing them.
//
// A process advertises the addresses at which other machines reach it, which can differ from the
// addresses that it binds. A process has only application rights if it logs in to the store with
// the application secret, and may then not use the keys in which pingd keeps its own state.
//
// Most functions here are methods of process, which holds the settings (opts), the bound
// listeners, the client of the store (store) and the cluster's TLS certificates (certs).
//
// # Restarts without refused connections
//
// The proxy's sockets can outlive the process in two ways, both implemented by package
// hotrestart. In a hot restart, a new process is started while the old one runs, and receives the
// listeners over a Unix socket (restart.go). In a restart by systemd, the old process leaves the
// sockets in systemd's file descriptor store, and connections wait in the accept queue until the
// new process has started (keptsockets.go).
package node
