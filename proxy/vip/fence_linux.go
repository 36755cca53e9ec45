package vip

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// fence lets an address answer only until a deadline, which the kernel checks for each packet. It
// consists of an nftables table of the inet family and, for IPv4, one of the arp family. Both drop
// the packets of the address while the set "fenced" has an element and the set "held" has
// none. The elements of all sets expire by themselves.
//
// A process can be frozen between any two instructions, so it cannot be trusted to check that a
// renewal is still in time before it extends "held". The kernel checks that instead. Before it asks
// the store, the process draws a ticket, which goes into several sets: it stays in "left-800" while
// at least 800 ms of the lease are left, in "left-650" while 650 ms are left, and so on. After the
// store's reply the process presents the ticket, and the kernel extends "held" by the time of the
// first set that still contains it. A late reply gets the rest of the lease, or nothing.
//
// The obvious way to change a set is an nftables transaction. But every transaction makes nft and
// iptables-save start reading the ruleset again, so that they never finish a large one, and every
// transaction is an audit record. The sets are therefore changed by rules, which the process
// triggers with small control packets on the loopback interface: UDP for the inet table, ARP for
// the arp table. Control packets carry a socket mark, which only a privileged process can set.
// Transactions are needed only to create the tables and to give the address up.
//
// A fence is not safe for concurrent use.
type fence struct {
	ip          netip.Addr
	mark        uint32 // identifies the control packets of this address
	directPorts []uint16
	tables      []*nftables.Table // inet first

	conn        *nftables.Conn // nil until it is needed, and after an error
	netlinkConn *netlink.Conn  // the socket of conn
	udpSocket   int
	arpSocket   int
	ticket      netip.Addr // the latest ticket: an address in 127.0.0.0/8
}

const (
	// heldTime is how long the address answers after a renewal that was in time.
	heldTime = 800 * time.Millisecond
	// fencedTime is how long the fence outlasts its process. The kernel removes the address sooner.
	fencedTime = 10 * time.Second
	// longFencedTime replaces fencedTime while another program has configured the address, which
	// the kernel then never removes. Cloud agents need about a minute to notice a move.
	longFencedTime = 5 * time.Minute
	// kernelTick is the coarsest resolution of the kernel's timeouts.
	kernelTick = 10 * time.Millisecond

	// netlinkTimeout ends the wait for replies that never come, as when the kernel is out of memory.
	netlinkTimeout = 30 * time.Second

	loopbackIndex = 1
)

// grantTimes are the times by which a ticket can extend "held", longest first.
var grantTimes = []time.Duration{heldTime, 650 * time.Millisecond, 450 * time.Millisecond, 250 * time.Millisecond}

// command is the meaning of a control packet: its UDP port, or its ARP operation. The numbers are
// unassigned as either, so a packet has no effect while the tables are missing.
type command uint16

const (
	commandArm        command = 230 + iota // fill "fenced" for fencedTime
	commandArmLong                         // the same for longFencedTime
	commandGrant                           // present a ticket
	commandDrawTicket                      // draw a ticket for replyTimes[0]; the next numbers are for the other times
)

// errNoEffect means that a table exists but did not react to a control packet.
var errNoEffect = errors.New("a packet on the interface lo did not reach the rules")

// openFence returns the fence of an address, not yet armed. It takes over the tables of an earlier
// process as they are, because that process may still hold the address.
func openFence(ip netip.Addr, directPorts []uint16) (_ *fence, err error) {
	f := &fence{ip: ip, mark: addressHash(ip), ticket: netip.AddrFrom4([4]byte{127, 0, 0, 1}), directPorts: directPorts, udpSocket: -1, arpSocket: -1}
	name := "pingd-vip-" + tableSuffix(ip)
	f.tables = []*nftables.Table{{Family: nftables.TableFamilyINet, Name: name}}
	if ip.Is4() {
		f.tables = append(f.tables, &nftables.Table{Family: nftables.TableFamilyARP, Name: name})
	}
	defer func() {
		if err != nil {
			_ = f.remove() // there may be no tables
			f.close()
		}
	}()
	if f.udpSocket, err = markedSocket(unix.AF_INET, f.mark); err != nil {
		return nil, err
	}
	if f.arpSocket, err = markedSocket(unix.AF_PACKET, f.mark); err != nil {
		return nil, err
	}
	// A kernel without nftables refuses a transaction with a single error, but the library waits for
	// a reply to each of its messages. So the first request must not be a transaction.
	if err := f.withConn(func(c *nftables.Conn) error { _, err := c.ListTables(); return err }); err != nil {
		return nil, err
	}
	if err := f.drawTicket(replyTimes[0]); err != nil {
		return nil, err
	}
	return f, f.transact(f.replaceDirectPorts)
}

// addressHash returns a number that identifies an address and is unlikely to be in use as a mark or
// as the number of a routing table.
func addressHash(ip netip.Addr) uint32 {
	return 1<<30 | crc32.ChecksumIEEE(ip.AsSlice())>>2 // 30 bits of hash, in the range from 2^30 to 2^31
}

func tableSuffix(ip netip.Addr) string { return strings.ReplaceAll(ip.String(), ":", "-") }

func markedSocket(domain int, mark uint32) (int, error) {
	s, err := unix.Socket(domain, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("open a socket: %w", err)
	}
	if err := unix.SetsockoptInt(s, unix.SOL_SOCKET, unix.SO_MARK, int(mark)); err != nil {
		return -1, errors.Join(fmt.Errorf("mark a socket: %w", err), unix.Close(s))
	}
	return s, nil
}

// drawTicket draws a ticket for a lease that ends within+heldTime from now. within is the time
// allowed for the store's reply, and must be one of replyTimes. When drawTicket returns, the kernel
// has the ticket.
func (f *fence) drawTicket(within time.Duration) error {
	i := slices.Index(replyTimes, within)
	if i < 0 {
		return fmt.Errorf("the fence has no rule for a reply within %s", within)
	}
	return f.withRepair(func() error {
		f.ticket = netip.AddrFrom4([4]byte{127, byte(1 + rand.IntN(254)), byte(rand.Uint32()), byte(rand.Uint32())})
		if err := f.send(commandDrawTicket + command(i)); err != nil {
			return err
		}
		return f.awaitElement(lastTicketSet(), f.ticket.AsSlice())
	})
}

// grant lets the address answer for the rest of the ticket's lease, at most for heldTime.
func (f *fence) grant() error {
	if err := f.send(commandGrant); err != nil {
		return err
	}
	// A ticket that is still valid was valid when the packet arrived.
	if found, _ := f.contains(f.tables[0], lastTicketSet(), f.ticket.AsSlice()); !found {
		return ErrLate // if the table is missing, the next drawTicket creates it
	}
	return nil
}

// arm puts the fence in force for fencedTime, or for longFencedTime.
func (f *fence) arm(long bool) error {
	c := commandArm
	if long {
		c = commandArmLong
	}
	return f.withRepair(func() error {
		if err := f.send(c); err != nil {
			return err
		}
		return f.awaitElement(fencedSet, flagKey)
	})
}

// revoke silences the address at once.
func (f *fence) revoke() error {
	err := f.transact(func(c *nftables.Conn) error {
		for _, table := range f.tables {
			c.FlushSet(&nftables.Set{Table: table, Name: heldSet})
		}
		return nil
	})
	if errors.Is(err, unix.ENOENT) {
		return nil // the next arm creates the tables, with an empty set
	}
	return err
}

// withRepair runs an operation, and creates the tables if it fails, as it does after
// "nft flush ruleset".
func (f *fence) withRepair(operation func() error) error {
	err := operation()
	if errors.Is(err, errNoEffect) {
		err = operation() // the element may have expired while this process was frozen
	}
	if err == nil {
		return nil
	}
	if err := f.transact(f.createTables); err != nil {
		return err
	}
	return operation()
}

// send sends a control packet to each table. The inet table comes last, so that a ticket which it
// accepts was accepted by the arp table too.
func (f *fence) send(c command) error {
	if f.ip.Is4() {
		frame := arpFrame(make([]byte, 6), netip.IPv4Unspecified(), f.ticket)
		packet := frame[ethernetHeaderLen:]
		binary.BigEndian.PutUint16(packet[arpOperationOffset:], uint16(c))
		to := &unix.SockaddrLinklayer{Ifindex: loopbackIndex, Protocol: networkOrder(unix.ETH_P_ARP), Halen: 6}
		if err := unix.Sendto(f.arpSocket, packet, 0, to); err != nil {
			return fmt.Errorf("send on lo: %w", err)
		}
	}
	err := unix.Sendto(f.udpSocket, nil, 0, &unix.SockaddrInet4{Addr: f.ticket.As4(), Port: int(c)})
	if err != nil && !errors.Is(err, unix.EPERM) { // EPERM: the rule has dropped the packet, as it should
		return fmt.Errorf("send on lo: %w", err)
	}
	return nil
}

// awaitElement waits until the named set of each table contains the key. A busy kernel may process
// the ARP packet after the system call has returned.
func (f *fence) awaitElement(set string, key []byte) error {
	const longestPause = 32 * time.Millisecond
	for _, table := range f.tables {
		for wait := time.Millisecond; ; wait *= 2 {
			found, err := f.contains(table, set, key)
			if err != nil {
				return err
			}
			if found {
				break
			}
			if wait > longestPause {
				return errNoEffect
			}
			time.Sleep(wait)
		}
	}
	return nil
}

// contains reports whether a set contains key. Reading a set is not a transaction.
func (f *fence) contains(table *nftables.Table, set string, key []byte) (found bool, err error) {
	err = f.withConn(func(c *nftables.Conn) error {
		elements, err := c.GetSetElements(&nftables.Set{Table: table, Name: set})
		found = slices.ContainsFunc(elements, func(e nftables.SetElement) bool { return bytes.Equal(e.Key, key) })
		return err
	})
	return found, err
}

// transact applies all changes that fill makes, or none.
func (f *fence) transact(fill func(*nftables.Conn) error) error {
	return f.withConn(func(c *nftables.Conn) error {
		if err := fill(c); err != nil {
			return err
		}
		return c.Flush()
	})
}

// withConn calls use with the netlink connection. The connection is kept open, because closing it
// waits for the transactions of other programs, which take seconds with a large ruleset.
func (f *fence) withConn(use func(*nftables.Conn) error) (err error) {
	if f.conn == nil {
		f.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
			f.netlinkConn = c
			return nil
		}))
	}
	if err == nil {
		err = f.netlinkConn.SetReadDeadline(time.Now().Add(netlinkTimeout))
	}
	if err == nil {
		err = use(f.conn)
	}
	if err == nil {
		return nil
	}
	f.closeConn() // it may have unread replies
	if errno, ok := errors.AsType[unix.Errno](err); ok {
		err = errno // the library repeats it for each message of a transaction
	}
	return fmt.Errorf("nftables: %w", err)
}

func (f *fence) closeConn() {
	if f.conn != nil {
		_ = f.conn.CloseLasting()
		f.conn = nil
	}
}

// remove deletes the tables.
func (f *fence) remove() error { return f.removeTables(f.tables...) }

// removeOldTables deletes the tables that a killed pingd 0.2 has left behind. They would block the
// address for up to 10 s.
func (f *fence) removeOldTables() error {
	name := "pingd-" + tableSuffix(f.ip)
	if f.ip.Is6() {
		return f.removeTables(&nftables.Table{Family: nftables.TableFamilyIPv6, Name: name})
	}
	return f.removeTables(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: name}, &nftables.Table{Family: nftables.TableFamilyARP, Name: name})
}

// removeTables deletes the given tables if they exist. If none exists, there is no transaction.
func (f *fence) removeTables(tables ...*nftables.Table) error {
	return f.transact(func(c *nftables.Conn) error {
		existing, err := c.ListTables()
		for _, e := range existing {
			if slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Family == e.Family && t.Name == e.Name }) {
				c.DelTable(e)
			}
		}
		return err
	})
}

// close closes the sockets, and leaves the tables as they are.
func (f *fence) close() {
	f.closeConn()
	closeSocket(&f.udpSocket)
	closeSocket(&f.arpSocket)
}

// closeSocket closes a socket unless it is -1, and sets it to -1.
func closeSocket(s *int) {
	if *s >= 0 {
		_ = unix.Close(*s)
		*s = -1
	}
}
