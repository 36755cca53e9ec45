package vip

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"pingd/proxy/direct"
)

// This file builds the nftables rules of a fence. They drop the packets of a virtual address while
// the set "fenced" has an element and the set "held" has none. Elements expire by themselves, and
// the process renews them by sending control packets, which the chain "control" executes:
//
//	commandArm, commandArmLong   fill "fenced"
//	commandDrawTicket            put a ticket, a random address, into the sets "left-N"; it stays in each
//	                             while at least N milliseconds of the lease are left
//	commandGrant                 fill "held" for the longest time N whose set still has the ticket
//
// The values of N are grantTimes. A lease lasts for heldTime plus the time that it allows for the
// store's reply, so commandDrawTicket has one variant for each of replyTimes.
//
// A rule is written as a list of statements, such as equal, in and drop at the end of this file.

// Names of the sets of a fence. The names of the ticket sets come from ticketSet.
const (
	fencedSet = "fenced"
	heldSet   = "held"
	directSet = "direct-ports"
)

// The sets "fenced" and "held" are flags with a timeout: each is empty, or contains flagKey. Rules
// compute the key as "meta mark & 0", because nft 1.0 prints a constant key in a form that it cannot
// parse, and a saved ruleset has to load again.
var (
	flagKey     = make([]byte, 4)
	loadFlagKey = append(meta(expr.MetaKeyMARK), &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: flagKey, Xor: flagKey})
	isFenced    = in(loadFlagKey, fencedSet)
	isNotHeld   = notIn(loadFlagKey, heldSet)
)

// fencePriority puts the chains of a fence before connection tracking and the usual firewalls.
const fencePriority = -450

// ticketSet returns the name of the set of tickets whose lease has at least this time left.
func ticketSet(left time.Duration) string { return fmt.Sprintf("left-%d", left.Milliseconds()) }

// lastTicketSet returns the name of the set that keeps a ticket longest.
func lastTicketSet() string { return ticketSet(grantTimes[len(grantTimes)-1]) }

// createTables replaces the tables of the fence with new ones, whose sets are empty.
func (f *fence) createTables(c *nftables.Conn) error {
	for _, table := range f.tables {
		c.AddTable(table) // so that there is a table to delete
		c.DelTable(table)
		c.AddTable(table)
		b := &tableBuilder{fence: f, conn: c, table: table}
		if err := b.addSets(); err != nil {
			return err
		}
		if table.Family == nftables.TableFamilyARP {
			b.addARPChains()
		} else {
			b.addIPChains()
		}
	}
	return f.replaceDirectPorts(c)
}

func (f *fence) replaceDirectPorts(c *nftables.Conn) error {
	set := &nftables.Set{Table: f.tables[0], Name: directSet}
	c.FlushSet(set)
	if len(f.directPorts) == 0 {
		return nil
	}
	var elements []nftables.SetElement
	for _, port := range f.directPorts {
		elements = append(elements, nftables.SetElement{Key: binary.BigEndian.AppendUint16(nil, port)})
	}
	return c.SetAddElements(set, elements)
}

// tableBuilder adds the contents of one table to a transaction.
type tableBuilder struct {
	*fence
	conn  *nftables.Conn
	table *nftables.Table
}

func (b *tableBuilder) addSets() error {
	sets := []*nftables.Set{
		{Name: fencedSet, KeyType: nftables.TypeMark, HasTimeout: true, Dynamic: true},
		{Name: heldSet, KeyType: nftables.TypeMark, HasTimeout: true, Dynamic: true},
	}
	for _, left := range grantTimes {
		sets = append(sets, &nftables.Set{Name: ticketSet(left), KeyType: nftables.TypeIPAddr, HasTimeout: true, Dynamic: true})
	}
	if b.table.Family == nftables.TableFamilyINet {
		sets = append(sets, &nftables.Set{Name: directSet, KeyType: nftables.TypeInetService})
	}
	for i, set := range sets {
		set.Table = b.table
		set.ID = uint32(i + 1) // the library's own counter is not safe for concurrent use
		if err := b.conn.AddSet(set, nil); err != nil {
			return err
		}
	}
	return nil
}

// addIPChains adds the chains of the inet table.
func (b *tableBuilder) addIPChains() {
	isIPv4 := equal(meta(expr.MetaKeyNFPROTO), unix.NFPROTO_IPV4)
	isFamily, icmp := isIPv4, byte(unix.IPPROTO_ICMP)
	// The arguments of networkHeader and transportHeader are the offset and size of a field.
	source, destination, ttl := networkHeader(12, 4), networkHeader(16, 4), networkHeader(8, 1)
	ticket := destination // control packets always use IPv4
	if b.ip.Is6() {
		isFamily, icmp = equal(meta(expr.MetaKeyNFPROTO), unix.NFPROTO_IPV6), unix.IPPROTO_ICMPV6
		source, destination, ttl = networkHeader(8, 16), networkHeader(24, 16), networkHeader(7, 1)
	}
	isProtocol := func(protocol byte) statement { return equal(meta(expr.MetaKeyL4PROTO), protocol) }
	sourcePort, destinationPort := transportHeader(0, 2), transportHeader(2, 2)
	loopback := binary.NativeEndian.AppendUint32(nil, loopbackIndex)

	control := b.addControlChain(slices.Concat(isIPv4, isProtocol(unix.IPPROTO_UDP)), destinationPort, ticket)

	// Loopback traffic always passes. So do the packets that a direct-return balancer has
	// forwarded, which have a special TTL, because this machine serves them as a backend even if it
	// does not hold the address.
	incoming := b.addChain("to-address")
	toDirectPort := slices.Concat(isProtocol(unix.IPPROTO_TCP), in(destinationPort, directSet))
	b.addRule(incoming, equal(meta(expr.MetaKeyIIF), loopback...), accept())
	fromBalancer := equal(ttl, direct.ForwardedTTL)
	b.addRule(incoming, isFamily, toDirectPort, fromBalancer, accept())
	b.addRule(incoming, isFamily, isProtocol(icmp), fromBalancer, accept())
	// These packets bypassed the balancer, as they do when it has been killed. The local TCP stack
	// would reset the connections of the other backends.
	b.addRule(incoming, toDirectPort, isFenced, drop())
	b.addRule(incoming, isFenced, isNotHeld, drop())

	outgoing := b.addChain("from-address")
	b.addRule(outgoing, equal(meta(expr.MetaKeyOIF), loopback...), accept())
	b.addRule(outgoing, isProtocol(unix.IPPROTO_TCP), in(sourcePort, directSet), accept())
	b.addRule(outgoing, isFenced, isNotHeld, drop())

	input := b.addBaseChain("in", unix.NF_INET_LOCAL_IN)
	b.addRule(input, isFamily, equal(destination, b.ip.AsSlice()...), goTo(incoming))
	output := b.addBaseChain("out", unix.NF_INET_LOCAL_OUT)
	b.addRule(output, b.isControlPacket(), goTo(control))
	b.addRule(output, isFamily, equal(source, b.ip.AsSlice()...), goTo(outgoing))
}

// addARPChains adds the chains of the arp table.
func (b *tableBuilder) addARPChains() {
	const arpInputHook, arpOutputHook = 0, 1
	sender := networkHeader(arpSenderOffset, 4)
	control := b.addControlChain(nil, networkHeader(arpOperationOffset, 2), networkHeader(arpTargetOffset, 4))
	b.addRule(b.addBaseChain("in", arpInputHook), b.isControlPacket(), goTo(control))
	b.addRule(b.addBaseChain("out", arpOutputHook), equal(sender, b.ip.AsSlice()...), isFenced, isNotHeld, drop())
}

// addControlChain adds the chain that executes control packets. commandField and ticket load the
// two fields of a packet that passes the precondition.
func (b *tableBuilder) addControlChain(precondition, commandField, ticket statement) *nftables.Chain {
	chain := b.addChain("control")
	is := func(c command) statement {
		return slices.Concat(precondition, equal(commandField, binary.BigEndian.AppendUint16(nil, uint16(c))...))
	}
	// An element keeps the timeout with which it was added, and a saved ruleset cannot be loaded if
	// an element expires later than that. So a flag is added with the longest timeout of its set.
	raise := func(set string, timeout, longest time.Duration) statement {
		return slices.Concat(changeSet(unix.NFT_DYNSET_OP_ADD, set, loadFlagKey, longest), changeSet(unix.NFT_DYNSET_OP_UPDATE, set, loadFlagKey, timeout))
	}
	b.addRule(chain, is(commandArm), raise(fencedSet, fencedTime, longFencedTime), drop())
	b.addRule(chain, is(commandArmLong), raise(fencedSet, longFencedTime, longFencedTime), drop())
	for _, left := range grantTimes {
		b.addRule(chain, is(commandGrant), in(ticket, ticketSet(left)), raise(heldSet, left, heldTime), drop())
	}
	for i, within := range replyTimes {
		var addTicket statement
		for _, left := range grantTimes {
			addTicket = append(addTicket, changeSet(unix.NFT_DYNSET_OP_ADD, ticketSet(left), ticket, within+heldTime-left)...)
		}
		b.addRule(chain, is(commandDrawTicket+command(i)), addTicket, drop())
	}
	b.addRule(chain, drop())
	return chain
}

func (b *tableBuilder) isControlPacket() statement {
	return equal(meta(expr.MetaKeyMARK), binary.NativeEndian.AppendUint32(nil, b.mark)...)
}

func (b *tableBuilder) addChain(name string) *nftables.Chain {
	return b.conn.AddChain(&nftables.Chain{Table: b.table, Name: name})
}

func (b *tableBuilder) addBaseChain(name string, hook nftables.ChainHook) *nftables.Chain {
	return b.conn.AddChain(&nftables.Chain{
		Table: b.table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: &hook, Priority: nftables.ChainPriorityRef(fencePriority),
	})
}

func (b *tableBuilder) addRule(chain *nftables.Chain, statements ...statement) {
	b.conn.AddRule(&nftables.Rule{Table: b.table, Chain: chain, Exprs: slices.Concat(statements...)})
}

// statement is a part of a rule. Statements that load a value leave it in register 1.
type statement []expr.Any

func meta(key expr.MetaKey) statement { return statement{&expr.Meta{Key: key, Register: 1}} }

func networkHeader(offset, size uint32) statement {
	return statement{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size}}
}

func transportHeader(offset, size uint32) statement {
	return statement{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: size}}
}

func equal(load statement, value ...byte) statement {
	return slices.Concat(load, statement{&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value}})
}

func in(load statement, set string) statement {
	return slices.Concat(load, statement{&expr.Lookup{SourceRegister: 1, SetName: set}})
}

func notIn(load statement, set string) statement {
	return slices.Concat(load, statement{&expr.Lookup{SourceRegister: 1, SetName: set, Invert: true}})
}

func changeSet(operation uint32, set string, key statement, timeout time.Duration) statement {
	return slices.Concat(key, statement{&expr.Dynset{Operation: operation, SetName: set, SrcRegKey: 1, Timeout: timeout}})
}

func accept() statement { return statement{&expr.Verdict{Kind: expr.VerdictAccept}} }

func drop() statement { return statement{&expr.Verdict{Kind: expr.VerdictDrop}} }

func goTo(chain *nftables.Chain) statement {
	return statement{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain.Name}}
}
