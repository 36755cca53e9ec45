package state

import (
	"strings"
	"time"

	"pingd/monitor/cluster"
)

// Host summarizes the newest second of this machine for other monitors.
func (st *State) Host() cluster.Host {
	var missing []string
	// value returns the newest value of a series. If there is none, it records the JSON field as
	// missing.
	value := func(field, series string) float64 {
		v, ok := st.History.Value(series)
		if !ok {
			missing = append(missing, field)
		}
		return v
	}
	_, newest := st.History.Bounds()
	m := st.Machine()
	h := cluster.Host{
		Name: st.Name, Time: time.Unix(newest, 0).UTC(), Alive: true, Cores: m.Inventory.Cores,
		CPU:       value("cpu", "cpu.busy") / 100,
		Iowait:    value("iowait", "cpu.iowait") / 100,
		Steal:     value("steal", "cpu.steal") / 100,
		Load1:     value("load1", "load.1"),
		Memory:    uint64(value("memory", "mem.used")),
		MemoryMax: uint64(value("memory_max", "mem.total")),
		Swap:      uint64(value("swap", "swap.used")),
		PSICPU:    value("psi_cpu", "psi.cpu") / 100,
		PSIMemory: value("psi_memory", "psi.memory") / 100,
		PSIIO:     value("psi_io", "psi.io") / 100,
		DiskUtil:  value("disk_util", "disk.util") / 100,
		DiskAwait: value("disk_await", "disk.await"),
		Rx:        value("rx", "net.rx"),
		Tx:        value("tx", "net.tx"),
		Retrans:   value("retrans", "tcp.retrans") / 100,
	}
	h.Missing = missing
	// Space is the used fraction of the fullest file system, not counting the boot partitions.
	for i := range m.Spaces {
		if s := &m.Spaces[i]; !strings.HasPrefix(s.Mount, "/boot") {
			h.Space = max(h.Space, s.Used())
		}
	}
	return h
}
