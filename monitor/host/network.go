package host

import (
	"slices"

	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// Net holds the counters of an interface from /proc/net/dev. They start at zero when the interface
// is created.
type Net struct {
	Name                                  string
	RxBytes, RxPackets, RxErrors, RxDrops uint64
	TxBytes, TxPackets, TxErrors, TxDrops uint64
	layer                                 layer // physical or virtual, according to /sys
}

// IsLocal guesses from its name whether the interface carries traffic only within this machine. If
// no interface is known to be physical, the totals include all interfaces except these.
func (n *Net) IsLocal() bool {
	for _, p := range [...]string{"lo", "veth", "docker", "br-", "cni", "flannel", "virbr", "ifb", "dummy", "tap"} {
		if len(n.Name) >= len(p) && n.Name[:len(p)] == p {
			return p != "lo" || n.Name == "lo" // "lo" must match exactly
		}
	}
	return false
}

// IsVeth reports whether the interface is the host's end of a container's veth pair. Such
// interfaces come and go under random names, and the container has the same counters.
func (n *Net) IsVeth() bool { return len(n.Name) > 4 && n.Name[:4] == "veth" }

// ParseNets reads /proc/net/dev into dst, whose elements it reuses.
func ParseNets(b []byte, dst []Net) []Net {
	dst = dst[:0]
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		name, rest, ok := scan.CutColon(line)
		if !ok || len(name) == 0 {
			continue // one of the two header lines
		}
		n := Net{}
		var skip uint64
		for _, f := range [...]*uint64{
			&n.RxBytes, &n.RxPackets, &n.RxErrors, &n.RxDrops, &skip, &skip, &skip, &skip,
			&n.TxBytes, &n.TxPackets, &n.TxErrors, &n.TxDrops,
		} {
			*f, rest = scan.NextNumber(rest)
		}
		dst = scan.Grow(dst)
		last := &dst[len(dst)-1]
		n.Name = scan.ReuseString(last.Name, name)
		*last = n
	}
	return dst
}

// recordNetwork records the series of each interface, and the totals, from two samples that are dt
// seconds apart.
func recordNetwork(r *series.Recorder, old, now *Sample, dt float64) {
	var rx, tx float64
	// A container has no physical interface.
	anyPhysical := slices.ContainsFunc(now.Nets, func(n Net) bool { return n.layer == layerPhysical })
	for i := range now.Nets {
		n := &now.Nets[i]
		o := series.Find(old.Nets, i, n.Name, func(n *Net) string { return n.Name })
		if o == nil || n.IsVeth() {
			continue
		}
		in, out := series.Rate(o.RxBytes, n.RxBytes, dt), series.Rate(o.TxBytes, n.TxBytes, dt)
		r.Put(in, "net", n.Name, "rx")
		r.Put(out, "net", n.Name, "tx")
		r.Put(series.Rate(o.RxPackets, n.RxPackets, dt), "net", n.Name, "rx_packets")
		r.Put(series.Rate(o.TxPackets, n.TxPackets, dt), "net", n.Name, "tx_packets")
		r.Put(series.Rate(o.RxErrors+o.TxErrors, n.RxErrors+n.TxErrors, dt), "net", n.Name, "errors")
		if now.Has(LinuxParts) {
			drops := series.Rate(o.RxDrops+o.TxDrops, n.RxDrops+n.TxDrops, dt)
			packets := series.Rate(o.RxPackets+o.TxPackets, n.RxPackets+n.TxPackets, dt)
			r.Put(drops, "net", n.Name, "drops")
			r.Put(series.Percent(drops, drops+packets), "net", n.Name, "drop_share")
		}
		if n.layer == layerPhysical || (!anyPhysical && !n.IsLocal()) {
			rx, tx = rx+in, tx+out
		}
	}
	r.Put(rx, "net.rx")
	r.Put(tx, "net.tx")
}

func recordTCP(r *series.Recorder, old, now *Sample, dt float64) {
	o, n := &old.TCP, &now.TCP
	r.Put(float64(n.Established), "tcp.established")
	r.Put(series.Rate(o.ActiveOpens, n.ActiveOpens, dt), "tcp.active_opens")
	r.Put(series.Rate(o.PassiveOpens, n.PassiveOpens, dt), "tcp.passive_opens")
	r.Put(series.Percent(series.Increase(o.RetransSegs, n.RetransSegs), series.Increase(o.OutSegs, n.OutSegs)), "tcp.retrans")
	r.Put(series.Rate(o.OutRsts, n.OutRsts, dt), "tcp.resets")
	r.Put(series.Rate(o.ListenOverflows, n.ListenOverflows, dt), "tcp.listen_overflows")
	r.Put(series.Rate(o.ListenDrops, n.ListenDrops, dt), "tcp.listen_drops")
	r.Put(series.Rate(o.Timeouts, n.Timeouts, dt), "tcp.timeouts")
	r.Put(float64(now.Sockets.InUse), "tcp.inuse")
	r.Put(float64(now.Sockets.TimeWait), "tcp.time_wait")
	r.Put(float64(now.Sockets.Orphan), "tcp.orphan")
	r.Put(float64(pageSize)*float64(now.Sockets.MemoryPages), "tcp.memory")
}
