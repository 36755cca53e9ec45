package direct

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// sets are the sets and maps of a table.
type sets struct {
	// pingd fills these.
	buckets *nftables.Set // bucket to backend
	macs    *nftables.Set // backend on another machine to MAC address
	local   *nftables.Set // backends on this machine
	shared  *nftables.Set // flow to backend, for the displaced flows in the store

	// The rules fill these.
	open    *nftables.Set // flow to backend
	closing *nftables.Set // flow to backend, after the client's FIN or RST
	totals  *nftables.Set // backends, each with a counter of SYNs
}

// routes say where the packets for each backend go.
type routes struct {
	weights map[backendID]int     // of the backends that get new connections
	macs    map[backendID]macAddr // of all reachable backends; zero for backends on this machine
}

// table is the nftables table of one Balancer. The kernel deletes it when its socket is closed. The
// methods start a transaction only if something has changed. A table is safe for concurrent use.
type table struct {
	table      *nftables.Table
	namePrefix string // shared with the tables of other processes for the same address and port
	sets       sets
	rules      ruleBuilder

	// reader has its own socket, so that reading many flows does not delay a change. readerMu keeps
	// requests and replies together; it is never held with mu.
	readerMu sync.Mutex
	reader   *nftables.Conn

	// mu protects the fields below, which describe the kernel's state, and serializes transactions.
	mu      sync.Mutex
	writer  *nftables.Conn
	socket  *netlink.Conn // of writer; it owns the table
	link    link
	active  bool
	routes  routes
	buckets []backendID // replaced, never modified
	shared  flows
}

// newTable creates a table that does not forward until activate is called.
func newTable(cfg *Config, l *link, probePort uint16) (*table, error) {
	ip := cfg.Addr.Addr()
	t := &table{namePrefix: fmt.Sprintf("pingd-direct-%s-%d-", strings.ReplaceAll(ip.String(), ":", "_"), cfg.Addr.Port())}
	t.table = &nftables.Table{Family: nftables.TableFamilyNetdev, Name: fmt.Sprintf("%s%08x", t.namePrefix, rand.Uint32())}
	t.rules = ruleBuilder{virtual: cfg.Addr, byClient: cfg.ByClient, probePort: probePort, ip: ipv4Layout, sets: &t.sets}
	if ip.Is6() {
		t.rules.ip = ipv6Layout
	}
	if err := t.create(l); err != nil {
		t.close()
		return nil, explainKernelError(err)
	}
	return t, nil
}

// explainKernelError names the cause of a failure to create a table.
func explainKernelError(err error) error {
	if errors.Is(err, unix.EPERM) {
		return errors.New("direct return needs the capability NET_ADMIN" + capabilityHint)
	}
	for _, errno := range []unix.Errno{unix.EPROTONOSUPPORT, unix.EAFNOSUPPORT, unix.EOPNOTSUPP, unix.EINVAL, unix.ENOENT} {
		if errors.Is(err, errno) {
			return fmt.Errorf("this kernel lacks the nftables support for direct return: %w\n"+
				"hint: it needs Linux 5.12 or newer with NF_TABLES_NETDEV, NFT_DUP_NETDEV and NFT_HASH; without return=direct, pingd proxies the connections", errno)
		}
	}
	return fmt.Errorf("create the nftables table for direct return: %w", err)
}

func (t *table) create(l *link) (err error) {
	t.writer, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(socket *netlink.Conn) error {
		t.socket = socket
		// A transaction is one message. Without NET_ADMIN the sizes are capped, and the next step fails.
		const writeBuffer, readBuffer = 32 << 20, 4 << 20
		return errors.Join(socket.SetWriteBuffer(writeBuffer), socket.SetReadBuffer(readBuffer))
	}))
	if err != nil {
		return err
	}
	if t.reader, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(requestLargeReplies)); err != nil {
		return err
	}
	if err := t.createOwnedTable(); err != nil {
		return err
	}
	if err := t.addSets(); err != nil {
		return err
	}
	chains := t.rules.flowRules()
	chains[chainDeliver], chains[chainICMP] = nil, nil // attach fills them
	for _, name := range slices.Sorted(maps.Keys(chains)) {
		t.writer.AddChain(t.chain(name))
	}
	for name, rules := range chains {
		t.replaceRules(name, rules)
	}
	return t.attach(l)
}

// requestLargeReplies makes reading a large map several times cheaper. The kernel walks the map from its
// beginning for each reply, and makes replies as large as the largest buffer that the socket has been read
// with, up to 32 KiB. The netlink library reads with 4 KiB.
func requestLargeReplies(socket *netlink.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	if _, err := socket.Send(netlink.Message{Header: netlink.Header{Type: netlink.Noop, Flags: netlink.Request | netlink.Acknowledge}}); err != nil {
		return err
	}
	return raw.Control(func(fd uintptr) { discardReplies(int(fd)) })
}

// discardReplies empties the receive queue of a netlink socket.
func discardReplies(fd int) {
	buf := make([]byte, 32<<10)
	for {
		if _, _, err := unix.Recvfrom(fd, buf, unix.MSG_DONTWAIT); err != nil && !errors.Is(err, unix.ENOBUFS) {
			return
		}
	}
}

// createOwnedTable sends the one message that the nftables library cannot: a new table with flags.
func (t *table) createOwnedTable() error {
	const flagOwner = 2 // NFT_TABLE_F_OWNER
	attributes, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(t.table.Name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: binary.BigEndian.AppendUint32(nil, flagOwner)},
	})
	if err != nil {
		return err
	}
	// Each message begins with an address family, a version and a two-byte resource ID (struct
	// nfgenmsg).
	batch := []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES}
	_, err = t.socket.SendMessages([]netlink.Message{
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request}, Data: batch},
		{
			Header: netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE, Flags: netlink.Request | netlink.Acknowledge | netlink.Create | netlink.Excl},
			Data:   append([]byte{unix.NFPROTO_NETDEV, unix.NFNETLINK_V0, 0, 0}, attributes...),
		},
		{Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request}, Data: batch},
	})
	if err == nil { // a kernel without nftables sends exactly one error, too
		_, err = t.socket.Receive()
	}
	return err
}

func (t *table) addSets() error {
	addrType := nftables.TypeIPAddr
	if t.rules.virtual.Addr().Is6() {
		addrType = nftables.TypeIP6Addr
	}
	flowType, idType := nftables.MustConcatSetType(addrType, nftables.TypeInetService), nftables.TypeMark
	flowMap := func(name string, timeout time.Duration, size uint32) *nftables.Set {
		return &nftables.Set{Name: name, KeyType: flowType, IsMap: true, DataType: idType, Dynamic: true, HasTimeout: true, Timeout: timeout, Size: size}
	}
	s := &t.sets
	*s = sets{
		buckets: &nftables.Set{Name: "buckets", KeyType: nftables.TypeMark, IsMap: true, DataType: idType},
		macs:    &nftables.Set{Name: "backend_macs", KeyType: idType, IsMap: true, DataType: nftables.TypeEtherAddr},
		local:   &nftables.Set{Name: "local_backends", KeyType: idType},
		shared:  &nftables.Set{Name: "shared_flows", KeyType: flowType, IsMap: true, DataType: idType},
		open:    flowMap("open_flows", openTimeout, maxFlows),
		closing: flowMap("closing_flows", closingTimeout, maxClosingFlows),
		totals:  &nftables.Set{Name: "connection_totals", KeyType: idType, Dynamic: true, Size: 1<<16 - 1},
	}
	for i, set := range []*nftables.Set{s.buckets, s.macs, s.local, s.shared, s.open, s.closing, s.totals} {
		set.Table, set.ID = t.table, uint32(i+1) // the library's own numbering is not safe for concurrent use
		if err := t.writer.AddSet(set, nil); err != nil {
			return err
		}
	}
	return nil
}

func (t *table) chain(name string) *nftables.Chain {
	return &nftables.Chain{Table: t.table, Name: name}
}

func (t *table) replaceRules(chain string, rules []rule) {
	t.writer.FlushChain(t.chain(chain))
	for _, r := range rules {
		t.writer.AddRule(&nftables.Rule{Table: t.table, Chain: t.chain(chain), Exprs: r})
	}
}

// attach hooks the table to an interface and commits.
func (t *table) attach(l *link) error {
	ingress := t.chain(chainIngress)
	// The priority lets a firewall in the same hook drop packets first.
	ingress.Type = nftables.ChainTypeFilter
	ingress.Hooknum = nftables.ChainHookIngress
	ingress.Priority = nftables.ChainPriorityRef(100)
	ingress.Device = l.name
	t.writer.AddChain(ingress)
	t.replaceRules(chainIngress, t.rules.ingressRules(t.active))
	t.replaceRules(chainDeliver, t.rules.deliverRules(l))
	t.replaceRules(chainICMP, t.rules.icmpRules(l, t.routes.macs))
	if err := t.commit(); err != nil {
		return err
	}
	t.link = *l
	return nil
}

// commit runs the queued messages as one transaction.
func (t *table) commit() error {
	// The kernel has replied by the time the transaction is sent. But after some errors it sends
	// fewer or more replies than the library expects. The deadline handles the first case, and
	// discardReplies the second.
	_ = t.socket.SetReadDeadline(time.Now().Add(10 * time.Second))
	err := t.writer.Flush()
	if err == nil {
		return nil
	}
	if raw, rawErr := t.socket.SyscallConn(); rawErr == nil {
		_ = raw.Control(func(fd uintptr) { discardReplies(int(fd)) })
	}
	return fmt.Errorf("nftables: %w", err)
}

// close deletes the table.
func (t *table) close() {
	for _, conn := range []*nftables.Conn{t.writer, t.reader} {
		if conn != nil {
			_ = conn.CloseLasting()
		}
	}
}

// setLink follows an interface that has been replaced, renamed or given another MAC address.
func (t *table) setLink(l *link) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.index != t.link.index || l.name != t.link.name {
		t.writer.DelChain(t.chain(chainIngress))
		if err := t.commit(); err != nil && !errors.Is(err, unix.ENOENT) { // some kernels delete the chain with its interface
			return err
		}
		t.link = link{}
	} else if l.mac == t.link.mac {
		return nil
	}
	return t.attach(l)
}

// activate starts forwarding. In a hot restart it first copies the flows of the previous process.
func (t *table) activate() error {
	t.readerMu.Lock()
	tables, err := t.reader.ListTablesOfFamily(nftables.TableFamilyNetdev)
	t.readerMu.Unlock()
	if err != nil {
		return fmt.Errorf("list the nftables tables: %w", err)
	}
	inherited := flows{}
	for _, other := range tables {
		if strings.HasPrefix(other.Name, t.namePrefix) && other.Name != t.table.Name {
			open, _ := t.readFlows(&nftables.Set{Table: other, Name: t.sets.open.Name}) // its process may have exited
			maps.Copy(inherited, open)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	elements := flowElements(inherited)
	if err := t.replaceElements(t.sets.open, elements[:min(len(elements), maxFlows)]); err != nil {
		return err
	}
	t.replaceRules(chainIngress, t.rules.ingressRules(true /* active */))
	if err := t.commit(); err != nil {
		return err
	}
	t.active = true
	return nil
}

// setRoutes updates the backends, and reports whether the buckets have changed.
func (t *table) setRoutes(r routes) (reassigned bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	reassigned = !maps.Equal(r.weights, t.routes.weights)
	if !reassigned && maps.Equal(r.macs, t.routes.macs) {
		return false, nil
	}
	var local, remote []nftables.SetElement
	for id, mac := range r.macs {
		if mac == (macAddr{}) {
			local = append(local, nftables.SetElement{Key: markBytes(id)})
		} else {
			remote = append(remote, nftables.SetElement{Key: markBytes(id), Val: mac[:]})
		}
	}
	err = errors.Join(t.replaceElements(t.sets.local, local), t.replaceElements(t.sets.macs, remote))
	t.replaceRules(chainICMP, t.rules.icmpRules(&t.link, r.macs))
	buckets := t.buckets
	if reassigned {
		buckets = assignBuckets(r.weights)
		elements := make([]nftables.SetElement, len(buckets))
		for i, id := range buckets {
			elements[i] = nftables.SetElement{Key: markBytes(uint32(i)), Val: markBytes(id)}
		}
		err = errors.Join(err, t.replaceElements(t.sets.buckets, elements))
	}
	err = errors.Join(err, t.commit())
	if err != nil {
		return false, err
	}
	t.routes, t.buckets = r, buckets
	return reassigned, nil
}

// currentBuckets returns the backend of each bucket. The caller must not modify the result.
func (t *table) currentBuckets() []backendID {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.buckets
}

// setShared replaces the flows that were learned from the store.
func (t *table) setShared(shared flows) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if maps.Equal(shared, t.shared) {
		return nil
	}
	if err := errors.Join(t.replaceElements(t.sets.shared, flowElements(shared)), t.commit()); err != nil {
		return err
	}
	t.shared = shared
	return nil
}

// clearFlows forgets the open flows.
func (t *table) clearFlows() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writer.FlushSet(t.sets.open)
	return t.commit()
}

// replaceElements queues the messages that replace the content of a set.
func (t *table) replaceElements(set *nftables.Set, elements []nftables.SetElement) error {
	t.writer.FlushSet(set)
	const perMessage = 1024 // a netlink attribute holds at most 64 KiB
	for chunk := range slices.Chunk(elements, perMessage) {
		if err := t.writer.SetAddElements(set, chunk); err != nil {
			return err
		}
	}
	return nil
}

func (t *table) readElements(set *nftables.Set) ([]nftables.SetElement, error) {
	t.readerMu.Lock()
	defer t.readerMu.Unlock()
	return t.reader.GetSetElements(set)
}

func (t *table) readFlows(set *nftables.Set) (flows, error) {
	elements, err := t.readElements(set)
	if err != nil {
		return nil, fmt.Errorf("read the flows from nftables: %w", err)
	}
	result := make(flows, len(elements))
	for _, element := range elements {
		if client, ok := parseFlowKey(element.Key); ok && len(element.Val) == 4 {
			result[client] = backendID(binary.NativeEndian.Uint32(element.Val))
		}
	}
	return result, nil
}

// readTotals returns the number of SYNs that have been forwarded to each backend.
func (t *table) readTotals() (map[backendID]int64, error) {
	elements, err := t.readElements(t.sets.totals)
	if err != nil {
		return nil, fmt.Errorf("read the counters from nftables: %w", err)
	}
	totals := map[backendID]int64{}
	for _, element := range elements {
		if element.Counter != nil && len(element.Key) == 4 {
			totals[backendID(binary.NativeEndian.Uint32(element.Key))] = int64(element.Counter.Packets)
		}
	}
	return totals, nil
}

func flowElements(f flows) []nftables.SetElement {
	elements := make([]nftables.SetElement, 0, len(f))
	for client, id := range f {
		elements = append(elements, nftables.SetElement{Key: flowKey(client), Val: markBytes(id)})
	}
	return elements
}

// markBytes encodes a backend ID or a bucket number as a packet mark, which is how the rules handle
// both.
func markBytes[T ~uint32](n T) []byte { return binary.NativeEndian.AppendUint32(nil, uint32(n)) }
