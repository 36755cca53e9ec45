// Package vip keeps each virtual address on one machine at a time.
//
// The holder of an address renews a lease in the store five times a second. Each renewal lets the
// kernel answer for the address until shortly before the lease ends. The address therefore falls
// silent by itself when its holder is frozen, cut off or killed, and only then can another machine
// get the lease. Decision 12 in docs/decisions has the complete argument.
//
// Keeper is the protocol, and is tested in fake time: keeper.go competes for leases, tenure.go
// renews one, conflict.go looks for other users of the address, and notify.go runs --vip-notify.
// Host is the Linux side: the nftables fence, the address on its interface, its route, and ARP and
// neighbour discovery.
package vip
