// Package vip keeps each virtual IP address on one machine at a time. It does the job of
// keepalived, but uses leases in the store instead of VRRP.
//
// The holder of an address renews its lease five times a second with a compare-and-swap. Each
// renewal allows the kernel to use the address until shortly before the lease ends. After that,
// nftables rules (the fence) drop its packets. The address therefore falls silent by itself when
// its holder is frozen, partitioned or killed, and only then can another machine get the lease. No
// clocks are compared: a machine may take a lease when it has seen the same value for as long as
// that value says. Decision 12 in docs/decisions has the complete argument.
//
// A machine that holds at least two addresses fewer than another machine asks for an address by
// writing its name to that address's wish key, and the holder hands the address over. A rival is a
// machine outside the cluster that uses the address; pingd leaves the address to it. An address
// "answers" while the machine replies to packets for it, and is "silent" otherwise.
//
// A tenure is one period during which a machine holds a lease. An announcement is a gratuitous ARP
// packet, or its IPv6 equivalent, that tells the neighbours where the address is. A probe asks the
// neighbours who has the address, and a claim is a reply to that question. An address is "foreign"
// if another program has configured it on this machine.
//
// Keeper implements the protocol, and is tested in fake time: keeper.go competes for leases,
// tenure.go renews one, conflict.go looks for rivals, and notify.go runs --vip-notify. Host is the
// Linux side: the fence, the address on its interface, its route, and ARP and neighbour discovery.
package vip
