package server

import (
	"runtime"
	"runtime/debug"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// memoryStats implements MEMORY STATS, with those of Redis's fields that apply to pingd.
func memoryStats(w *resp.Writer, data engine.Stats) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	keys := int64(0)
	for _, n := range data.Keys {
		keys += int64(n)
	}
	ints := []struct {
		name  string
		value int64
	}{
		{"peak.allocated", int64(m.HeapSys)},
		{"total.allocated", int64(m.HeapAlloc)},
		{"startup.allocated", 0},
		{"replication.backlog", 0},
		{"clients.slaves", 0},
		{"clients.normal", 0},
		{"overhead.total", max(0, int64(m.HeapAlloc)-data.Bytes)},
		{"keys.count", keys},
		{"keys.bytes-per-key", data.Bytes / max(keys, 1)},
		{"dataset.bytes", data.Bytes},
		{"allocator.allocated", int64(m.HeapAlloc)},
		{"allocator.active", int64(m.HeapInuse)},
		{"allocator.resident", int64(m.Sys - m.HeapReleased)},
	}
	w.Map(len(ints) + 1)
	for _, f := range ints {
		w.BulkString(f.name)
		w.Int(f.value)
	}
	w.BulkString("dataset.percentage")
	w.Double(100 * float64(data.Bytes) / float64(max(m.HeapAlloc, 1)))
}

// memoryDoctor implements MEMORY DOCTOR.
func memoryDoctor(w *resp.Writer) {
	w.Verbatim("Go manages the memory of this node. See INFO memory and MEMORY STATS.")
}

// memoryPurge implements MEMORY PURGE, which returns unused memory to the operating system.
func memoryPurge(w *resp.Writer) {
	debug.FreeOSMemory()
	w.OK()
}

// memoryMallocStats implements MEMORY MALLOC-STATS.
func memoryMallocStats(w *resp.Writer) {
	w.BulkString("Stats not supported for the current allocator")
}

// memoryHelp implements MEMORY HELP.
func memoryHelp(w *resp.Writer) {
	w.Help("MEMORY",
		"DOCTOR", "    Explain where to find memory statistics.",
		"MALLOC-STATS", "    Not supported by Go's allocator.",
		"PURGE", "    Return unused memory to the operating system.",
		"STATS", "    Return memory statistics.",
		"USAGE <key> [SAMPLES <count>]", "    Return the approximate bytes of a key and its value.")
}
